"""Lists the steps that take a machine from what it has to what it should have. It does no I/O."""

import re
import zlib
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final

from dkronpy.console.context import CLIENT_FILE_NAME

SERVER_UNIT: Final = "dkron-server.service"
AGENT_UNIT: Final = "dkron-agent.service"
DROP_INS: Final = ("job-users", "sudo", "like-cron")
JOB_USER: Final = "dkron-job"
"""By default, jobs run as this user, who can read neither the settings nor the data."""
JOB_USER_VARIABLE: Final = "DKRON_JOB_USER"
PROGRAMS: Final = {"dkron": "dkronpy.__main__", "check_dkron": "dkronpy.cli.check", "pip": "pip._internal.cli.main"}
"""The programs of a release, each with the module that has its `main`."""


@dataclass(frozen=True)
class ServiceLayout:
    """Where a service has its files. `user` is true for a service of a user's own systemd."""

    user: bool = False
    program: Path = Path("/opt/dkron")
    command: Path = Path("/usr/local/bin/dkron")
    settings: Path = Path("/etc/dkron")
    data: Path = Path("/var/lib/dkron")
    units: Path = Path("/etc/systemd/system")

    @staticmethod
    def in_home(home: Path) -> ServiceLayout:
        places = (".local/share/dkron", ".local/bin/dkron", ".dkron", ".local/state/dkron", ".config/systemd/user")
        return ServiceLayout(True, *(home / place for place in places))

    @property
    def launcher(self) -> Path:
        return self.program / "bin/dkron"

    def systemctl(self, *words: str) -> tuple[str, ...]:
        return ("systemctl", "--user", *words) if self.user else ("systemctl", *words)


@dataclass(frozen=True)
class MachineState:
    """What a machine has now."""

    layout: ServiceLayout
    files: Mapping[Path, str] = field(default_factory=dict[Path, str], repr=False)
    """The texts of the settings, units and drop-ins. Directories and other files that matter have an empty text."""
    links: Mapping[Path, Path] = field(default_factory=dict[Path, Path])
    has_account: bool = False
    """Whether the user `dkron` exists; for a user's own service, whether that user lingers."""
    unit: str = ""
    """The unit that is enabled or runs, if any."""
    enabled: bool = False
    active: bool = False
    outdated: bool = False
    """Whether the node's files have changed since it started, as they have after an interrupted installation."""
    unused_releases: Sequence[Path] = ()
    environment: Mapping[str, str] = field(default_factory=dict[str, str], repr=False)
    """The variables that the admin has given the unit, which may be settings."""
    has_job_account: bool = False


@dataclass(frozen=True)
class WriteFile:
    path: Path
    text: str = field(repr=False)
    mode: int = 0o644
    owner: tuple[str, str] = ("root", "root")
    """The user and the group, unless the service is a user's own."""
    summary: str = ""


@dataclass(frozen=True)
class CopyRelease:
    folder: Path


@dataclass(frozen=True)
class LeaveCluster:
    """Makes a server give up its vote, so that the others don't count it as failed."""


@dataclass(frozen=True)
class RemoveProgram:
    folder: Path


ServiceStep = WriteFile | CopyRelease | LeaveCluster | RemoveProgram | tuple[str | Path, ...]
"""A tuple is a command."""


def describe_step(step: ServiceStep) -> str:
    """Return a line without the content of any file, which may be secret."""
    match step:
        case WriteFile():
            return f"write {step.path}" + (f" ({step.summary})" if step.summary else "")
        case CopyRelease():
            return f"copy this program to {step.folder}"
        case LeaveCluster():
            return "leave the cluster"
        case RemoveProgram():
            return f"delete {step.folder}, unless it is in use"
        case _:
            return " ".join(map(str, step))


def plan_install(
    machine: MachineState, unit: str, release: Path, files: Sequence[WriteFile], unwanted: Sequence[Path]
) -> list[ServiceStep]:
    """Return the steps after which `unit` runs `release` with these files; none if it does already."""
    layout = machine.layout
    steps: list[ServiceStep] = []
    if not machine.has_account:
        useradd = ("useradd", "--system", "--user-group", "-d", layout.data, "-s", "/usr/sbin/nologin", "dkron")
        steps.append(("loginctl", "enable-linger") if layout.user else useradd)
    if not (machine.has_job_account or layout.user):
        home = ("--create-home", "-d", f"/var/lib/{JOB_USER}")
        steps.append(("useradd", "--system", "--user-group", *home, "-s", "/usr/sbin/nologin", JOB_USER))
    # The new release is copied and tried before anything of the old one changes.
    is_new_release = machine.links.get(layout.launcher) != release / "bin/dkron"
    if is_new_release:
        steps.append(CopyRelease(release))
    if machine.unit not in ("", unit):
        steps += _disable_unit(machine)
    # This also mends an existing directory: a node that can't enter it would start without its settings.
    if not machine.unit or layout.settings not in machine.files:
        steps.append(("install", "-d", *(["-m700"] if layout.user else ["-m750", "-gdkron"]), layout.settings))
    steps += [file for file in files if machine.files.get(file.path) != file.text]
    if unit == AGENT_UNIT:  # Any user could listen at a former server's port, and would get its token.
        unwanted = [*unwanted, layout.settings / CLIENT_FILE_NAME]
    steps += [("rm", path) for path in unwanted if path in machine.files]
    if is_new_release:
        steps.append(("ln", "-sft", layout.launcher.parent, *(release / "bin" / name for name in PROGRAMS)))
        steps += [("rm", "-r", folder) for folder in machine.unused_releases]
    if layout.command not in machine.files:
        steps.append(("ln", "-sf", layout.launcher, layout.command))
    needs_restart = bool(steps) or machine.outdated or not machine.active
    if machine.unit != unit or not machine.enabled:
        steps.append(layout.systemctl("enable", unit))
    if needs_restart:
        steps += [layout.systemctl("daemon-reload"), layout.systemctl("restart", unit)]
    return steps


