"""A TCP load balancer: balancer.py HOST FILE PORT...

It listens at each PORT, and relays a new connection to the port that FILE names at that moment. Like HAProxy by
default, it leaves open connections alone.
"""

import pathlib
import socket
import sys
import threading

from tcp_relay import Relay

host, choice, *ports = sys.argv[1:]


class Balancer(Relay):
    def connect(self):
        port = pathlib.Path(
            choice
        ).read_text()  # It is empty while the test rewrites it, and the connection then fails.
        return socket.create_connection((host, int(port or 0)))


for port in ports:
    Balancer((host, int(port)), server=None)
threading.Event().wait()
