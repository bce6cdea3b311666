"""Registers the per-execution reports and the output processors with the server."""

from __future__ import annotations

from collections.abc import Sequence

from dkronpy.core.options.processors import is_known
from dkronpy.features.alerts.feature import AlertsFeature
from dkronpy.features.feature import Feature, Host
from dkronpy.features.reports.receivers import told_at_end
from dkronpy.features.reports.reporter import Reporter


class ReportsFeature(Feature):
    def __init__(self, host: Host) -> None:
        super().__init__(host)
        host.feature(AlertsFeature).report_receivers = told_at_end
        self.term_tasks = [Reporter.of]

    def missing(self) -> Sequence[str]:
        return [
            f"jobs have the processor {name}, which this server lacks: install its package on every server"
            for name in sorted(self._host.mirror.processors)
            if not is_known(name)
        ]
