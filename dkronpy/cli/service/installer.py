"""Carries out `dkron service install` and `uninstall`: checks what could go wrong, takes the steps, and waits."""

import os
import shutil
import tempfile
import time
from argparse import Namespace
from collections.abc import Generator, Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Final

from dkronpy import __version__
from dkronpy.cli.cluster.joining import service_line
from dkronpy.cli.service import plan
from dkronpy.cli.service.configuration import ServiceConfiguration
from dkronpy.cli.service.machine import inspect_machine, is_in_use, read_unit, run_program
from dkronpy.cli.service.release import ServiceRelease
from dkronpy.client import Client, ClientError
from dkronpy.cluster.config import Backend, Settings, SettingsError
from dkronpy.cluster.node.local_status import read_local_nodes
from dkronpy.cluster.replication.data_directory import ReplicationError
from dkronpy.cluster.replication.etcd.process import find_program
from dkronpy.cluster.rpc.join_token import JoinError, JoinToken
from dkronpy.console.agent_options import explain_invalid_settings
from dkronpy.console.context import (
    CLIENT_FILE_NAME,
    CommandContext,
    CommandError,
    ExitCode,
    UsageError,
    read_client_file,
)
from dkronpy.util.tls.port import BadCertificateError

_WAIT_SECONDS: Final = 120.0
_POLL_INTERVAL_SECONDS: Final = 0.25


@contextmanager
def explain_errors() -> Generator[None]:
    try:
        yield
    except SettingsError as error:
        raise explain_invalid_settings(error) from error
    except (OSError, JoinError, ReplicationError, BadCertificateError) as error:
        raise CommandError(str(error)) from error


