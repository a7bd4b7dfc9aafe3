"""A relay for HTTP/2 without TLS: ping_counter.py HOST PORT SERVER-PORT

It prints a line whenever a client answers a PING of the server.
"""

import contextlib
import select
import socket
import sys
import threading

# The header of a frame: 8 bytes of payload, the type PING, the flag ACK, and stream 0.
PING_ANSWER = b"\0\0\x08\x06\x01\0\0\0\0"

host, port, server_port = sys.argv[1:]


def relay(client):
    with client, contextlib.suppress(OSError), socket.create_connection((host, int(server_port))) as server:
        for end in client, server:
            end.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        while True:
            for source in select.select([client, server], [], [])[0]:
                if not (data := source.recv(65536)):
                    return
                if source is client:
                    print("answer\n" * data.count(PING_ANSWER), end="")
                (server if source is client else client).sendall(data)


listener = socket.create_server((host, int(port)))
while True:
    threading.Thread(target=relay, args=(listener.accept()[0],), daemon=True).start()
