"""Decides which machine may be which node: enrols new ones, and recognizes those that come with a certificate."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Final

from dkronpy.cluster.dialling import authority
from dkronpy.cluster.dialling.authority import Credential
from dkronpy.cluster.dialling.certificates import Signer
from dkronpy.cluster.dialling.messages import Denial, Enrolled, EnrolmentRequest
from dkronpy.core.model.auth.audit import AuditAction, ObjectKind
from dkronpy.core.model.nodes.enrolment import Enrolment
from dkronpy.core.model.nodes.member import NODE_NAME_PATTERN, Member
from dkronpy.storage.catalog.catalog import Catalog
from dkronpy.storage.catalog.writers.enrolments import EnrolmentError

_UNKNOWN_KEY_MESSAGE: Final = "its key was revoked or replaced, or is unknown: it needs a new join token"


@dataclass(eq=False, repr=False)
class Admission:
    """`_peers` returns the members that gossip knows."""

    _catalog: Catalog
    _peers: Callable[[], Sequence[Member]]

    def refuse(self, node: str, reason: str, by: str = "") -> Denial:
        self._catalog.auditor.record(by, AuditAction.REFUSED, ObjectKind.NODE, node, reason)
        return Denial(reason)

    def is_server(self, node: str) -> bool:
        return (peer := self._find_peer(node)) is not None and peer.is_server

    def _find_peer(self, node: str) -> Member | None:
        return next((peer for peer in self._peers() if peer.name == node), None)

    async def enrol(self, request: EnrolmentRequest, signer: Signer, address: str) -> Enrolled | Denial:
        """`signer` is the certificate that the token names. Raises StoreError."""
        enrolments = self._catalog.enrolments
        node = by = ""
        try:
            token = enrolments.check_token(request.token, request.secret)
            by = request.token
            if not NODE_NAME_PATTERN.fullmatch(token.node or request.node):
                raise EnrolmentError("the node's name is invalid")
            node = token.node or request.node
            key = authority.check_public_key(request.public_key)
            enrolment = await enrolments.enrol(node, key, by, token, request.tags, self._find_peer(node), signer.id)
        except (EnrolmentError, ValueError) as error:
            return self.refuse(node, str(error), by)
        self._catalog.tokens.uses.note(by, address)
        return Enrolled(node, authority.certify(signer.key, Credential.of(node, enrolment)))

    def authorize(self, node: str, key: str) -> Enrolment | Denial:
        enrolment = self._catalog.enrolments.find(node)
        if enrolment is None or enrolment.key != key:
            return self.refuse(node, _UNKNOWN_KEY_MESSAGE)
        return self.refuse(node, "a server has its name") if self.is_server(node) else enrolment

    async def take_back(self, credential: Credential, signer: Signer, address: str) -> None:
        """Handle a machine whose enrolment the store has lost, as after a restore. It is enrolled again if its token
        still works, and listed as locked out otherwise. Raises StoreError."""
        enrolments = self._catalog.enrolments
        node, key, token_name, since = credential
        if not enrolments.is_lost(node, key, since) or ((peer := self._find_peer(node)) and peer.is_alive):
            return
        try:
            token = enrolments.check_token(token_name, None)
        except EnrolmentError:
            await enrolments.lock_out(node, since, address)
        else:
            await enrolments.enrol_again(node, Enrolment(key, token_name, since, token.tags, trusts=signer.id))
