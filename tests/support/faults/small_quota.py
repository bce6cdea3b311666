"""`python -m tests.support.faults.small_quota agent ...` runs a server whose etcd has less room than the settings
allow."""

from __future__ import annotations

import sys

from dkronpy.cli.main import main
from dkronpy.cluster.config import Settings
from dkronpy.cluster.replication import rules, upkeep
from dkronpy.cluster.replication.history import log
from dkronpy.cluster.replication.situation import Situation

if __name__ == "__main__":
    build = Situation.__init__

    def cramped(self: Situation, settings: Settings, *others: object) -> None:
        build(self, settings.model_copy(update={"etcd_quota": 16 << 20}), *others)

    Situation.__init__ = cramped
    log.LONGEST = 4 << 20  # as with the least quota that is allowed, the history's log alone can't fill it
    # Nothing is freed before etcd is full, so all members fill up together, however slowly the test writes.
    upkeep.KEPT = float("inf")
    rules.crowded = lambda etcd, quota: etcd.full
    fragmented = rules.fragmented
    rules.fragmented = lambda etcd, quota: etcd.full and fragmented(etcd, quota)
    sys.exit(main())
