"""Stores signed links, with which a job can be run without an account."""

import functools
import secrets
from collections.abc import Callable, Container
from typing import Final

import msgspec

from dkronpy.core.model.auth.audit import AuditAction, ObjectKind
from dkronpy.core.model.auth.credentials import Link, LinkOwner, LinkSecret, has_valid_signature, sign_link
from dkronpy.core.model.job import Job
from dkronpy.core.model.parameter import build_trigger_env
from dkronpy.core.model.records import IdempotentRequest, TriggerRecord
from dkronpy.core.model.runs.execution import Trigger
from dkronpy.core.model.trigger_requests import LinkSpec, validate_trigger_env
from dkronpy.core.values.differences import FieldValues, conceal_values
from dkronpy.core.values.times import format_rfc3339
from dkronpy.core.values.units import TimeNs
from dkronpy.storage.catalog.keys import encode
from dkronpy.storage.catalog.mirror import Mirror
from dkronpy.storage.catalog.tables import Versioned
from dkronpy.storage.catalog.writers.requests import LeaderRequestWriter
from dkronpy.storage.catalog.writing import JobError, Now, Writer, guard_unchanged
from dkronpy.storage.store.contract import Delete, Guard, Put, Store

MAX_LINKS_PER_JOB: Final = 100
"""Expired links don't count towards this limit."""
_MAX_PRUNED_LINKS: Final = 20
"""Creating a link also deletes up to this many expired links of the job."""


class LinkNotFoundError(JobError):
    """There is no such link, or its signature is wrong. The message does not say which."""

    def __init__(self) -> None:
        super().__init__("", "there is no such link: it is mistyped, or was revoked")


class LinkExpiredError(JobError):
    """The link has expired, was for a single use, or its owner has lost access."""


OwnerAccessCheck = Callable[[str, Link], str]
"""A function of a job name and a link that returns why the link's owner has lost access, or an empty string."""


