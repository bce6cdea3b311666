"""`python -m tests.support.faults.small_quota agent ...` runs a server whose etcd has less room than the settings
allow."""

import sys

from dkronpy.cli.main import main
from dkronpy.cluster.config import Settings
from dkronpy.cluster.replication import maintenance, rules
from dkronpy.cluster.replication.context import ReplicationContext
from dkronpy.cluster.replication.history import log, writer

if __name__ == "__main__":
    build = ReplicationContext.__init__

    def cramped(self: ReplicationContext, settings: Settings, *others: object) -> None:
        build(self, settings.with_values(etcd_quota=16 << 20), *others)

    ReplicationContext.__init__ = cramped
    log.MAX_LOG_BYTES = 4 << 20  # as with the least quota that is allowed, the history's log alone can't fill it
    writer.MAX_OUTPUT_BYTES_IN_STORE = sys.maxsize  # so that output can fill etcd
    # Nothing is freed before etcd is full, so all members fill up together, however slowly the test writes.
    maintenance.REVISION_RETENTION_SECONDS = float("inf")
    rules.is_short_of_space = lambda etcd, quota: etcd.full
    fragmented = rules.is_fragmented
    rules.is_fragmented = lambda etcd, quota: etcd.full and fragmented(etcd, quota)
    sys.exit(main())
