"""Makes, uses and revokes signed links."""

from __future__ import annotations

import functools
import secrets
from collections.abc import Callable, Container
from typing import Final

import msgspec

from dkronpy.catalog.keys import Keys, encode
from dkronpy.catalog.mirror import Mirror, Versioned
from dkronpy.catalog.requests import Requests
from dkronpy.catalog.writing import JobError, JobNotFound, Writer, guard
from dkronpy.model.activity import Action, ObjectKind
from dkronpy.model.credentials import Link, LinkSecret, is_signed, signature
from dkronpy.model.execution import Trigger
from dkronpy.model.job import Job
from dkronpy.model.parameter import given
from dkronpy.model.records import TriggerRecord
from dkronpy.model.requests import LinkSpec, given_with
from dkronpy.store.contract import Delete, Guard, Operation, Put, Store

MAX_LINKS: Final = 100
"""The most links of a job that have not expired."""
_SWEPT: Final = 20
"""Expired links of the job that are deleted when a new one is made."""


class LinkNotFound(JobError):
    """There is no such link, or its signature is wrong. The message does not say which."""

    def __init__(self) -> None:
        super().__init__("", "there is no such link: it is mistyped, or was revoked")


class LinkExpired(JobError):
    """The link has expired, or has been used."""


class Links(Writer):
    def __init__(self, store: Store, mirror: Mirror, keys: Keys, requests: Requests, now: Callable[[], int]) -> None:
        super().__init__(store, mirror, keys, now)
        self._requests = requests

    def of(self, job: str) -> dict[str, Versioned[Link]]:
        """Return the job's links by id, without those of an earlier job of the same name."""
        found = self._mirror.links.get(job, {})
        return {id: link for id, link in found.items() if self._is_current(job, link.value)}

    def _is_current(self, job: str, link: Link) -> bool:
        held = self._mirror.jobs.get(job)
        return held is not None and link.since >= held.value.created

    async def create(self, job: str, spec: LinkSpec, *, by: str, usable: Container[str] = ()) -> tuple[str, Link, str]:
        """Make a link. Return its id, its record and its token, which can't be read again later. Its environment may
        only name the `usable` secrets.

        Raises JobNotFound, SpecError for wrong parameters, JobError if the job has too many links."""
        while True:
            held = self._mirror.jobs.get(job)
            if held is None:
                raise JobNotFound(job)
            env = given_with(usable, held.value.parameters, spec)
            secret = await self._secret()
            now = max(self._now(), held.value.since)
            old = [id for id, link in self._mirror.links.get(job, {}).items() if link.value.expires <= now][:_SWEPT]
            if len(self.of(job)) - len(old) >= MAX_LINKS:
                raise JobError("", f"the job has {MAX_LINKS} links already: revoke some")
            id = secrets.token_hex(8)
            link = Link(now, now + spec.valid_for, spec.once, by, spec.type, spec.description, env)
            key = self._keys.link(job, id)
            operations: list[Operation] = [Put(key, encode(link))]
            operations += [Delete(self._keys.link(job, other)) for other in old]
            operations.append(self._act(by, Action.CREATED, ObjectKind.LINK, job, detail=spec.description))
            if await self._commit([guard(self._keys.job(job), held), Guard(key, 0)], operations) is not None:
                return id, link, f"{id}.{signature(secret, job, id, link)}"

    async def revoke(self, job: str, id: str, *, by: str) -> Link | None:
        """Delete a link and return it as it was; None if there is none."""
        old, new = await self._update(
            self._keys.link,
            (job, id),
            lambda old: None if old is None or self._is_current(job, old) else old,
            lambda old, _: self._act(by, Action.DELETED, ObjectKind.LINK, job, detail=old.description if old else ""),
        )
        return old if new is None else None

    def check(self, job: str, token: str) -> Link:
        """Return the link that a token belongs to. Raises LinkNotFound, and LinkExpired if it can't be used any
        more."""
        return self._checked(job, token)[1].value

    async def use(self, job: str, token: str) -> int:
        """Run the link's job and return the group. The commit that requests the run also counts the use, so a
        single-use link starts only one run, even if several servers get it at once.

        Raises LinkNotFound, LinkExpired, and what `Requests.trigger` raises."""
        while True:
            id, held = self._checked(job, token)
            link, key = held.value, self._keys.link(job, id)
            used = msgspec.structs.replace(link, used=self._now(), uses=link.uses + 1)
            group = await self._requests.trigger(
                job,
                functools.partial(_trigger, id, link),
                guards=[guard(key, held)],
                beside=[Put(key, encode(used))],
            )
            if group is not None:
                return group

    def _checked(self, job: str, token: str) -> tuple[str, Versioned[Link]]:
        id, _, signed = token.partition(".")
        held, secret = self.of(job).get(id), self._mirror.link_secret
        if held is None or secret is None or not is_signed(secret.value, job, id, held.value, signed):
            raise LinkNotFound
        if (fault := held.value.fault(self._now())) is not None:
            raise LinkExpired("", fault)
        return id, held

    async def _secret(self) -> LinkSecret:
        _, secret = await self._update(
            self._keys.link_secret, None, lambda old: old or LinkSecret(secrets.token_hex(32), self._now())
        )
        return secret


def _trigger(id: str, link: Link, job: Job, now: int) -> TriggerRecord:
    """Return the trigger for one use of a link."""
    env = given(job.parameters, {}, link.env)
    return TriggerRecord(now, Trigger.LINK, id, env, now, link.type, link.description)
