"""The client's errors and small values."""

from __future__ import annotations

import os
from typing import Final, NamedTuple

# ---- The errors that requests raise.


class FieldError(NamedTuple):
    """A problem in one field, and how to fix it."""

    field: str
    message: str


class ClientError(Exception):
    """A request to the server failed."""


class Unreachable(ClientError):
    """No complete response arrived, because connecting failed, the connection broke or a timeout expired. A write may
    or may not have taken effect."""


class Untrusted(Unreachable):
    """TLS has failed: one side does not accept the other's certificate, or only one of them speaks TLS."""


class Refused(ClientError):
    """The server responded with an error."""

    def __init__(self, status: int, title: str, detail: str = "", errors: tuple[FieldError, ...] = ()) -> None:
        super().__init__(detail or title)
        self.status = status
        self.title = title
        self.detail = detail
        self.errors = errors


class NotFound(Refused):
    """404: the job, execution or route does not exist."""


class Conflict(Refused):
    """409 or 412: the request conflicts with the current state, such as a job that has changed since it was read."""


class Unavailable(Refused):
    """503: there is no leader, or the store is unavailable. 502 or 504: a proxy can't reach the server."""


REFUSALS: Final = {404: NotFound, 409: Conflict, 412: Conflict, 502: Unavailable, 503: Unavailable, 504: Unavailable}
"""The statuses that have their own subclass."""


# ---- Parts of an execution's output.


class Chunk(NamedTuple):
    """Output as bytes. `offset` is the position of the first byte in the whole output."""

    offset: int
    data: bytes


class Piece(NamedTuple):
    """Output as text, from byte `offset` up to byte `end`. Invalid UTF-8 becomes U+FFFD."""

    offset: int
    end: int
    data: str


# ---- The files that a client needs for TLS, if the system's authorities don't know the server, or it wants a
# certificate.


class Certificates(NamedTuple):
    """Paths of PEM files: the trusted authorities (empty: the system's), the client's certificate (empty: none), and
    its key (empty: in the same file)."""

    ca_file: str = ""
    cert_file: str = ""
    key_file: str = ""


def certificates(ca_file: str | None = None, cert_file: str | None = None, key_file: str | None = None) -> Certificates:
    """Return these files. None means the one that $DKRON_API_CA_FILE, $DKRON_API_CERT_FILE or $DKRON_API_KEY_FILE
    names, but a given certificate does not go with the key of another. Raises ValueError."""
    if cert_file is not None:
        key_file = key_file or ""
    files = Certificates(_chosen(ca_file, "CA"), _chosen(cert_file, "CERT"), _chosen(key_file, "KEY"))
    if files.key_file and not files.cert_file:
        raise ValueError(f"the key {files.key_file} has no certificate: name its certificate's file, too")
    return files


def _chosen(file: str | None, kind: str) -> str:
    return os.environ.get(f"DKRON_API_{kind}_FILE", "") if file is None else file
