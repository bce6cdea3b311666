"""Makes the certificates of the servers and of the agents that dial out.

They never expire, because a machine may be off for months, or have a wrong clock. Instead, the leader looks up each
agent's key in the store."""

import ssl
import tempfile
from datetime import UTC, datetime
from pathlib import Path
from typing import Final

from cryptography import x509
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey, Ed25519PublicKey
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat, load_pem_private_key

from dkronpy.cluster.dialling.tunnel import new_context

_SERVERS: Final = x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, "dkron servers")])
_VALID_FROM: Final = datetime(1970, 1, 1, tzinfo=UTC)
_NO_EXPIRY: Final = datetime(9999, 12, 31, 23, 59, 59, tzinfo=UTC)
"""RFC 5280, 4.1.2.5."""
_NODE_NAME: Final = x509.NameOID.USER_ID
"""A common name is too short for some names of nodes."""


def create_authority() -> tuple[str, bytes]:
    """Return a new certificate for the servers, and its key, in PEM."""
    key = Ed25519PrivateKey.generate()
    certificate = _sign(key, _SERVERS, key.public_key(), x509.BasicConstraints(ca=True, path_length=0))
    return certificate, key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption())


def certify(authority_key: bytes, node: str, public_key: bytes) -> str:
    """Return an agent's certificate. Raises ValueError for an invalid key."""
    key = load_pem_private_key(authority_key, None)
    assert isinstance(key, Ed25519PrivateKey), "`create_authority` has made it"
    subject = x509.Name([x509.NameAttribute(_NODE_NAME, node)])
    return _sign(key, subject, Ed25519PublicKey.from_public_bytes(public_key), x509.BasicConstraints(False, None))


def _sign(key: Ed25519PrivateKey, subject: x509.Name, public_key: Ed25519PublicKey, use: x509.BasicConstraints) -> str:
    builder = x509.CertificateBuilder(_SERVERS, subject, public_key, x509.random_serial_number())
    builder = builder.not_valid_before(_VALID_FROM).not_valid_after(_NO_EXPIRY).add_extension(use, critical=True)
    return builder.sign(key, None).public_bytes(Encoding.PEM).decode()


def identify(certificate: bytes) -> tuple[str, str]:
    """Return the node's name and its key in hex, from a certificate in DER that TLS has verified."""
    parsed = x509.load_der_x509_certificate(certificate)
    key = parsed.public_key()
    assert isinstance(key, Ed25519PublicKey), "`certify` signs no others"
    return "".join(
        str(name.value) for name in parsed.subject.get_attributes_for_oid(_NODE_NAME)
    ), key.public_bytes_raw().hex()


def build_server_context(certificate: str, key: bytes, private_dir: Path) -> ssl.SSLContext:
    """Raises OSError."""
    context = new_context(server=True)
    context.load_verify_locations(cadata=certificate)
    with tempfile.NamedTemporaryFile(dir=private_dir) as file:  # `ssl` only takes keys from files.
        file.write(key + certificate.encode())
        file.flush()
        context.load_cert_chain(file.name)
    return context