class ServiceInstaller:
    def __init__(self, context: CommandContext, arguments: Namespace) -> None:
        self._context = context
        self._dry_run: bool = arguments.dry_run
        self._layout = plan.ServiceLayout.in_home(Path.home()) if arguments.user else plan.ServiceLayout()
        self._machine = inspect_machine(self._layout)
        self._release = ServiceRelease(self._layout)
        self._began = time.time()
        os.umask(0o022)  # the service's user must be able to read the program

    def install(self, options: Sequence[str], token_option: str | None, drop_ins: Sequence[str] | None) -> None:
        if self._layout.user and drop_ins:
            raise UsageError("--drop-in needs root: leave out --user")
        machine = self._machine
        environment = dict(os.environ)
        token_variable = environment.pop("DKRON_JOIN_TOKEN", None) or None
        text = token_variable if token_option is None else token_option
        token = None if text is None else JoinToken.parse(text)
        configuration = ServiceConfiguration(machine, options, environment)
        if token is not None:
            configuration.redeem(token, dry_run=self._dry_run)
        settings = configuration.complete()
        notes = [*configuration.notes, *self._release.notes, *(_check_etcd(settings) if configuration.is_new else ())]
        unit = plan.SERVER_UNIT if settings.server else plan.AGENT_UNIT
        shipped = {file.name: file.read_text() for file in Path(__file__).with_name("units").iterdir()}
        units, unwanted, edited = plan.plan_units(
            machine, unit, drop_ins, shipped, configuration.path, settings.job_user
        )
        notes += [
            f"{path} has other lines than this release's, and stays. To replace it, delete it." for path in edited
        ]
        if self._layout.command in machine.files and machine.links.get(self._layout.command) != self._layout.launcher:
            notes.append(f"{self._layout.command} exists, and stays. The service runs {self._layout.launcher}.")
        steps = plan.plan_install(machine, unit, self._release.folder, [*configuration.files, *units], unwanted)
        self._say(*notes)
        self._carry_out(steps)
        if self._dry_run:
            return
        # Servers that found a cluster together are installed one after the other, so the first ones can't wait.
        if configuration.is_new and token is None and settings.server and settings.bootstrap_expect > 2:
            self._say(f"It serves once {settings.bootstrap_expect} servers have met. To check: dkron status --wait")
            return
        self._wait_until_healthy(unit, settings.node_name)
        self._say(
            f"{settings.node_name} is a healthy {'server' if settings.server else 'agent'} of dkron {__version__}."
        )
        if settings.server and not (settings.retry_join or settings.join):
            self._print_next_steps(settings)

    def uninstall(self) -> None:
        layout = self._layout
        steps = plan.plan_uninstall(self._machine)
        self._carry_out(steps)
        if steps:
            self._say(f"The settings stay in {layout.settings}, and the data in {layout.data}.")
        if self._machine.unit and plan.LeaveCluster() not in steps:
            self._say("If this node is gone for good, run dkron cluster remove NODE on a server.")

    def _say(self, *lines: str) -> None:
        for line in lines:
            self._context.output.print_line(line)
        self._context.output.flush()

    # ---- The steps.

    def _carry_out(self, steps: Sequence[plan.ServiceStep]) -> None:
        if not steps:
            self._say("Nothing to change.")
            return
        if self._machine.unit == plan.SERVER_UNIT and self._machine.active:
            self._check_quorum()
        for step in steps:
            self._say(f"  {plan.describe_step(step)}")
            if not self._dry_run:
                self._take(step)
        if self._dry_run:
            self._say("This was a dry run, so nothing was changed.")

    def _take(self, step: plan.ServiceStep) -> None:
        match step:
            case plan.WriteFile():
                self._write(step)
            case plan.CopyRelease():
                self._release.copy()
            case plan.LeaveCluster():
                self._leave()
            case plan.RemoveProgram() if is_in_use(self._layout.program):
                self._say(f"Runs still use {self._layout.program}. Delete it when they have ended.")
            case plan.RemoveProgram():
                shutil.rmtree(self._layout.program)
            case ("systemctl", *_, "restart", str(unit)):
                try:
                    run_program(*step)
                except CommandError as error:
                    raise CommandError(
                        f"{unit} doesn't start", notes=self._read_journal(unit) or error.notes
                    ) from error
            case ("loginctl", *_):
                try:
                    run_program(*step)
                except CommandError as error:
                    fix = f"ask root to run loginctl enable-linger {os.getuid()}"
                    raise CommandError(f"the node would end when you log out: {fix}", notes=error.notes) from error
            case _:
                run_program(*step)

    def _write(self, file: plan.WriteFile) -> None:
        """Replace the file at once. Nobody else can read it before it has its owner."""
        path = file.path.resolve()
        path.parent.mkdir(parents=True, exist_ok=True)
        with tempfile.TemporaryDirectory(dir=path.parent) as folder:
            draft = Path(folder, path.name)
            with draft.open("wb") as stream:
                stream.write(file.text.encode(errors="surrogateescape"))
                stream.flush()
                os.fsync(stream)
            draft.chmod(0o600 if self._layout.user else file.mode)
            if not self._layout.user:
                shutil.chown(draft, *file.owner)
            draft.replace(path)

    def _wait_until_healthy(self, unit: str, name: str) -> None:
        problems = ["it doesn't answer"]
        for _ in _poll():
            if read_unit(self._layout, unit)["ActiveState"] != "active":
                raise CommandError(f"{unit} has ended", notes=self._read_journal(unit))
            if node := next((node for node in read_local_nodes() if node.node == name), None):
                if node.is_healthy:
                    return
                problems = node.closed or node.issues
                if node.closed:
                    break
        raise CommandError(f"{unit} runs, but is not healthy", ExitCode.UNREACHABLE, problems)

    def _read_journal(self, unit: str) -> list[str]:
        selection = f"--user-unit={unit}" if self._layout.user else f"--unit={unit}"
        return run_program("journalctl", selection, f"--since=@{self._began:.3f}", "-qocat").splitlines()[-12:]

    # ---- The cluster.

    def _connect(self) -> Client:
        """Return a client of this machine's server, wherever DKRON_API_URL points."""
        self._context.local_server = read_client_file(self._layout.settings)
        return self._context.create_client(self._context.local_server.url)

    def _check_quorum(self) -> None:
        """Raise CommandError if the store has a majority that it would lose without this server."""
        client = self._connect()
        try:
            store = client.store()
            name = client.index()["agent"]["name"]
        except ClientError as error:  # the change may be what repairs this server
            self._context.warn(f"can't check whether the other servers have a quorum without this one: {error}")
            return
        absent = [member["node"] for member in store["members"] if member["state"] == "unavailable"]
        if store["tolerates"] == 0 and absent and name not in absent:
            fix = "Start them, or remove them with dkron cluster remove. To go ahead anyway, stop this server first."
            raise CommandError(f"the store needs this server while others are down: {', '.join(absent)}", notes=[fix])

    def _leave(self) -> None:
        try:
            self._connect().leave()
        except ClientError as error:
            fix = "Stop it with systemctl, repeat this command, and run dkron cluster remove on another server."
            raise CommandError(f"this server can't leave its cluster: {error}", notes=[fix]) from error
        # A TERM from systemd would now end it before it has given up its vote.
        for _ in _poll():
            if read_unit(self._layout, plan.SERVER_UNIT)["MainPID"] == "0":
                return

    def _print_next_steps(self, settings: Settings) -> None:
        client = self._connect()
        token = f" Its token is in {self._layout.settings / CLIENT_FILE_NAME}." if settings.tokens else ""
        self._say(f"The dashboard is at {client.url}/ui.{token}")
        if settings.advertise_addr.is_loopback:
            return
        if self._machine.active:  # A change or an upgrade must not issue tokens.
            self._say("To add a machine: dkron cluster join-command")
            return
        try:
            self._say("To add a machine within the next hour, run its line there. It needs the same wheel.")
            self._say("A server:", f"  {service_line(client, agent=False)}")
            self._say("An agent:", f"  {service_line(client, agent=True)}")
        except ClientError as error:
            self._context.warn(f"to add machines, run dkron cluster join-command; just now, it failed: {error}")


def _poll() -> Iterator[None]:
    deadline = time.monotonic() + _WAIT_SECONDS
    while time.monotonic() < deadline:
        yield
        time.sleep(_POLL_INTERVAL_SECONDS)


def _check_etcd(settings: Settings) -> Iterator[str]:
    """Yield advice on etcd. Raises ReplicationError if this server can't do without it."""
    if not settings.server or settings.backend is not Backend.EMBEDDED:
        return
    try:
        find_program(settings.etcd)
    except ReplicationError as error:
        if settings.retry_join or settings.join or settings.bootstrap_expect > 1:
            raise
        yield f"Before you add a second server: {error}"
    if Path("/etc/systemd/system/multi-user.target.wants/etcd.service").exists():
        yield "dkron doesn't use etcd.service. Unless something else does: systemctl disable --now etcd"
