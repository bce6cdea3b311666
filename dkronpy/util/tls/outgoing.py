"""TLS with a server, whose files may be renewed on disk while this process runs."""

from __future__ import annotations

import logging
import os
import ssl
from functools import cache
from typing import TYPE_CHECKING, NamedTuple

from dkronpy.util.files.text import Version, version_of
from dkronpy.util.threads import Glance

if TYPE_CHECKING:
    import socket

    Name = str | os.PathLike[str] | None

log = logging.getLogger(__name__)


class UnusableFile(OSError):
    """A file for TLS can't be used. The message names the files."""


class TlsFiles(NamedTuple):
    """PEM files, each of which may be missing: the trusted authorities (else the system's), the client's certificate,
    and its key (else in the same file)."""

    ca: Name = None
    cert: Name = None
    key: Name = None


def default_context(
    authorities: Name = None, purpose: ssl.Purpose = ssl.Purpose.SERVER_AUTH, pem: str = ""
) -> ssl.SSLContext:
    """Return a context that checks certificates alike on every version of Python. It trusts the authorities in a file
    or in the text `pem`, or else the system's. Raises OSError.

    From 3.13 on, Python's own default refuses certificates without key identifiers, as many private authorities make
    them. It also trusts an intermediate authority without its root, which older versions don't."""
    context = ssl.create_default_context(purpose, cafile=authorities, cadata=pem or None)  # noqa: TID251
    context.verify_flags = (context.verify_flags | ssl.VERIFY_X509_PARTIAL_CHAIN) & ~ssl.VERIFY_X509_STRICT
    return context


@cache
def https_context() -> ssl.SSLContext:
    """Return what replaces aiohttp's own context, which has Python's default. It trusts the system's authorities."""
    context = default_context()
    context.set_alpn_protocols(["http/1.1"])
    return context


def client_context(peer: str, files: TlsFiles, pem: str = "") -> ssl.SSLContext:
    """Return the context for TLS with `peer`. `pem` has authorities that are in no file. Raises UnusableFile."""
    try:
        context = default_context(files.ca, pem=pem)
        if files.cert is not None:
            context.load_cert_chain(files.cert, files.key, password="")  # without one, it would ask on the terminal
    except OSError as error:  # includes ssl.SSLError
        names = ", ".join(str(file) for file in (*files, pem and "the authorities in the job") if file)
        raise UnusableFile(f"can't use a file for TLS with {peer} ({names}): {error}") from error
    return context


def renewed_context(peer: str, files: TlsFiles) -> ssl.SSLContext:
    """Return a context for TLS with `peer`. Each new connection uses the files as they are then. Raises UnusableFile
    for one that can't be used now."""
    context = _RenewedContext(ssl.PROTOCOL_TLS_CLIENT)
    context.newest = _Newest(peer, files)
    return context


def reason(error: OSError) -> str:
    """Say why there is no connection, as a clause about the server."""
    match error:
        case ssl.SSLCertVerificationError():
            return f"its certificate is rejected: {error.verify_message}"
        case ssl.SSLError(reason="WRONG_VERSION_NUMBER"):
            return "it does not speak TLS"
        case ConnectionResetError():
            return "it closed the connection"
        case OSError(errno=int(number)) if number > 0 and not isinstance(error, ssl.SSLError):
            return os.strerror(number)
        case _:
            return error.strerror or str(error) or type(error).__name__


class _Newest:
    """The context made from the files as they were last usable."""

    def __init__(self, peer: str, files: TlsFiles) -> None:
        """Raises UnusableFile."""
        self._peer = peer
        self._files = files
        self._look = Glance(f"the files for TLS with {peer}", self._versions)
        self._state = self._versions()
        self._context = client_context(peer, files)
        self._complained = False

    def context(self) -> ssl.SSLContext:
        """Read the files again if they have changed. As long as they can't be used, return the previous context."""
        state = self._look()
        if state != self._state:
            try:
                self._context = client_context(self._peer, self._files)
            except UnusableFile as error:
                if not self._complained:
                    log.warning("%s; new connections use the previous files until this is fixed", error)
                    self._complained = True
            else:
                log.info("using the renewed files for TLS with %s", self._peer)
                self._state, self._complained = state, False
        return self._context

    def _versions(self) -> list[Version]:
        """Return what changes whenever a file does."""
        return [None if file is None else version_of(file) for file in self._files]


class _RenewedContext(ssl.SSLContext):
    """Passes each new connection to the context that is made from the current files."""

    newest: _Newest

    def wrap_bio(
        self,
        incoming: ssl.MemoryBIO,
        outgoing: ssl.MemoryBIO,
        server_side: bool = False,
        server_hostname: str | bytes | None = None,
        session: ssl.SSLSession | None = None,
    ) -> ssl.SSLObject:
        """asyncio calls this."""
        return self.newest.context().wrap_bio(incoming, outgoing, server_side, server_hostname, session)

    def wrap_socket(
        self,
        sock: socket.socket,
        server_side: bool = False,
        do_handshake_on_connect: bool = True,
        suppress_ragged_eofs: bool = True,
        server_hostname: str | bytes | None = None,
        session: ssl.SSLSession | None = None,
    ) -> ssl.SSLSocket:
        return self.newest.context().wrap_socket(
            sock, server_side, do_handshake_on_connect, suppress_ragged_eofs, server_hostname, session
        )
