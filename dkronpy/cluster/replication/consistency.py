"""Notices when this member's etcd is behind the others, has other records than they have, or can't vote with them.

Raft trusts that no member forgets what it has confirmed. After disks have gone back in time, members can agree on the
length of their log but not on its content, and etcd does not notice."""

from __future__ import annotations

import asyncio
import logging
import time
from typing import Final

from dkronpy.cluster.replication import advice, rules
from dkronpy.cluster.replication.etcd.process import LOADED_PER_SECOND
from dkronpy.cluster.replication.situation import TICK, Situation
from dkronpy.cluster.replication.survey import LOOKING, Compare, Fingerprint
from dkronpy.storage.catalog.keys import Keys
from dkronpy.storage.store.contract import Unavailable
from dkronpy.util.net.sockets import why_unreachable

log = logging.getLogger(__name__)

STUCK_SECONDS: Final = 15.0
"""How long a member with a small store may make no progress."""
DEADLOCK_SECONDS: Final = 20.0
"""How long members with a small store may take to elect a leader."""
_LONGEST_STEP: Final = 3 * TICK
"""The most seconds that count between two checks. A machine that was frozen could not make progress meanwhile."""


async def fingerprint(here: Situation, revision: int) -> str:
    """Return what identifies this member's records at a revision. Raises Unavailable.

    Two records are enough: the epoch has the time of its claim, and the lease is written every second, so its revision
    shifts with every commit that only some members have."""
    keys = Keys(here.settings.keyspace)
    return await here.etcd.client.fingerprint([keys.epoch(), keys.lease()], revision)


async def compare(here: Situation) -> None:
    """Update `differs` and `caught_up`. Raises Unavailable."""
    differing = await _differing(here)
    if differing:  # a slow member may have compacted the revision before it was asked
        differing &= await _differing(here)
    here.differs = tuple(sorted(differing))


async def keep_comparing(here: Situation) -> None:
    """Compare regularly, until cancelled."""
    while True:
        await asyncio.sleep(rules.COMPARISON_SECONDS)
        try:
            if here.quorum:
                await compare(here)
        except Unavailable as error:  # the growing lag reports it
            log.debug("can't compare etcd with the other members: %s", error)


async def _differing(here: Situation) -> set[str]:
    begun = time.monotonic()
    revision = await here.etcd.client.agreed_revision()
    here.caught_up = begun
    own = await fingerprint(here, revision)
    names = [fellow.name for fellow in here.fellows if fellow.quorum]
    replies = await asyncio.gather(*(here.survey.ask(name, Compare(revision), LOOKING) for name in names))
    digests = {name: reply.digest for name, reply in zip(names, replies, strict=True) if isinstance(reply, Fingerprint)}
    return {name for name, digest in digests.items() if digest != own}


class _Stopwatch:
    """Counts the seconds for which a condition has held at every check."""

    def __init__(self) -> None:
        self._seconds = 0.0
        self._checked = time.monotonic()

    def count(self, *, holds: bool) -> float:
        now = time.monotonic()
        self._seconds = self._seconds + min(now - self._checked, _LONGEST_STEP) if holds else 0.0
        self._checked = now
        return self._seconds

    def reset(self) -> None:
        self._seconds = 0.0


class Standstill:
    """Notices an etcd that will never follow the others again.

    If the majority's disks have gone back in time, this member has committed entries that they lack. It rejects theirs
    for good, and etcd reports nothing: it does not even answer, so its records can't be compared."""

    def __init__(self, situation: Situation) -> None:
        self._here = situation
        self._revision: int | None = None
        self._stopwatch = _Stopwatch()

    async def why_stuck(self) -> str | None:
        """Return why this member has to copy the records of the others, or None. Call it after each survey.
        Raises OSError."""
        here = self._here
        revision = None if here.state is None else here.state.revision
        behind = here.etcd.process.running and rules.is_left_behind(here.me, here.survey.others, here.membership)
        seconds = self._stopwatch.count(holds=behind and revision == self._revision)
        self._revision = revision
        working = {fellow.url: fellow.etcd.size for fellow in here.fellows if fellow.etcd is not None and fellow.quorum}
        if seconds < STUCK_SECONDS + max(working.values(), default=0) / LOADED_PER_SECOND:
            return None
        if here.etcd.process.lacks_room() or any(await asyncio.gather(*map(why_unreachable, working))):
            self._stopwatch.reset()  # a new copy would not help
            return None
        return "its etcd reaches the others but does not follow them, probably because a disk has gone back in time"


class Deadlock:
    """Notices members that are a majority and reach each other, but will never elect a leader.

    etcd only talks to the members that its own log names, at the addresses that are recorded there, and only a leader
    can correct these. After moves, or with a disk from before a change of members, too few may be connected."""

    def __init__(self, situation: Situation) -> None:
        self._here = situation
        self._electors: set[tuple[str, int]] = set()
        self._stopwatch = _Stopwatch()

    async def check(self) -> None:
        """Update `deadlocked`. Call it after each survey. Raises OSError."""
        here = self._here
        leaderless = here.etcd.process.running and not any(member.quorum for member in here.members)
        electors = advice.electors(here.view()) if leaderless else []
        processes = {(elector.name, elector.started) for elector in electors}
        seconds = self._stopwatch.count(holds=bool(processes) and processes == self._electors)
        self._electors = processes
        if not electors or seconds < DEADLOCK_SECONDS + self._seconds_to_load():
            here.deadlocked = False
        elif not here.deadlocked:
            if any(await asyncio.gather(*(why_unreachable(elector.url) for elector in electors))):
                self._stopwatch.reset()  # a closed port explains it
            else:
                here.deadlocked = True

    def _seconds_to_load(self) -> float:
        file = self._here.directory.etcd_file
        return file.stat().st_size / LOADED_PER_SECOND if file.exists() else 0.0
