"""A TCP load balancer: balancer.py HOST FILE PORT...

It listens at each PORT, and relays a new connection to the port that FILE names at that moment. Like HAProxy by
default, it leaves open connections alone.
"""

import contextlib
import pathlib
import select
import socket
import sys
import threading

host, choice, *ports = sys.argv[1:]


def relay(near):
    with near, contextlib.suppress(OSError, ValueError):
        with socket.create_connection((host, int(pathlib.Path(choice).read_text()))) as far:
            for end in near, far:
                end.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            while True:
                for source in select.select([near, far], [], [])[0]:
                    if not (data := source.recv(65536)):
                        return
                    (far if source is near else near).sendall(data)


listeners = [socket.create_server((host, int(port))) for port in ports]
while True:
    for listener in select.select(listeners, [], [])[0]:
        threading.Thread(target=relay, args=(listener.accept()[0],), daemon=True).start()
