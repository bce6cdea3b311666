"""Small records about the whole cluster: controls, alarms, executors and job directories."""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

import msgspec

from dkronpy.catalog.writing import Writer
from dkronpy.model.activity import Action, ObjectKind
from dkronpy.model.notification import Alarm
from dkronpy.model.options import Description
from dkronpy.model.records import ClusterSettings, Drain, Pause, SourceRecord

# ---- Controls for the whole cluster: the pause, the settings, and which nodes are drained.


class Controls(Writer):
    async def pause(self, *, reason: str, by: str) -> Pause:
        """Stop all scheduling until `unpause`. If scheduling is paused already, keep that pause."""
        _, pause = await self._update(
            self._keys.pause,
            None,
            lambda old: old if old and old.holds else Pause(self._now(), 0, reason, by),
            lambda _, __: self._act(by, Action.PAUSED, ObjectKind.SCHEDULING, detail=reason),
        )
        return pause

    async def unpause(self, *, by: str) -> Pause:
        """End the pause, if there is one."""
        _, pause = await self._update(
            self._keys.pause,
            None,
            lambda old: msgspec.structs.replace(old, until=self._now()) if old and old.holds else old,
            lambda _, __: self._act(by, Action.RESUMED, ObjectKind.SCHEDULING),
        )
        return pause or Pause(0, 0)

    async def put_settings(self, env: dict[str, str], *, by: str) -> ClusterSettings:
        """Replace the settings of the whole cluster."""
        _, settings = await self._update(
            self._keys.settings,
            None,
            lambda old: old if old and old.env == env else ClusterSettings(env, self._now(), by),
            lambda old, _: self._act(by, Action.CHANGED, ObjectKind.SETTINGS, detail=_changed(old, env)),
        )
        return settings

    async def drain(self, node: str, *, by: str) -> Drain:
        """Keep tags from picking a node. If it is drained already, keep that record."""
        _, drain = await self._update(
            self._keys.drain,
            node,
            lambda old: old or Drain(self._now(), by),
            lambda _, __: self._act(by, Action.DRAINED, ObjectKind.NODE, node),
        )
        return drain

    async def undrain(self, node: str, *, by: str) -> bool:
        """Let tags pick a node again. Return whether it was drained."""
        drain, _ = await self._update(
            self._keys.drain, node, lambda _: None, lambda _, __: self._act(by, Action.UNDRAINED, ObjectKind.NODE, node)
        )
        return drain is not None


def _changed(old: ClusterSettings | None, env: dict[str, str]) -> str:
    """Return the names of the variables that differ. Their values may be secrets."""
    before = {} if old is None else old.env
    return ", ".join(name for name in {**before, **env} if before.get(name) != env.get(name))


# ---- Alarms: faults of the cluster that a server has noticed. The leader turns them into notifications.


class Alarms(Writer):
    async def begin(self, name: str, alarm: Alarm) -> None:
        """Record an alarm. If another server has recorded the same one, keep that."""
        await self._update(self._keys.alarm, name, lambda old: alarm if old is None or old.ended else old)

    async def take_over(self, name: str, by: str) -> None:
        """Make another server responsible for ending the alarm, because the one that raised it is gone."""
        await self._change(name, lambda alarm: msgspec.structs.replace(alarm, by=by))

    async def end(self, name: str, text: str = "") -> None:
        """Record that the fault is over, with a new text if the old one no longer holds."""
        await self._change(
            name, lambda alarm: msgspec.structs.replace(alarm, text=text or alarm.text, ended=self._now())
        )

    async def _change(self, name: str, change: Callable[[Alarm], Alarm]) -> None:
        """Change an alarm that is open."""
        await self._update(self._keys.alarm, name, lambda old: old if old is None or old.ended else change(old))


# ---- Descriptions of the executors that packages on some nodes have, for the servers that lack these packages.


class Executors(Writer):
    async def put(self, name: str, description: Description | None) -> None:
        """Replace the description of an executor; None deletes it."""
        await self._update(self._keys.executor, name, lambda _: description)


# ---- Decides whose files count when several servers have the same directory of jobs.

AHEAD: Final = 3 << 61
"""Added to the times in the store (ns). A release that reads the same files differently raises it by `1 << 61`. So
the newest release decides as soon as one of its servers has the directory: older ones report that their files are
outdated, and neither change its jobs back nor remove those that only newer servers find."""


class Sources(Writer):
    """The files that changed last count. If two sets are equally old, the one with the larger digest counts, so that
    all servers decide alike."""

    def holds(self, directory: str, digest: str) -> bool:
        """Whether the files with this digest count, as far as this server knows."""
        held = self._mirror.sources.get(directory)
        return held is not None and held.value.digest == digest

    async def claim(self, directory: str, digest: str, newest: int, *, by: str, force: bool) -> bool:
        """Make these files count, unless another server has newer ones. With `force`, make them count in any case.
        Return whether they count."""

        def make(old: SourceRecord | None) -> SourceRecord:
            changed = newest + AHEAD
            if old is not None:
                if old.digest == digest:
                    return old
                if force or old.by == by:  # this server's earlier files are older, whatever their times say
                    changed = max(changed, old.newest + 1)
                elif (old.newest, old.digest) > (changed, digest):
                    return old
            return SourceRecord(digest, changed, self._now(), by)

        _, record = await self._update(self._keys.source, directory, make)
        return record.digest == digest
