"""Provides mutual TLS between nodes. Only nodes with a certificate import this module, because x509 takes 2 MB."""

import ssl
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path

from aiohttp import web
from cryptography import x509
from cryptography.exceptions import InvalidSignature, UnsupportedAlgorithm

from dkronpy.cluster.rpc.app import AGENTS_PATH, HELLO_PATH, NO_CERTIFICATE_STATUS
from dkronpy.util.tls.outgoing import default_context
from dkronpy.util.tls.pem import PemFile, check_validity_period
from dkronpy.util.tls.port import BadCertificateError, CertificateExpiry, CertificateReloader

# ---- Checks a node's certificate files as other nodes will. Each node is both client and server, so an in-memory TLS
# connection with itself shows whether others will accept the files.

_INVALID_PURPOSE = 26
"""OpenSSL's X509_V_ERR_INVALID_PURPOSE."""


class RpcTlsFiles:
    """PEM files: this node's certificate (with any intermediate ones), its key, and the trusted authorities."""

    def __init__(self, certificate: Path, key: Path, authority: Path) -> None:
        self.certificate = PemFile("rpc-cert-file", certificate)
        self.key = PemFile("rpc-key-file", key)
        self.authority = PemFile("rpc-ca-file", authority)

    def __str__(self) -> str:
        return f"{self.certificate}, {self.key}, {self.authority}"

    def read(self) -> tuple[bytes, bytes, bytes]:
        """Return the content of the three files. Raises BadCertificateError."""
        return self.certificate.read(), self.key.read(), self.authority.read()


@dataclass(frozen=True)
class RpcCredentials:
    """The TLS contexts of a node, and when its certificate and the authority that signed it expire."""

    server: ssl.SSLContext
    client: ssl.SSLContext
    expiries: tuple[CertificateExpiry, CertificateExpiry]


def load_credentials(files: RpcTlsFiles) -> RpcCredentials:
    """Read and check the files. Raises BadCertificateError."""
    try:
        return _validate_files(files)
    except (OSError, ValueError, UnsupportedAlgorithm) as error:
        raise BadCertificateError(f"{files} can't be used: {error}") from error


def _validate_files(files: RpcTlsFiles) -> RpcCredentials:
    chain = files.certificate.certificates()
    authorities = files.authority.certificates()
    check_validity_period(f"{files.certificate}: the certificate", chain[0])
    files.key.check_key_of(files.certificate, chain[0])
    signers = [authority for authority in authorities if any(_is_issued_by(link, authority) for link in chain)]
    if not signers:
        raise BadCertificateError(
            f"{files.certificate} was not signed by an authority in {files.authority}:"
            " add that authority there, or the intermediate certificates to rpc-cert-file"
        )
    signer = max(signers, key=lambda authority: authority.not_valid_after_utc)
    check_validity_period(f"{files.authority}: the authority of this node's certificate", signer)
    server, client = _create_contexts(files)
    _try_handshake(files, server, client)
    authority = f"the authority of the RPC certificates, in {files.authority.path},"
    expiry = CertificateExpiry("node", f"the RPC certificate {files.certificate.path}", chain[0].not_valid_after_utc)
    authority_expiry = CertificateExpiry("authority", authority, signer.not_valid_after_utc)
    return RpcCredentials(server, client, (expiry, authority_expiry))


def _create_contexts(files: RpcTlsFiles) -> tuple[ssl.SSLContext, ssl.SSLContext]:
    server = default_context(files.authority.path, ssl.Purpose.CLIENT_AUTH)
    client = default_context(files.authority.path)
    server.verify_mode = ssl.CERT_OPTIONAL  # health probes have no certificate; `RpcTls` limits their access
    client.check_hostname = False
    for context in (server, client):
        context.load_cert_chain(files.certificate.path, files.key.path)
    return server, client


def _try_handshake(files: RpcTlsFiles, server: ssl.SSLContext, client: ssl.SSLContext) -> None:
    """Do a TLS handshake between the two contexts. Raises BadCertificateError."""
    to_server = ssl.MemoryBIO()
    to_client = ssl.MemoryBIO()
    ends = [client.wrap_bio(to_client, to_server), server.wrap_bio(to_server, to_client, server_side=True)]
    try:
        while ends:
            for end in list(ends):
                with suppress(ssl.SSLWantReadError):  # It is the other end's turn.
                    end.do_handshake()
                    ends.remove(end)
    except ssl.SSLCertVerificationError as error:
        if error.verify_code != _INVALID_PURPOSE:
            raise BadCertificateError(f"{files} can't be used: {error.verify_message}") from error
        raise BadCertificateError(
            f"{files.certificate} is not for servers and clients, and each node is both: make one with"
            " the extended key usage serverAuth and clientAuth, or with none"
        ) from error


def _is_issued_by(certificate: x509.Certificate, authority: x509.Certificate) -> bool:
    try:
        certificate.verify_directly_issued_by(authority)
    except InvalidSignature, TypeError, ValueError:
        return False
    return True


# ---- TLS between nodes. Each end shows a certificate signed by the cluster's own authority. Names in certificates are
# not checked: the handshake of a channel proves which node it is.


class RpcTls(CertificateReloader[RpcCredentials]):
    """A node's TLS contexts, from the newest valid files. `optional` also allows nodes without a certificate, while a
    cluster changes to TLS."""

    def __init__(
        self, files: RpcTlsFiles, *, optional: bool = False, now: Callable[[], datetime] = lambda: datetime.now(UTC)
    ) -> None:
        """Raises BadCertificateError."""
        super().__init__("RPC", files.read, lambda: load_credentials(files), now)
        self.optional = optional

    @property
    def accepting(self) -> ssl.SSLContext:
        """The context for connections that are accepted."""
        return self._certificates.server

    @property
    def connecting(self) -> ssl.SSLContext:
        """The context for connections that this node opens."""
        return self._certificates.client

    def refusal(self, request: web.Request) -> web.Response | None:
        """Return None if the caller is admitted, or else the response for a caller without a certificate. Such callers
        only learn that this node is alive, which is enough for health probes. Agents that dial in show their
        certificate inside the connection."""
        if self.optional or request.get_extra_info("peercert") or request.path == AGENTS_PATH:
            return None
        if request.path == HELLO_PATH:
            return web.json_response({"alive": True})
        error = "only nodes with a certificate of this cluster are allowed"
        return web.json_response({"error": error}, status=NO_CERTIFICATE_STATUS)

    def warnings(self) -> list[str]:
        warnings = super().warnings()
        if self.optional:
            warnings.append("nodes without a certificate are allowed: remove rpc-tls-optional when every node has one")
        return warnings


def load_rpc_tls(certificate: Path, key: Path, authority: Path, *, optional: bool = False) -> RpcTls:
    """Load the PEM files that `RpcTlsFiles` describes. Raises BadCertificateError."""
    return RpcTls(RpcTlsFiles(certificate, key, authority), optional=optional)
