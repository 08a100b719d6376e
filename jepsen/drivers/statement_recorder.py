"""A proxy on the loopback interface that records the statements which clients send to a server without TLS."""

import re
import socket
import socketserver
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from io import BytesIO

ENCRYPTION_REQUESTS = {80877103, 80877104}
STATEMENT = re.compile(r"""(?:'[^']*'|"[^"]*"|--[^\n]*|/\*.*?\*/|(\$[a-zA-Z_]*\$).*?\1|[^;])+""", re.DOTALL)


@dataclass
class Request:
    """A statement, with the type OIDs, format codes and values of its parameters."""

    sql: str
    types: list[int] = field(default_factory=list)
    formats: list[int] = field(default_factory=list)
    values: list[bytes | None] = field(default_factory=list)


class Message(BytesIO):
    def integer(self, size: int) -> int:
        return int.from_bytes(self.read(size), "big", signed=True)

    def integers(self, size: int) -> list[int]:
        return [self.integer(size) for _ in range(self.integer(2))]

    def string(self) -> str:
        return self.read(self.getvalue().index(0, self.tell()) + 1 - self.tell())[:-1].decode(errors="replace")

    def value(self) -> bytes | None:
        size = self.integer(4)
        return None if size < 0 else self.read(size)


def decode(kind: bytes, message: Message, prepared: dict[str, Request]) -> list[Request]:
    if kind == b"Q":
        return [Request(match[0]) for match in STATEMENT.finditer(message.string())]
    if kind == b"P":
        name = message.string()
        prepared[name] = Request(message.string(), message.integers(4))
    if kind == b"B":
        _portal, parsed, formats = message.string(), prepared.get(message.string()), message.integers(2)
        values = [message.value() for _ in range(message.integer(2))]
        formats = formats if len(formats) > 1 else (formats or [0]) * len(values)
        return [Request(parsed.sql, parsed.types, formats, values)] if parsed else []
    return []


def relay(source: socket.socket, target: socket.socket) -> None:
    with suppress(OSError):
        while data := source.recv(1 << 16):
            target.sendall(data)
        target.shutdown(socket.SHUT_RDWR)


@contextmanager
def recording(port: int, server_port: int) -> Iterator[list[Request]]:
    """Listens at `port`, and yields the list that the statements are added to."""
    requests: list[Request] = []

    class Handler(socketserver.StreamRequestHandler):
        disable_nagle_algorithm = True

        def handle(self) -> None:
            with socket.create_connection(("127.0.0.1", server_port)) as server, suppress(OSError):
                server.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                threading.Thread(target=relay, args=(server, self.connection), daemon=True).start()
                prepared: dict[str, Request] = {}
                has_started = False
                # Messages have no type byte until the session has started.
                while header := self.rfile.read(5 if has_started else 4):
                    body = self.rfile.read(int.from_bytes(header[-4:], "big") - 4)
                    if not has_started and int.from_bytes(body[:4], "big") in ENCRYPTION_REQUESTS:
                        self.wfile.write(b"N")
                        continue
                    has_started = True
                    requests.extend(decode(header[:-4], Message(body), prepared))
                    server.sendall(header + body)
                server.shutdown(socket.SHUT_RDWR)

    class Proxy(socketserver.ThreadingTCPServer):
        allow_reuse_address = True
        daemon_threads = True

    with Proxy(("127.0.0.1", port), Handler) as proxy:
        threading.Thread(target=proxy.serve_forever, daemon=True).start()
        try:
            yield requests
        finally:
            proxy.shutdown()
