"""Chooses the servers' certificate for each connection, and replaces it after a change of the cluster's key.

Old backups hold the old certificate's key, encrypted with the old cluster key. An agent gets the new certificate at its
next connection, and trusts no other from then on. The servers keep the old one until no machine needs it any more."""

import ssl
import time
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from dkronpy.cluster.dialling import authority
from dkronpy.cluster.dialling.tunnel import new_context, parse_server_name
from dkronpy.core.model.nodes.enrolment import Authority
from dkronpy.storage.catalog.catalog import Catalog
from dkronpy.storage.catalog.writing import REQUEST_ORIGIN

REFUSED_SHOWN_SECONDS: Final = 75.0
"""A refused machine counts as running for this long. It tries again every 30 seconds at the latest."""
_MAX_STRANGERS: Final = 100


@dataclass(frozen=True)
class Signer:
    """One of the servers' certificates, ready for use."""

    id: str
    key: bytes
    context: ssl.SSLContext


@dataclass(eq=False, repr=False)
class ServerCertificates:
    _catalog: Catalog
    _private_dir: Callable[[], Path]

    def __post_init__(self) -> None:
        self._signers: dict[str, Signer] = {}
        self._strangers: dict[str, float] = {}
        """When each machine that expects an unknown certificate last came, on the monotonic clock."""

    def load(self) -> dict[str, Signer]:
        """Return the certificates whose keys can be read, by id, the current one first. Raises OSError."""
        self._signers = {
            record.id: self._signers.get(record.id) or self._prepare(record, key)
            for record, key in self._catalog.authority.read_all()
        }
        return self._signers

    def _prepare(self, record: Authority, key: bytes) -> Signer:
        return Signer(record.id, key, authority.build_server_context(record.certificate, key, self._private_dir()))

    def build_context(self) -> ssl.SSLContext:
        """Return the context for a new connection. The handshake replaces it with that of a `Signer`."""
        signers = self.load()

        def choose(tls: ssl.SSLSocket | ssl.SSLObject, server_name: str | None, _: object) -> int | None:
            id, node = parse_server_name(server_name or "")
            if id not in signers:
                self._note_stranger(node)
                return ssl.ALERT_DESCRIPTION_UNRECOGNIZED_NAME
            tls.context = signers[id].context
            return None

        context = new_context(server=True)
        context.sni_callback = choose
        return context

    def _note_stranger(self, node: str) -> None:
        """Nothing proves the name. But that is all that a cluster can know of a machine which enrolled after the
        backup, if the certificate is newer than the backup too."""
        enrolments = self._catalog.enrolments
        is_revoked = node in enrolments.revocations and enrolments.find(node) is None
        if node and not is_revoked and len(self.list_strangers()) < _MAX_STRANGERS:
            self._strangers[f"{node} (at {REQUEST_ORIGIN.get()})"] = time.monotonic()

    def list_strangers(self) -> list[str]:
        since = time.monotonic() - REFUSED_SHOWN_SECONDS
        self._strangers = {name: at for name, at in self._strangers.items() if at > since}
        return sorted(self._strangers)

    async def renew(self) -> None:
        """Replace an exposed certificate, and delete former ones that no machine needs. Raises StoreError."""
        authorities = self._catalog.authority
        if (current := authorities.current) is not None and current.is_exposed:
            await authorities.replace(authority.create_authority)
        now = self._catalog.now()
        for former in authorities.list_former():
            tokens = (stored.value for stored in self._catalog.mirror.tokens.values())
            is_in_token = any(one.is_for_joining and one.since < former.replaced and one.works(now) for one in tokens)
            enrolments = self._catalog.enrolments.list_valid().values()
            if not (is_in_token or any(one.key and one.trusts in ("", former.id) for one in enrolments)):
                await authorities.delete_former(former)
