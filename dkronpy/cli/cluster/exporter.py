"""`dkron exporter`: serve the metrics of jobs from a history to Prometheus."""

from __future__ import annotations

import signal
from contextlib import AsyncExitStack
from typing import TYPE_CHECKING, Final

from dkronpy.cli.base.agent_options import add_agent_command, load_config
from dkronpy.cli.base.context import CommandError, Exit
from dkronpy.cli.base.parser import count, make_parser

if TYPE_CHECKING:
    from argparse import Namespace

    from dkronpy.cli.base.context import Context
    from dkronpy.cli.base.parser import Parser, Subcommands
    from dkronpy.cluster.config import Settings

_ABOUT: Final = "serve the metrics of jobs from a history to Prometheus"
_MORE: Final = """\
Use this to scrape the history instead of the servers.

Also takes --metrics-dsari-names and the options of `dkron agent` that locate
the history (--history, --data-dir, --backend, …). Environment variables and the
configuration file apply too."""
_EXAMPLES: Final = (
    "dkron exporter --data-dir /var/lib/dkron",
    "dkron exporter --history sqlite:/var/lib/dkron/history.db --dump",
)
PORT: Final = 50575
CACHE_TIME: Final = 120


def add_commands(commands: Subcommands) -> None:
    add_agent_command(commands, "exporter", run_exporter, _ABOUT, _described)


def _described() -> Parser:
    from dkronpy.cluster.config import Group, add_agent_arguments

    parser = _parser()
    add_agent_arguments(parser, [Group.STORAGE])
    return parser


def _parser() -> Parser:
    parser = make_parser("dkron exporter", _ABOUT, _MORE, _EXAMPLES)
    parser.add_argument("--listen-address", metavar="HOST", default="127.0.0.1", help="default: 127.0.0.1")
    parser.add_argument("--listen-port", metavar="PORT", type=count, default=PORT, help=f"default: {PORT}")
    parser.add_argument("--metrics-path", metavar="PATH", default="/metrics", help="default: /metrics")
    parser.add_argument(
        "--job-cache-time",
        metavar="SECONDS",
        type=count,
        default=CACHE_TIME,
        help=f"how long to cache the metrics (default: {CACHE_TIME})",
    )
    parser.add_argument("--quantiles", metavar="NUMBERS", help="same as --metrics-quantiles")
    parser.add_argument(
        "--no-running",
        action="store_true",
        help="changes nothing: a history has no runs in flight. For scripts that pass it to dsari's exporter",
    )
    parser.add_argument("--dump", action="store_true", help="print the metrics once and exit")
    return parser


def run_exporter(context: Context, arguments: Namespace) -> Exit:
    """Serve until TERM or INT; HUP drops what is cached. Or with --dump print the metrics once."""
    import asyncio

    from dkronpy.util import logs

    own, options = _parser().parse_known_args(arguments.words)
    if own.quantiles is not None:
        options.append(f"--metrics-quantiles={own.quantiles}")
    if not own.metrics_path.startswith("/"):
        raise CommandError(f"--metrics-path {own.metrics_path}: must start with /", Exit.USAGE)
    settings = load_config(options).settings
    logs.configure(settings.log_level, settings.log_format, settings.node_name)
    text = asyncio.run(_exported(settings, own))
    if text is not None:
        context.output.write(text.decode())
    return Exit.OK


async def _exported(settings: Settings, own: Namespace) -> bytes | None:
    """Serve the metrics until a signal. With --dump, return them instead."""
    import asyncio
    import logging

    from aiohttp import web

    from dkronpy import __version__
    from dkronpy.agent.stores import open_history
    from dkronpy.cluster.config.addresses import Address
    from dkronpy.cluster.metrics.exporter import Exporter
    from dkronpy.cluster.metrics.job_metrics import JobText
    from dkronpy.core.model.faults import StartError
    from dkronpy.storage.history.contract import HistoryError

    async with AsyncExitStack() as stack:
        try:
            history = await stack.enter_async_context(open_history(settings))
            text = JobText(settings.metrics_quantiles, dsari=settings.metrics_dsari_names)
            exporter = Exporter(history, text, cache_time=own.job_cache_time)
            if own.dump:
                return await exporter.exposition()
        except (StartError, HistoryError) as error:
            raise CommandError(str(error)) from error
        runner = web.AppRunner(exporter.app(own.metrics_path), access_log=None)
        address = Address(own.listen_address, own.listen_port)
        await runner.setup()
        stack.push_async_callback(runner.cleanup)
        try:
            await web.TCPSite(runner, own.listen_address, own.listen_port).start()
        except OSError as error:
            raise CommandError(f"can't listen on {address}: {error}") from error
        logging.getLogger(__name__).info("dkron exporter %s serves http://%s%s", __version__, address, own.metrics_path)
        stop = asyncio.Event()
        for number in (signal.SIGTERM, signal.SIGINT):
            asyncio.get_running_loop().add_signal_handler(number, stop.set)
        asyncio.get_running_loop().add_signal_handler(signal.SIGHUP, exporter.forget)
        await stop.wait()
    return None
