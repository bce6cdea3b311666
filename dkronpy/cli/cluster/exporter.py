"""Implements `dkron exporter`, which serves job metrics to Prometheus straight from the history database."""

import signal
from argparse import Namespace
from contextlib import AsyncExitStack
from typing import TYPE_CHECKING, Final

from dkronpy.console.agent_options import add_agent_command, load_config
from dkronpy.console.context import CommandContext, CommandError, UsageError
from dkronpy.console.parser import CommandParser, add_count, add_flag, parse_count

if TYPE_CHECKING:
    from dkronpy.cluster.config import Settings

_HELP_SUMMARY: Final = "serve the metrics of jobs from a history to Prometheus"
_HELP_DETAILS: Final = """\
Use this to scrape the history instead of the servers. It has no metrics of
running jobs, and lags by up to 30s, or an hour or more with `--history store`.

Also takes --metrics-dsari-names and the options of `dkron agent` that locate
the history (--history, --data-dir, --backend, …). Environment variables and the
configuration file apply too."""
DEFAULT_PORT: Final = 50575
DEFAULT_CACHE_SECONDS: Final = 120


def add_commands(commands: CommandParser) -> None:
    add_agent_command(commands, "exporter", run_exporter, _HELP_SUMMARY, _describe_command)


def _describe_command(parser: CommandParser) -> None:
    from dkronpy.cluster.config import SettingGroup, add_agent_arguments

    parser.details = _HELP_DETAILS
    parser.examples = [
        "dkron exporter --data-dir /var/lib/dkron",
        "dkron exporter --history sqlite:/var/lib/dkron/history.db --dump",
    ]
    _add_own_options(parser)
    add_agent_arguments(parser, [SettingGroup.STORAGE])


def _add_own_options(parser: CommandParser) -> None:
    parser.add_argument("--listen-address", metavar="HOST", default="127.0.0.1", help="default: 127.0.0.1")
    parser.add_argument(
        "--listen-port", metavar="PORT", type=parse_count, default=DEFAULT_PORT, help=f"default: {DEFAULT_PORT}"
    )
    parser.add_argument("--metrics-path", metavar="PATH", default="/metrics", help="default: /metrics")
    add_count(parser, "--job-cache-time", "SECONDS", "how long to cache the metrics", default=DEFAULT_CACHE_SECONDS)
    parser.add_argument("--quantiles", metavar="NUMBERS", help="same as --metrics-quantiles")
    add_flag(
        parser,
        "--no-running",
        "ignored; accepted for compatibility with dsari's exporter",
    )
    add_flag(parser, "--dump", "print the metrics once and exit")


def run_exporter(context: CommandContext, arguments: Namespace) -> None:
    """Serve metrics until SIGTERM or SIGINT, or print them once with --dump. SIGHUP clears the cache."""
    import asyncio

    from dkronpy.util import logs

    parser = CommandParser("dkron exporter", _HELP_SUMMARY)
    _add_own_options(parser)
    flags, agent_options = parser.parse_known_args(arguments.words)
    if flags.quantiles is not None:
        agent_options.append(f"--metrics-quantiles={flags.quantiles}")
    if not flags.metrics_path.startswith("/"):
        raise UsageError(f"--metrics-path {flags.metrics_path}: must start with /")
    settings = load_config(agent_options).settings
    logs.configure(settings.log_level, settings.log_format, settings.node_name)
    text = asyncio.run(_export(settings, flags))
    if text is not None:
        context.output.write(text.decode())


async def _export(settings: Settings, flags: Namespace) -> bytes | None:
    """Serve the metrics until a signal. With --dump, return them instead."""
    import asyncio
    import logging

    from aiohttp import web

    from dkronpy import __version__
    from dkronpy.agent.stores import open_history
    from dkronpy.cluster.config.addresses import HostPort
    from dkronpy.cluster.metrics.exporter import Exporter
    from dkronpy.cluster.metrics.job_metrics import JobMetricsRenderer
    from dkronpy.core.model.faults import StartError
    from dkronpy.storage.history.contract import HistoryError

    async with AsyncExitStack() as stack:
        try:
            history = await stack.enter_async_context(open_history(settings))
            renderer = JobMetricsRenderer(settings.metrics_quantiles, dsari=settings.metrics_dsari_names)
            exporter = Exporter(history, renderer, cache_time=flags.job_cache_time)
            if flags.dump:
                return await exporter.exposition()
        except (StartError, HistoryError) as error:
            raise CommandError(str(error)) from error
        runner = web.AppRunner(exporter.app(flags.metrics_path), access_log=None)
        address = HostPort(flags.listen_address, flags.listen_port)
        await runner.setup()
        stack.push_async_callback(runner.cleanup)
        try:
            await web.TCPSite(runner, flags.listen_address, flags.listen_port).start()
        except OSError as error:
            raise CommandError(f"can't listen on {address}: {error}") from error
        log = logging.getLogger(__name__)
        log.info("dkron exporter %s serves http://%s%s", __version__, address, flags.metrics_path)
        stop = asyncio.Event()
        for number in (signal.SIGTERM, signal.SIGINT):
            asyncio.get_running_loop().add_signal_handler(number, stop.set)
        asyncio.get_running_loop().add_signal_handler(signal.SIGHUP, exporter.invalidate_cache)
        await stop.wait()
    return None
