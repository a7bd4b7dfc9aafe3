"""Forwards TCP connections, so that a test can delay, count or redirect the traffic of a host."""

import contextlib
import socket
import threading

PIECE_BYTES = 1 << 20


def in_background(function, *arguments):
    threading.Thread(target=function, args=arguments, daemon=True).start()


def read_pieces(source):
    with contextlib.suppress(OSError):
        while data := source.recv(PIECE_BYTES):
            yield data


class Relay:
    """Listens at `address`, and forwards each connection to `server`. A subclass overrides connect() or carry()."""

    def __init__(self, address, server):
        self.server, self.clients = server, set()
        self.listener = socket.create_server(address)
        in_background(self.serve)

    def connect(self):
        """Returns a new connection to the server."""
        return socket.create_connection(self.server)

    def carry(self, pieces, are_requests):
        """Yields what is to be forwarded of one direction of a connection. It runs in a thread of its own."""
        yield from pieces

    def cut(self):
        """Ends all open connections."""
        for client in list(self.clients):
            with contextlib.suppress(OSError):
                client.shutdown(socket.SHUT_RDWR)

    def serve(self):
        while True:
            in_background(self.join, self.listener.accept()[0])

    def join(self, client):
        with client, contextlib.suppress(OSError), self.connect() as server:
            self.clients.add(client)
            replies = threading.Thread(target=self.pump, args=(server, client, False), daemon=True)
            replies.start()
            self.pump(client, server, True)
            replies.join()
        self.clients.discard(client)

    def pump(self, source, target, are_requests):
        with contextlib.suppress(OSError):
            target.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            for data in self.carry(read_pieces(source), are_requests):
                target.sendall(data)
        with contextlib.suppress(OSError):
            target.shutdown(socket.SHUT_RDWR)
