"""Defines the exceptions that both Python clients raise, and their types for job output and TLS files."""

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

    was_sent = True
    """False if connecting has failed, so that the request had no effect."""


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
"""Maps HTTP statuses to the subclasses of `Refused`."""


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


# ---- The files for TLS.


class Certificates(NamedTuple):
    """Paths of PEM files: the trusted authorities (empty: the system's), the client's certificate (empty: none), and
    its key (empty: in the same file)."""

    ca_file: str = ""
    cert_file: str = ""
    key_file: str = ""


def certificates(ca_file: str | None = None, cert_file: str | None = None, key_file: str | None = None) -> Certificates:
    """Return the files for TLS. A file that is None defaults to $DKRON_API_CA_FILE, $DKRON_API_CERT_FILE or
    $DKRON_API_KEY_FILE. Raises ValueError for a key without a certificate."""
    if cert_file is not None:
        # The key in the environment belongs to another certificate.
        key_file = key_file or ""
    files = Certificates(_choose_file(ca_file, "CA"), _choose_file(cert_file, "CERT"), _choose_file(key_file, "KEY"))
    if files.key_file and not files.cert_file:
        raise ValueError(f"the key {files.key_file} has no certificate: name its certificate's file, too")
    return files


def _choose_file(file: str | None, kind: str) -> str:
    return os.environ.get(f"DKRON_API_{kind}_FILE", "") if file is None else file
