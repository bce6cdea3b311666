"""Channels, whose secrets are sealed in the store."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any, Final, NamedTuple

import msgspec

from dkronpy.catalog.secrets import NOT_SEALED, OLD_KEY, NoKey, SealedWriter, Unusable
from dkronpy.catalog.writing import HasDependents
from dkronpy.model.activity import ObjectKind
from dkronpy.model.channel import Channel, ChannelRecord, notifier_problems
from dkronpy.model.channel_secrets import (
    Secrets,
    is_bound,
    join_secrets,
    omitted,
    server_of,
    split_secrets,
    with_secrets,
)
from dkronpy.model.fields import SpecError, validated
from dkronpy.planning.exclusions import blackout_spans
from dkronpy.schedule import ScheduleError

NOT_OPENED: Final = f"is encrypted with a key that this server does not have: enter it again, {OLD_KEY}"
_decode = msgspec.json.Decoder(Secrets).decode


class ChannelChange(NamedTuple):
    """What a write does. `old` is None for a new channel. `secrets` names the secrets that differ."""

    old: ChannelRecord | None
    new: ChannelRecord
    secrets: tuple[str, ...]


class Channels(SealedWriter):
    def opened(self, name: str) -> Channel:
        """Return a channel with its secrets. Raises Unusable."""
        held = self._mirror.channels.get(name)
        if held is None:
            raise Unusable(f"there is no channel {name!r}: create it with dkron channel set {name}")
        if (fault := self.fault(name, held.value)) is not None:
            raise Unusable(fault)
        return join_secrets(held.value.channel, self._secrets(name, held.value))

    def fault(self, name: str, record: ChannelRecord) -> str | None:
        """Return why the secrets of a channel can't be read, and the fix; None if they can."""
        try:
            self._secrets(name, record)
        except NoKey:
            secrets = " and ".join(record.secrets)
            return f"this server does not have the key that encrypts {secrets}: set them again, {OLD_KEY}"
        return None

    def _secrets(self, name: str, record: ChannelRecord | None) -> Secrets:
        """Raises NoKey."""
        return _decode(self._open(name, record.sealed)) if record is not None and record.sealed else {}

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
        change: ChannelChange | None = None

        def make(old: ChannelRecord | None) -> ChannelRecord:
            nonlocal change
            change = self._change(name, data, old, by, check)
            return change.new

        if dry_run:
            held = self._mirror.channels.get(name)
            make(None if held is None else held.value)
        else:
            await self._update(
                self._keys.channel,
                name,
                make,
                lambda old, new: self._edit(
                    by,
                    ObjectKind.CHANNEL,
                    name,
                    old and old.channel,
                    new.channel,
                    change.secrets if old and change else (),
                ),
            )
        assert change is not None, "make was called"
        return change

    def _change(
        self,
        name: str,
        data: Mapping[str, Any],
        old: ChannelRecord | None,
        by: str,
        check: Callable[[Channel], None],
    ) -> ChannelChange:
        try:
            stored = self._secrets(name, old)
        except NoKey:
            stored = None
        kept = () if old is None else omitted(data, old.secrets, old.channel.notifier)
        if stored is None and kept:
            raise SpecError([(field, NOT_OPENED) for field in kept])
        stored = stored or {}
        channel = _checked(with_secrets(data, {field: stored[field] for field in kept}))
        check(channel)
        public, secrets = split_secrets(channel)
        if old is not None and server_of(public) != (where := server_of(old.channel)):
            bound = [field for field in kept if is_bound(field)]
            if bound:
                fix = "enter it again, or leave it empty"
                raise SpecError([(field, f"was given for {where}: {fix}") for field in bound])
        if old is not None and (public, secrets) == (old.channel, stored):
            return ChannelChange(old, old, ())
        sealed = ""
        if secrets:
            try:
                sealed = self._seal(name, msgspec.json.encode(secrets))
            except NoKey:
                raise SpecError([(field, NOT_SEALED) for field in secrets]) from None
        record = ChannelRecord(public, sealed, self._now(), by, tuple(secrets))
        return ChannelChange(old, record, tuple(f for f in {**stored, **secrets} if stored.get(f) != secrets.get(f)))

    async def delete(self, name: str, *, by: str) -> ChannelRecord | None:
        """Delete a channel and return it as it was; None if there is none. Raises HasDependents if jobs name it."""

        def check(_: ChannelRecord | None) -> None:
            users = sorted(job for job, held in self._mirror.jobs.items() if name in (held.value.notify.to or ()))
            if users:
                more = f" and {len(users) - 10} more" if len(users) > 10 else ""
                raise HasDependents("notify.to", f"jobs name channel {name!r}: {', '.join(users[:10])}{more}")

        old, _ = await self._update(
            self._keys.channel, name, check, lambda old, _: self._edit(by, ObjectKind.CHANNEL, name, old, None)
        )
        return old

    async def seal_again(self) -> None:
        """Encrypt all secrets with the primary key, so that older keys can be removed."""
        await self._seal_all_again(self._keys.channel, self._mirror.channels)


def _checked(data: Mapping[str, Any]) -> Channel:
    """Raises SpecError."""
    channel = validated(Channel, data)
    if channel.notifier and (problems := notifier_problems(channel.notifier, channel.notifier_config)):
        raise SpecError([*problems])
    try:
        blackout_spans(channel.quiet, "")
    except ScheduleError as error:
        raise SpecError([(f"quiet{error.field.removeprefix('blackouts')}", str(error))]) from None
    return channel
