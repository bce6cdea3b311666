"""Derives the TLS certificates with which etcd's members authenticate each other from the cluster's encryption keys.

Each key yields a certificate authority, so every server can sign its own certificate, and nobody without a key can.
etcd only reads its trusted authorities when it starts, so members trust different authorities during a key rotation. A
member's chain therefore has an intermediate certificate from each authority that the member has known.

A cluster without a key uses its servers' local keys instead (see `gossip/local_keys.py`)."""

import hashlib
from collections.abc import Collection, Sequence
from datetime import UTC, datetime, timedelta
from ipaddress import ip_address
from pathlib import Path
from typing import Final

from cryptography import x509
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.kdf.hkdf import HKDF
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat, PublicFormat
from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID

from dkronpy.util.files.durable import replace_file

MEMBER_FILE_NAME: Final = "member.pem"
"""The file with the member's key and chain. etcd reads it for each connection."""
AUTHORITIES_FILE_NAME: Final = "authorities.pem"
CERTIFICATE_LIFETIME: Final = timedelta(days=365)
"""A certificate is renewed after half of its lifetime."""

_VALID_FROM: Final = datetime(2020, 1, 1, tzinfo=UTC)
"""Certificates are valid from long ago, so that a clock that is ahead does no harm."""
_AUTHORITY_VALID_UNTIL: Final = datetime(2120, 1, 1, tzinfo=UTC)
_PrivateKey = ec.EllipticCurvePrivateKey


class MemberCertificates:
    """Writes the certificate files of one etcd member to `directory`."""

    def __init__(self, directory: Path) -> None:
        self._directory = directory
        self._keys: dict[bytes, None] = {}
        self._hosts: dict[str, None] = {}
        self._renew_at = _VALID_FROM
        self._trusted: frozenset[bytes] = frozenset()

    def renew(self, keys: Sequence[bytes], hosts: Collection[str], now: datetime) -> None:
        """Write a new certificate if it is due, or a key or a host is new. Raises OSError."""
        all_keys = self._keys | dict.fromkeys(keys or [b""])
        all_hosts = self._hosts | dict.fromkeys(hosts)
        if now < self._renew_at and (all_keys, all_hosts) == (self._keys, self._hosts):
            return
        member_key, intermediate_key = (ec.generate_private_key(ec.SECP256R1()) for _ in range(2))
        usage = x509.ExtendedKeyUsage([ExtendedKeyUsageOID.SERVER_AUTH, ExtendedKeyUsageOID.CLIENT_AUTH])
        alternative_names = x509.SubjectAlternativeName([_alternative_name(host) for host in all_hosts])
        chain = [_issue(member_key, intermediate_key, now + CERTIFICATE_LIFETIME, usage, alternative_names)]
        chain += [_issue_authority(intermediate_key, _derive_authority_key(key)) for key in all_keys]
        private = member_key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption()).decode()
        replace_file(self._directory / MEMBER_FILE_NAME, "".join([*chain, private]))
        self._keys = all_keys
        self._hosts = all_hosts
        self._renew_at = now + CERTIFICATE_LIFETIME / 2

    def write_authorities(self, keys: Sequence[bytes]) -> None:
        """Write the authorities of these keys. Raises OSError."""
        authorities = [_derive_authority_key(key) for key in keys or [b""]]
        text = "".join(_issue_authority(authority, authority) for authority in authorities)
        replace_file(self._directory / AUTHORITIES_FILE_NAME, text)
        self._trusted = frozenset(keys)

    def may_trust_other_keys(self, keys: Sequence[bytes], started_with: str) -> bool:
        """Return whether a running etcd may trust a key that is not in `keys`. `started_with` is the fingerprint of the
        keys at its start, which is all that is known about an etcd that an earlier agent started."""
        return started_with != fingerprint_keys(keys) and not (self._trusted and self._trusted.issubset(keys))


def fingerprint_keys(keys: Sequence[bytes]) -> str:
    """Return a text that changes with the set of keys, and does not reveal them."""
    return hashlib.sha256(b"dkronpy etcd trusts" + b"".join(sorted(key or b"none" for key in keys))).hexdigest()[:16]


def _derive_authority_key(key: bytes) -> _PrivateKey:
    secret = HKDF(SHA256(), 31, salt=None, info=b"dkronpy etcd authority").derive(key)  # less than the curve's order
    return ec.derive_private_key(int.from_bytes(secret) + 1, ec.SECP256R1())


def _issue_authority(subject: _PrivateKey, issuer: _PrivateKey) -> str:
    return _issue(subject, issuer, _AUTHORITY_VALID_UNTIL, x509.BasicConstraints(ca=True, path_length=None))


def _alternative_name(host: str) -> x509.GeneralName:
    try:
        return x509.IPAddress(ip_address(host))
    except ValueError:
        return x509.DNSName(host)


def _subject_name(key: _PrivateKey) -> x509.Name:
    digest = hashlib.sha256(key.public_key().public_bytes(Encoding.X962, PublicFormat.CompressedPoint)).hexdigest()
    return x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, f"dkron {digest[:16]}")])


def _issue(subject: _PrivateKey, issuer: _PrivateKey, until: datetime, *extensions: x509.ExtensionType) -> str:
    """Return a new certificate in PEM format."""
    builder = x509.CertificateBuilder(_subject_name(issuer), _subject_name(subject), subject.public_key())
    builder = builder.serial_number(x509.random_serial_number()).not_valid_before(_VALID_FROM).not_valid_after(until)
    for extension in extensions:
        builder = builder.add_extension(extension, critical=isinstance(extension, x509.BasicConstraints))
    return builder.sign(issuer, SHA256()).public_bytes(Encoding.PEM).decode()
