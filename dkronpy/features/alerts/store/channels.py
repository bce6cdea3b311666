"""Validates, writes and deletes notification channels for the API. Their secrets are encrypted in the store."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Any, Final, NamedTuple

import msgspec

from dkronpy.core.model.auth.activity import ObjectKind
from dkronpy.core.model.auth.roles import fits
from dkronpy.core.model.outage import OWNER
from dkronpy.core.model.references import no_channel
from dkronpy.core.planner.timing.exclusions import blackout_spans
from dkronpy.core.schedule import ScheduleError
from dkronpy.core.values.differences import MASK, Concealed, FieldValues, by_path
from dkronpy.core.values.fields import SpecError, validated
from dkronpy.features.alerts.kinds import CHANNELS
from dkronpy.features.alerts.model.channel import Channel, ChannelRecord, notifier_problems
from dkronpy.features.alerts.model.channel_secrets import (
    Secrets,
    is_bound,
    join_secrets,
    omitted,
    server_of,
    split_secrets,
    with_secrets,
)
from dkronpy.storage.catalog.cascade import cascade
from dkronpy.storage.catalog.kinds import RecordKind
from dkronpy.storage.catalog.writers.secrets import NOT_SEALED, OLD_KEY, NoKey, SealedRecords, Unusable
from dkronpy.storage.catalog.writing import HasDependents
from dkronpy.storage.store.contract import Guard, Operation
from dkronpy.util.plain_text import join_names

NOT_OPENED: Final = f"is encrypted with a key that this server does not have: enter it again, {OLD_KEY}"
_decode = msgspec.json.Decoder(Secrets).decode


class ChannelChange(NamedTuple):
    """The result of writing a channel. `old` is None for a new channel, and `secrets` names the changed secrets."""

    old: ChannelRecord | None
    new: ChannelRecord
    secrets: tuple[str, ...]


class Channels(SealedRecords[ChannelRecord]):
    _audited_as = ObjectKind.CHANNEL

    @property
    def _kind(self) -> RecordKind[str, ChannelRecord]:
        return CHANNELS

    def _values(self, name: str, record: ChannelRecord) -> FieldValues:
        values = dict(by_path(record.channel.document()))
        secrets = self._readable_secrets(name, record) or dict.fromkeys(record.secrets, record.sealed)
        values |= {field: Concealed(secret, values.get(field) or MASK) for field, secret in secrets.items()}
        if body := values.get("webhook.body"):  # the body may contain an API key
            values["webhook.body"] = Concealed(body)
        return values

    def _content(self, record: ChannelRecord) -> Channel:
        return record.channel

    def _hidden_changes(self, name: str, old: ChannelRecord | None, new: ChannelRecord) -> tuple[str, ...]:
        before, after = (self._readable_secrets(name, record) or {} for record in (old, new))
        return tuple(field for field in {**before, **after} if before.get(field) != after.get(field))

    def opened(self, name: str) -> Channel:
        """Return a channel with its secrets. Raises an error if the channel is missing or can't be decrypted."""
        record = self._get(name)
        if record is None:
            raise Unusable(no_channel(name))
        if (fault := self.fault(name, record)) is not None:
            raise Unusable(fault)
        return join_secrets(record.channel, self._decrypt_secrets(name, record))

    def fault(self, name: str, record: ChannelRecord) -> str | None:
        """Return why a channel's secrets can't be decrypted and how to fix that, or None if they can."""
        if self._readable_secrets(name, record) is not None:
            return None
        secrets = " and ".join(record.secrets)
        return f"this server does not have the key that encrypts {secrets}: set them again, {OLD_KEY}"

    def _decrypt_secrets(self, name: str, record: ChannelRecord | None) -> Secrets:
        return _decode(self._open(name, record.sealed)) if record is not None and record.sealed else {}

    def _readable_secrets(self, name: str, record: ChannelRecord | None) -> Secrets | None:
        """Return the decrypted secrets, or None if this server lacks the key."""
        try:
            return self._decrypt_secrets(name, record)
        except NoKey:
            return None

    async def put(
        self,
        name: str,
        data: Mapping[str, Any],
        *,
        by: str,
        check: Callable[[Channel], None] = lambda _: None,
        dry_run: bool = False,
    ) -> ChannelChange:
        """Create or replace a channel with what a user wrote. Stored secrets that `data` omits are kept, but only for
        the server that they were given for. With `dry_run`, write nothing. Raises SpecError, as `check` may do."""

        def make(old: ChannelRecord | None) -> ChannelRecord:
            return self._build_record(name, data, old, by, check)

        if dry_run:
            old = self._get(name)
            new = make(old)
        else:
            old, new = await self._put(name, make, by=by)
        return ChannelChange(old, new, self._hidden_changes(name, old, new))

    def _build_record(
        self,
        name: str,
        data: Mapping[str, Any],
        old: ChannelRecord | None,
        by: str,
        check: Callable[[Channel], None],
    ) -> ChannelRecord:
        """Return the record that replaces `old`. Raises SpecError."""
        stored = self._readable_secrets(name, old)
        kept = () if old is None else omitted(data, old.secrets, old.channel.notifier)
        if stored is None and kept:
            raise SpecError([(field, NOT_OPENED) for field in kept])
        stored = stored or {}
        channel = _validate_channel(with_secrets(data, {field: stored[field] for field in kept}))
        if errors := [*self._escalation_errors(name, channel), *self._team_errors(name, channel, old)]:
            raise SpecError(errors)
        check(channel)
        public, secrets = split_secrets(channel)
        # Otherwise a user who may edit the channel could have its stored password sent to a server of their choice.
        if old is not None and server_of(public) != (where := server_of(old.channel)):
            bound = [field for field in kept if is_bound(field)]
            if bound:
                fix = "enter it again, or empty it if it isn't needed"
                raise SpecError([(field, f"was given for {where}: {fix}") for field in bound])
        if old is not None and (public, secrets) == (old.channel, stored):
            return old
        ciphertext = ""
        if secrets:
            try:
                ciphertext = self._seal(name, msgspec.json.encode(secrets))
            except NoKey:
                raise SpecError([(field, NOT_SEALED) for field in secrets]) from None
        return ChannelRecord(public, ciphertext, self._now(), by, tuple(secrets))

    def _escalation_errors(self, name: str, channel: Channel) -> Iterator[tuple[str, str]]:
        for index, other in enumerate(_escalation_targets(channel)):
            if other == name:
                yield f"escalate.to.{index}", "is this channel, which has been told already: name another one"
            elif other != OWNER and other not in self._mirror.table(CHANNELS):
                yield f"escalate.to.{index}", no_channel(other)

    def _team_errors(self, name: str, channel: Channel, old: ChannelRecord | None) -> Iterator[tuple[str, str]]:
        """Refuse `receives` on a channel that belongs to a team, because it would reveal other teams' jobs."""
        # A channel that had the setting before the team's role existed may keep it, so that it can still be edited.
        if channel.receives is None or (old is not None and old.channel.receives is channel.receives):
            return
        if roles := sorted(role for role, stored in self._mirror.roles.items() if fits(name, stored.value.claims)):
            fix = "select the team's jobs with a rule, or use a channel whose name fits no role's jobs"
            yield "receives", f"would send the jobs of all teams to a channel of role {roles[0]!r}: {fix}"

    async def delete(self, name: str, *, by: str) -> ChannelRecord | None:
        """Delete a channel with its silences, and return the deleted record, or None if there was none. Raises an error
        if jobs or other channels still name the channel."""

        def check(_: ChannelRecord | None) -> None:
            jobs = {user: job.value for user, job in self._mirror.jobs.items() if name in job.value.notify.channels}
            if jobs:
                is_recipient = any(name in (job.notify.to or ()) for job in jobs.values())
                field = "notify.to" if is_recipient else "notify.escalate.to"
                raise HasDependents(field, f"jobs name channel {name!r}: {join_names(sorted(jobs))}")
            channels = self._mirror.table(CHANNELS).items()
            if users := sorted(user for user, stored in channels if name in _escalation_targets(stored.value.channel)):
                raise HasDependents("escalate.to", f"channels escalate to channel {name!r}: {join_names(users)}")

        async def commit(guards: Sequence[Guard], operations: Sequence[Operation]) -> int | None:
            lineage = await self._lineage()
            check(None)  # the mirror may have changed meanwhile
            dependent = cascade(self._mirror, name, self._mirror.table(CHANNELS), lambda life_cycle: life_cycle.channel)
            return await self._commit_deletion([*guards, lineage], operations, dependent, by)

        old, _ = await self._put(name, check, by=by, commit=commit)
        return old


def _escalation_targets(channel: Channel) -> tuple[str, ...]:
    return () if channel.escalate is None else channel.escalate.to


def _validate_channel(data: Mapping[str, Any]) -> Channel:
    channel = validated(Channel, data)
    if channel.notifier and (problems := notifier_problems(channel.notifier, channel.notifier_config)):
        raise SpecError([*problems])
    try:
        blackout_spans(channel.quiet, "")
    except ScheduleError as error:
        raise SpecError([(f"quiet{error.field.removeprefix('blackouts')}", str(error))]) from None
    return channel
