"""Adds metrics to an agent. Servers have them, and so do the workers that report to statsd."""

import asyncio
from contextlib import AsyncExitStack
from typing import Final

from dkronpy.agent.agent import Agent, BackgroundTask
from dkronpy.cluster.metrics import statsd
from dkronpy.cluster.metrics.gauges import CertificateGauge, DiskGauges
from dkronpy.cluster.metrics.node import Metrics
from dkronpy.util.periodic import aligned_delay

LAG_PROBE_SECONDS: Final = 0.25
"""The measured lag of the event loop is at most this much shorter than its longest stall."""


class AgentWithMetrics(Agent):
    """Put this before the class that connects the agent."""

    def __post_init__(self) -> None:
        super().__post_init__()
        settings = self.settings
        servers = ((settings.statsd_addr, None), (settings.dog_statsd_addr, settings.dog_statsd_tags))
        sinks = [statsd.Statsd(addr.host, addr.port, settings.node_name, tags) for addr, tags in servers if addr]
        self._metrics = metrics = Metrics(
            settings.metrics_quantiles,
            dsari_names=settings.metrics_dsari_names,
            max_jobs=settings.metrics_max_jobs,
            sinks=sinks,
        )
        metrics.issues.set_function(lambda: len(self._health.issues))
        metrics.running.set_function(lambda: len(self._node.in_flight()))
        metrics.registry.register(DiskGauges(settings.data_dir))
        for port, certificate in self._certificates.by_port.items():
            metrics.registry.register(CertificateGauge(port, certificate.seconds_left))

    async def start(self, stack: AsyncExitStack) -> None:
        for sink in self._metrics.sinks:
            stack.callback(sink.close)
        await super().start(stack)

    def _list_background_tasks(self) -> list[BackgroundTask]:
        return [*super()._list_background_tasks(), self._measure_loop_lag, self._report_to_statsd]

    async def _report_to_statsd(self) -> None:
        await statsd.report_periodically(self._metrics.sinks, self._metrics.registry)

    async def _measure_loop_lag(self) -> None:
        clock = asyncio.get_running_loop().time
        while True:
            max_lag = 0.0
            for _ in range(round(1 / LAG_PROBE_SECONDS)):
                delay = aligned_delay(LAG_PROBE_SECONDS)
                due = clock() + delay
                await asyncio.sleep(delay)
                max_lag = max(max_lag, clock() - due)
            self._metrics.loop_lag.set(max_lag)