def _disable_unit(machine: MachineState) -> Iterator[ServiceStep]:
    if machine.unit == SERVER_UNIT and machine.active:
        yield LeaveCluster()
    if machine.unit:
        yield machine.layout.systemctl("disable", "--now", machine.unit)


def plan_uninstall(machine: MachineState) -> list[ServiceStep]:
    """Return the steps that remove the service. The admin's own units and drop-ins stay, like settings and data."""
    layout = machine.layout
    units = [layout.units / unit for unit in (SERVER_UNIT, AGENT_UNIT)]
    paths = [path for path in units if _is_unedited(machine.files.get(path, ""))]
    drop_ins = [Path(f"{unit}.d/{name}.conf") for unit in units for name in ("00-install", *DROP_INS)]
    paths += [path for path in (*drop_ins, layout.settings / CLIENT_FILE_NAME) if path in machine.files]
    if machine.links.get(layout.command) == layout.launcher:
        paths.append(layout.command)
    steps = [*_disable_unit(machine)]
    if paths:
        steps += [*(("rm", path) for path in paths), layout.systemctl("daemon-reload")]
    if layout.launcher in machine.links:
        steps.append(RemoveProgram(layout.program))
    return steps


# ---- Units and drop-ins. A checksum in the last line tells whether the admin has edited one.


def plan_units(
    machine: MachineState,
    unit: str,
    drop_ins: Sequence[str] | None,
    shipped: Mapping[str, str],
    settings: Path,
    job_user: str = "",
) -> tuple[list[WriteFile], list[Path], list[Path]]:
    """Return the files that `unit` needs, those that it must not have, and those that stay as the admin has edited
    them. Without `drop_ins`, the node keeps those that it has. `shipped` has this release's files by name.
    `job_user` is the admin's own choice, if any."""
    layout = machine.layout
    folder = layout.units / f"{unit}.d"
    # A node that changes its role takes its drop-ins along.
    earlier = layout.units / f"{machine.unit or unit}.d"
    texts = {folder / path.name: text for path, text in machine.files.items() if path.parent == earlier}
    offered = [folder / f"{name}.conf" for name in DROP_INS]
    unwanted = [path for path in offered if (path not in texts if drop_ins is None else path.stem not in drop_ins)]
    own = f"[Service]\nEnvironment=DKRONPY_SERVICE={'user' if layout.user else 'system'}\n"
    job_user = job_user or (JOB_USER if folder / "like-cron.conf" in unwanted else "")
    if job_user not in ("", "dkron") and not layout.user:
        # Both are in one file, because with these capabilities, a job that ran as dkron could become root.
        lines = [f"Environment={JOB_USER_VARIABLE}={job_user}", *_directives(shipped["job-users.conf"])[1:]]
        own += "".join(f"{line}\n" for line in lines)
    wanted = {
        layout.units / unit: _for_user(shipped[unit], layout, settings) if layout.user else shipped[unit],
        folder / "00-install.conf": own,
        **{path: shipped[path.name] for path in offered if path not in unwanted},
    }
    edited: list[Path] = []
    for path, text in wanted.items():
        present = texts.get(path, machine.files.get(path, text))
        if _is_unedited(present) or _directives(present) == _directives(text):
            texts[path] = _add_checksum(text)
        else:
            edited.append(path)
    return [WriteFile(path, text) for path, text in texts.items() if path not in unwanted], unwanted, edited


def _for_user(unit: str, layout: ServiceLayout, settings: Path) -> str:
    """Adapt a unit to a user's own systemd, which lacks the privileges for these lines."""
    privileged = re.compile(
        r"User|Group|\w+Directory|NoNew|Capability|Protect|Lock|Restrict|Wants|After|OOMScore|ExecStopPost"
    )
    text = "".join(f"{line}\n" for line in _directives(unit) if not privileged.match(line))
    text = text.replace(str(ServiceLayout.data), f"{layout.data} --config {settings}")
    return text.replace(str(ServiceLayout.program), str(layout.program)).replace("multi-user.", "default.")


def _directives(text: str) -> list[str]:
    return [line for line in text.splitlines() if line and not line.startswith("#")]


def _add_checksum(text: str) -> str:
    return f"{text}# Upgrades replace this file unless you edit it. Checksum: {zlib.crc32(text.encode()):08x}\n"


def _is_unedited(text: str) -> bool:
    return text == _add_checksum("".join(text.splitlines(keepends=True)[:-1]))
