"""Notices when this member's etcd is behind the others, or has other records than they have.

Raft trusts that no member forgets what it has confirmed. After disks have gone back in time, members can agree on the
length of their log but not on its content, and etcd does not notice."""

from __future__ import annotations

import asyncio
import logging
import time
from typing import Final

from dkronpy.catalog.keys import Keys
from dkronpy.replication.situation import Situation
from dkronpy.replication.survey import LOOKING, Compare, Fingerprint
from dkronpy.store.contract import Unavailable

log = logging.getLogger(__name__)

COMPARISON_SECONDS: Final = 3.0
"""The time between two comparisons."""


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
        await asyncio.sleep(COMPARISON_SECONDS)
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
