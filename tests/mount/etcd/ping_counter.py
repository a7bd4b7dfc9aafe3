"""A relay for HTTP/2 without TLS: ping_counter.py HOST PORT SERVER-PORT

It prints a line whenever a client answers a PING of the server.
"""

import sys
import threading

from tcp_relay import Relay

# The header of a frame: 8 bytes of payload, the type PING, the flag ACK, and stream 0.
PING_ANSWER = b"\0\0\x08\x06\x01\0\0\0\0"


class PingCounter(Relay):
    def carry(self, pieces, are_requests):
        for data in pieces:
            if are_requests:
                print("answer\n" * data.count(PING_ANSWER), end="")
            yield data


host, port, server_port = sys.argv[1:]
PingCounter((host, int(port)), (host, int(server_port)))
threading.Event().wait()