class LinkWriter(Writer):
    def __init__(self, store: Store, mirror: Mirror, now: Now, requests: LeaderRequestWriter) -> None:
        super().__init__(store, mirror, now)
        self._requests = requests

    def list_for_job(self, job: str) -> dict[str, Versioned[Link]]:
        """Return the job's links by id, leaving out links of a deleted job with the same name."""
        links = self._mirror.links.get(job, {})
        return {id: link for id, link in links.items() if self._is_current(job, link.value)}

    def _is_current(self, job: str, link: Link) -> bool:
        current = self._mirror.jobs.get(job)
        return current is not None and link.since >= current.value.created

    async def create(
        self, job: str, spec: LinkSpec, *, by: str, owner: LinkOwner | None, usable: Container[str] = ()
    ) -> tuple[str, Link]:
        """Make a link. Return its id and its record. Its environment may only name the `usable` secrets.

        Raises JobNotFoundError, SpecError for wrong parameters, JobError if the job has too many links."""
        while True:
            current = self._require_job(job)
            env = validate_trigger_env(usable, current.value.parameters, spec)
            await self.ensure_secret()
            now = max(self._now(), current.value.since)
            links = self._mirror.links.get(job, {})
            old = [id for id, link in links.items() if link.value.expires <= now][:_MAX_PRUNED_LINKS]
            if len(self.list_for_job(job)) - len(old) >= MAX_LINKS_PER_JOB:
                raise JobError("", f"the job has {MAX_LINKS_PER_JOB} links already: revoke some")
            id = secrets.token_hex(8)
            link = Link(now, now + spec.valid_for, spec.once, by, spec.type, spec.description, env, owner=owner)
            key = self._keys.link(job, id)
            values = _link_values(id, link)
            audit = self._audit(by, AuditAction.CREATED, ObjectKind.LINK, job, detail=link.description, new=values)
            operations = [Put(key, encode(link)), *(Delete(self._keys.link(job, other)) for other in old), audit]
            guards = [guard_unchanged(self._keys.job(job), current), Guard(key, 0)]
            if await self._commit(guards, operations, IdempotentRequest(job, id)) is not None:
                return id, link

    def token(self, job: str, id: str, link: Link) -> str:
        """Return the secret part of a link's path. Only the link's creator may learn it."""
        secret = self._mirror.link_secret
        assert secret is not None, "the first link has created the secret"
        return f"{id}.{sign_link(secret.value, job, id, link)}"

    async def revoke(self, job: str, id: str, *, by: str) -> Link | None:
        """Delete a link and return it as it was, or None if there is none."""

        def audit(old: Link | None, _: Link | None) -> Put:
            assert old is not None, "only a change is audited"
            values = _link_values(id, old)
            return self._audit(by, AuditAction.DELETED, ObjectKind.LINK, job, detail=old.description, old=values)

        old, new = await self._update(
            self._keys.link, (job, id), lambda old: None if old is None or self._is_current(job, old) else old, audit
        )
        return old if new is None else None

    async def transfer(self, job: str, id: str, *, by: str, owner: LinkOwner | None) -> Link | None:
        """Give a link another owner, and return it, or None if there is none. Its URL stays the same."""

        def make(old: Link | None) -> Link | None:
            if old is None or not self._is_current(job, old):
                return old
            return msgspec.structs.replace(old, by=by, owner=owner, taken_from=old.creator, lapse="", copied=False)

        def audit(old: Link | None, _: Link | None) -> Put:
            detail = f"took link {id} over from {old.by if old else ''}"
            return self._audit(by, AuditAction.CHANGED, ObjectKind.LINK, job, detail=detail)

        _, link = await self._update(self._keys.link, (job, id), make, audit)
        return link if link is not None and self._is_current(job, link) else None

    async def record_owner_status(self, job: str, id: str, seen: Link, owner: LinkOwner, lapse: str) -> None:
        """Store a link's owner, and in `lapse` why the owner has lost access. Do nothing if the link has been
        transferred since it was read as `seen`."""

        def make(old: Link | None) -> Link | None:
            if old is None or (old.by, old.owner) != (seen.by, seen.owner):
                return old
            return msgspec.structs.replace(old, owner=owner, lapse=lapse, copied=False)

        if make(seen) != seen:
            await self._update(self._keys.link, (job, id), make)

    def check(self, job: str, token: str, check_owner: OwnerAccessCheck) -> Link:
        """Return the link that a token belongs to. Raises LinkNotFoundError or LinkExpiredError."""
        return self._validate_token(job, token, check_owner)[1].value

    async def use(self, job: str, token: str, check_owner: OwnerAccessCheck, traceparent: str = "") -> int:
        """Run the link's job and return the group. The commit that requests the run also counts the use, so a
        single-use link starts only one run, even if several servers get it at once.

        Raises LinkNotFoundError, LinkExpiredError, and what `LeaderRequestWriter.trigger` raises."""
        while True:
            id, stored = self._validate_token(job, token, check_owner)
            link = stored.value
            name = self.find_job(job, token)
            key = self._keys.link(name, id)
            used = msgspec.structs.replace(link, used=self._now(), uses=link.uses + 1)
            run_id = await self._requests.trigger(
                name,
                functools.partial(_build_trigger, id, link, traceparent),
                guards=[guard_unchanged(key, stored)],
                extra_operations=[Put(key, encode(used))],
                source=f"made by {link.creator}" + (f", taken over by {link.by}" if link.by != link.creator else ""),
            )
            if run_id is not None:
                return run_id

    def find_job(self, job: str, token: str) -> str:
        """Return the present name of a link's job. Its URL and signature keep the name `job` through renames."""
        id = token.partition(".")[0]
        if id in self._mirror.links.get(job, ()):
            return job
        return next((name for name, links in self._mirror.links.items() if id in links), job)

    def _validate_token(self, job: str, token: str, check_owner: OwnerAccessCheck) -> tuple[str, Versioned[Link]]:
        id, _, signed = token.partition(".")
        name = self.find_job(job, token)
        link = self.list_for_job(name).get(id)
        secret = self._mirror.link_secret
        if link is None or secret is None or not has_valid_signature(secret.value, job, id, link.value, signed):
            raise LinkNotFoundError
        if (fault := link.value.unusable_reason(self._now())) is not None:
            raise LinkExpiredError("", fault)
        if check_owner(name, link.value):  # users of a link don't learn who its owner is
            fix = "ask an administrator to take it over"
            raise LinkExpiredError("", f"the link is invalid, because its owner has lost access: {fix}")
        return id, link

    async def ensure_secret(self) -> LinkSecret:
        """Return the secret that signs links. The first call creates it."""
        _, secret = await self._update(
            self._keys.link_secret, None, lambda old: old or LinkSecret(secrets.token_hex(32), self._now())
        )
        return secret


def _link_values(id: str, link: Link) -> FieldValues:
    """Return the values of a link that audit events keep."""
    expires = format_rfc3339(link.expires)
    return {"id": id, "owner": link.by, "expires_at": expires, "once": link.once, "env": conceal_values(link.env)}


def _build_trigger(id: str, link: Link, traceparent: str, job: Job, now: TimeNs) -> TriggerRecord:
    env = build_trigger_env(job.parameters, {}, link.env)
    return TriggerRecord(now, Trigger.LINK, id, env, now, link.type, link.description, traceparent=traceparent)
