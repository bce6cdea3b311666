"""HTTP/1.1 over a persistent connection. The standard library's `http.client` takes longer to load than most commands
take in all, because it needs `ssl` and `email`."""

from __future__ import annotations

import io
import socket
from typing import TYPE_CHECKING, Final, NamedTuple

from dkronpy.util.net.hosts import join_host_port

if TYPE_CHECKING:
    from collections.abc import Mapping
    from io import BufferedReader

    from _typeshed import WriteableBuffer as Buffer

    from dkronpy.client.values import Certificates

_LONGEST_LINE: Final = 65536
_MOST_HEADERS: Final = 100


class BrokenResponse(Exception):
    """What arrived is not a complete response."""


class Response(NamedTuple):
    """A response. Its body is read as it arrives."""

    status: int
    reason: str
    headers: Mapping[str, str]
    """Upper and lower case are the same for `get`."""
    body: BufferedReader
    kept: bool
    """Whether the server keeps the connection open."""


class Connection:
    """Connects on the first request, and again after `close`. Requests raise OSError, UnicodeError (an invalid host
    name) or BrokenResponse."""

    def __init__(self, host: str, port: int | None, timeout: float, *, tls: Certificates | None) -> None:
        self._address = (host, port or (80 if tls is None else 443))
        self._name = join_host_port(host, port)
        self._tls = tls
        self._timeout = timeout
        self._opened: tuple[socket.socket, BufferedReader] | None = None
        self.kept = False
        """Whether the next request uses a connection that was open before."""

    def close(self) -> None:
        if self._opened is not None:
            for part in reversed(self._opened):
                part.close()
            self._opened = None
        self.kept = False

    def request(self, method: str, target: str, headers: Mapping[str, str], body: bytes | None = None) -> Response:
        """Send a request. Read the whole body of the response before the next one."""
        sent = {"Host": self._name, **headers}
        if body is not None or method != "GET":
            sent["Content-Length"] = str(len(body or b""))
        for name, value in sent.items():
            if "\r" in value or "\n" in value:
                raise ValueError(f"the header {name} contains a line break")
        head = "".join(f"{name}: {value}\r\n" for name, value in sent.items())
        if self._opened is None or not self.kept:
            self.close()
            connected = self._connect()
            self._opened = connected, connected.makefile("rb")
        self._opened[0].sendall(f"{method} {target} HTTP/1.1\r\n{head}\r\n".encode("latin-1") + (body or b""))
        response = _response(self._opened[1])
        self.kept = response.kept
        return response

    def _connect(self) -> socket.socket:
        connected = socket.create_connection(self._address, self._timeout)
        connected.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        if self._tls is None:
            return connected
        from dkronpy.client.tls import context
        from dkronpy.util.tls.outgoing import client_context

        try:
            tls = context(self._name, self._tls, client_context)
            return tls.wrap_socket(connected, server_hostname=self._address[0])
        except BaseException:
            connected.close()
            raise


class _Headers(dict[str, str]):
    def get(self, key: str, default: str | None = None) -> str | None:  # pyrefly: ignore
        return super().get(key.lower(), default)


def _response(file: BufferedReader) -> Response:
    """Read a response up to its body."""
    version, status, reason, headers = "", 100, "", _Headers()
    while status < 200:  # an interim response may come first
        first = _line(file)
        if not first:
            raise BrokenResponse("the server closed the connection without a response")
        version, _, rest = first.partition(" ")
        code, _, reason = rest.partition(" ")
        if not version.startswith("HTTP/1.") or not (code.isdecimal() and len(code) == 3):
            raise BrokenResponse(f"not an HTTP response: {first[:80]!r}")
        status, headers = int(code), _Headers()
        while line := _line(file):
            name, _, value = line.partition(":")
            headers[name.strip().lower()] = value.strip()
            if len(headers) > _MOST_HEADERS:
                raise BrokenResponse(f"the response has more than {_MOST_HEADERS} headers")
    body = _Body(file, status, headers)
    kept = version != "HTTP/1.0" and not body.ends_connection
    return Response(status, reason, headers, io.BufferedReader(body), kept)


def _line(file: BufferedReader) -> str:
    """Return the next line without its end; empty at the end of the headers or of the stream."""
    line = file.readline(_LONGEST_LINE)
    if len(line) == _LONGEST_LINE:
        raise BrokenResponse("the response has a header that is too long")
    return line.decode("latin-1").rstrip("\r\n")


class _Body(io.RawIOBase):
    """The body of a response, without the frames in which it arrives."""

    def __init__(self, file: BufferedReader, status: int, headers: Mapping[str, str]) -> None:
        self._file = file
        self._chunked = "chunked" in headers.get("Transfer-Encoding", "").lower()
        self._begun = False
        length = headers.get("Content-Length", "")
        self._left = 0 if self._chunked or status in (204, 304) else int(length) if length.isdecimal() else None
        """The bytes that are left of the chunk or of the whole body; None if it ends with the connection."""
        self.ends_connection = self._left is None or "close" in headers.get("Connection", "").lower()

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: Buffer) -> int:
        if self._left == 0 and self._chunked:
            self._left = self._next_chunk()
        if self._left == 0:
            return 0
        data = self._file.read1(min(len(memoryview(buffer)), self._left or _LONGEST_LINE))
        if self._left is not None:
            if not data:
                raise BrokenResponse(f"the server closed the connection {self._left} bytes before the end")
            self._left -= len(data)
        memoryview(buffer)[: len(data)] = data
        return len(data)

    def _next_chunk(self) -> int:
        """Return the size of the next chunk. 0 is the last one."""
        if self._begun:
            _line(self._file)  # ends the chunk before
        self._begun = True
        size = _line(self._file).partition(";")[0].strip()
        try:
            length = int(size, 16)
        except ValueError:
            raise BrokenResponse("the server closed the connection before the end") from None
        if not length:
            self._chunked = False
            while _line(self._file):  # trailers
                pass
        return length
