"""The certificates with which etcd's members recognize each other. They follow from the cluster's keys.

Each key yields an authority, so every server can sign its own certificate, and nobody without a key can. While the
cluster's key is being changed, members trust different authorities: etcd reads those only at its start. So a member's
chain has an intermediate certificate from each authority that it has known."""

from __future__ import annotations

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

from dkronpy.runner.spool import replace_file

OWN: Final = "member.pem"
"""The file with the member's key and chain. etcd reads it for each connection."""
TRUSTED: Final = "authorities.pem"
VALID: Final = timedelta(days=365)
"""A certificate is renewed after half of this."""

_EVER: Final = datetime(2020, 1, 1, tzinfo=UTC), datetime(2120, 1, 1, tzinfo=UTC)
"""Certificates are valid from long ago, so that a clock that is ahead does no harm."""
_Key = ec.EllipticCurvePrivateKey


class MemberCertificates:
    """The files in `directory`."""

    def __init__(self, directory: Path) -> None:
        self._directory = directory
        self._keys: dict[bytes, None] = {}
        self._hosts: dict[str, None] = {}
        self._renewal = _EVER[0]
        self._trusted: frozenset[bytes] = frozenset()

    def renew(self, keys: Sequence[bytes], hosts: Collection[str], now: datetime) -> None:
        """Write a new certificate if it is due, or a key or a host is new. Raises OSError."""
        all_keys, all_hosts = self._keys | dict.fromkeys(keys or [b""]), self._hosts | dict.fromkeys(hosts)
        if now < self._renewal and (all_keys, all_hosts) == (self._keys, self._hosts):
            return
        own, middle = (ec.generate_private_key(ec.SECP256R1()) for _ in range(2))
        usage = x509.ExtendedKeyUsage([ExtendedKeyUsageOID.SERVER_AUTH, ExtendedKeyUsageOID.CLIENT_AUTH])
        reached_as = x509.SubjectAlternativeName([_host(host) for host in all_hosts])
        chain = [_signed(own, middle, now + VALID, usage, reached_as)]
        chain += [_signed(middle, _authority(key), _EVER[1], _may_sign()) for key in all_keys]
        private = own.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption()).decode()
        replace_file(self._directory / OWN, "".join([*chain, private]))
        self._keys, self._hosts, self._renewal = all_keys, all_hosts, now + VALID / 2

    def trust(self, keys: Sequence[bytes]) -> None:
        """Write the authorities of these keys. Raises OSError."""
        authorities = [_authority(key) for key in keys or [b""]]
        text = "".join([_signed(authority, authority, _EVER[1], _may_sign()) for authority in authorities])
        replace_file(self._directory / TRUSTED, text)
        self._trusted = frozenset(keys)

    def may_trust_others(self, keys: Sequence[bytes], started_with: str) -> bool:
        """Whether an etcd may trust other keys than these, given the `fingerprint` that it was started with. If an
        earlier agent has started it, only that fingerprint is known."""
        return started_with != fingerprint(keys) and not (self._trusted and self._trusted.issubset(keys))


def fingerprint(keys: Sequence[bytes]) -> str:
    """Return a text that changes with the set of keys, and does not reveal them."""
    return hashlib.sha256(b"dkronpy etcd trusts" + b"".join(sorted(keys))).hexdigest()[:16]


def _authority(key: bytes) -> _Key:
    secret = HKDF(SHA256(), 31, salt=None, info=b"dkronpy etcd authority").derive(key)  # less than the curve's order
    return ec.derive_private_key(int.from_bytes(secret) + 1, ec.SECP256R1())


def _may_sign() -> x509.BasicConstraints:
    return x509.BasicConstraints(ca=True, path_length=None)


def _host(host: str) -> x509.GeneralName:
    try:
        return x509.IPAddress(ip_address(host))
    except ValueError:
        return x509.DNSName(host)


def _name(key: _Key) -> x509.Name:
    digest = hashlib.sha256(key.public_key().public_bytes(Encoding.X962, PublicFormat.CompressedPoint)).hexdigest()
    return x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, f"dkron {digest[:16]}")])


def _signed(subject: _Key, issuer: _Key, until: datetime, *extensions: x509.ExtensionType) -> str:
    builder = x509.CertificateBuilder(
        _name(issuer), _name(subject), subject.public_key(), x509.random_serial_number(), _EVER[0], until
    )
    for extension in extensions:
        builder = builder.add_extension(extension, critical=isinstance(extension, x509.BasicConstraints))
    return builder.sign(issuer, SHA256()).public_bytes(Encoding.PEM).decode()
