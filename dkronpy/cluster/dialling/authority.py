"""Makes the certificates of the servers and of the agents that dial out.

They never expire, because a machine may be off for months, or have a wrong clock. Instead, the leader looks up each
agent's key in the store."""

import ssl
import tempfile
from datetime import UTC, datetime
from itertools import starmap
from pathlib import Path
from typing import Final, NamedTuple

from cryptography import x509
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey, Ed25519PublicKey
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat, load_pem_private_key

from dkronpy.cluster.dialling.tunnel import new_context
from dkronpy.core.model.nodes.enrolment import Enrolment
from dkronpy.core.values.units import TimeNs

_SERVERS: Final = x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, "dkron servers")])
_VALID_FROM: Final = datetime(1970, 1, 1, tzinfo=UTC)
_NO_EXPIRY: Final = datetime(9999, 12, 31, 23, 59, 59, tzinfo=UTC)
"""RFC 5280, 4.1.2.5."""
_NODE_NAME: Final = x509.NameOID.USER_ID
"""A common name is too short for some names of nodes."""
_TOKEN_NAME: Final = x509.NameOID.ORGANIZATIONAL_UNIT_NAME
_ENROLLED_AT: Final = x509.NameOID.SERIAL_NUMBER


def create_authority() -> tuple[str, bytes]:
    """Return a new certificate for the servers, and its key, in PEM."""
    key = Ed25519PrivateKey.generate()
    certificate = _sign(key, _SERVERS, key.public_key(), x509.BasicConstraints(ca=True, path_length=0))
    return certificate, key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption())


class Credential(NamedTuple):
    """What an agent's certificate says. With that, a cluster can enrol the machine again after a restore. Certificates
    of 0.5.0 have neither the `token` nor the time of the enrolment."""

    node: str
    key: str
    token: str
    since: TimeNs

    @classmethod
    def of(cls, node: str, enrolment: Enrolment) -> Credential:
        return cls(node, enrolment.key, enrolment.token, enrolment.since)


def check_public_key(key: bytes) -> str:
    """Return an agent's key in hex. Raises ValueError if it is invalid."""
    return Ed25519PublicKey.from_public_bytes(key).public_bytes_raw().hex()


def certify(authority_key: bytes, credential: Credential) -> str:
    """Return an agent's certificate."""
    key = load_pem_private_key(authority_key, None)
    assert isinstance(key, Ed25519PrivateKey), "`create_authority` has made it"
    parts = (_NODE_NAME, credential.node), (_TOKEN_NAME, credential.token), (_ENROLLED_AT, str(credential.since))
    subject = x509.Name(starmap(x509.NameAttribute, parts))
    public_key = Ed25519PublicKey.from_public_bytes(bytes.fromhex(credential.key))
    return _sign(key, subject, public_key, x509.BasicConstraints(False, None))


def _sign(key: Ed25519PrivateKey, subject: x509.Name, public_key: Ed25519PublicKey, use: x509.BasicConstraints) -> str:
    builder = x509.CertificateBuilder(_SERVERS, subject, public_key, x509.random_serial_number())
    builder = builder.not_valid_before(_VALID_FROM).not_valid_after(_NO_EXPIRY).add_extension(use, critical=True)
    return builder.sign(key, None).public_bytes(Encoding.PEM).decode()


def identify(certificate: bytes) -> Credential:
    """Read a certificate in DER that TLS has verified."""
    parsed = x509.load_der_x509_certificate(certificate)
    key = parsed.public_key()
    assert isinstance(key, Ed25519PublicKey), "`certify` signs no others"
    parts = {part.oid: str(part.value) for part in parsed.subject}
    since = int(parts.get(_ENROLLED_AT, 0))
    return Credential(parts.get(_NODE_NAME, ""), key.public_bytes_raw().hex(), parts.get(_TOKEN_NAME, ""), since)


def build_server_context(certificate: str, key: bytes, private_dir: Path) -> ssl.SSLContext:
    """Raises OSError."""
    context = new_context(server=True)
    context.load_verify_locations(cadata=certificate)
    with tempfile.NamedTemporaryFile(dir=private_dir) as file:  # `ssl` only takes keys from files.
        file.write(key + certificate.encode())
        file.flush()
        context.load_cert_chain(file.name)
    return context
