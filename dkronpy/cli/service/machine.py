"""Finds out what this machine has, and runs commands on it."""

import glob
import os
import pwd
import re
import shlex
import subprocess
import time
from contextlib import suppress
from pathlib import Path
from typing import Any

from dkronpy.cli.service.plan import AGENT_UNIT, JOB_USER, JOB_USER_VARIABLE, SERVER_UNIT, MachineState, ServiceLayout
from dkronpy.console.context import CLIENT_FILE_NAME, CommandError


def run_program(*words: str | Path, **options: Any) -> str:
    """Return a command's output. Raises OSError, and CommandError if it fails."""
    # After `su` or `sudo -u`, root's programs are not in PATH, and systemctl can't find the user's systemd.
    environment = {"XDG_RUNTIME_DIR": f"/run/user/{os.getuid()}", **os.environ}
    environment["PATH"] = os.pathsep.join([*os.get_exec_path(), "/usr/sbin"])
    done = subprocess.run(words, capture_output=True, text=True, errors="replace", env=environment, cwd="/", **options)
    if done.returncode:
        raise CommandError(f"{shlex.join(map(str, words))} has failed", notes=done.stderr.splitlines()[-5:])
    return done.stdout


def read_unit(layout: ServiceLayout, unit: str) -> dict[str, str]:
    """Return the properties that systemd reports, also for a unit that doesn't exist."""
    lines = run_program(*layout.systemctl("show", "--all", unit)).splitlines()
    return {name: value for name, _, value in (line.partition("=") for line in lines)}


def inspect_machine(layout: ServiceLayout) -> MachineState:
    """Raises OSError, and CommandError if no service can be installed here."""
    if not Path("/run/systemd/system").is_dir():
        raise CommandError("systemd doesn't run on this machine: let its own supervisor start dkron agent")
    if os.geteuid() and not layout.user:
        raise CommandError("this needs root: use sudo, or add --user for a service of your own user")
    units = {name: read_unit(layout, name) for name in (SERVER_UNIT, AGENT_UNIT) if (layout.units / name).exists()}
    active = [name for name in units if units[name]["ActiveState"] == "active"]
    enabled = [name for name in units if units[name]["UnitFileState"] == "enabled"]
    unit = next(iter(active + enabled), "")
    paths = [*layout.settings.glob("dkron.*"), layout.settings / "tokens", *layout.units.glob("dkron-*.service")]
    paths += layout.units.glob("dkron-*.service.d/*.conf")
    variable_files = _find_environment_files(layout, unit) if unit else []
    assignments = shlex.split(units[unit]["Environment"]) if unit else []
    for file in variable_files:
        assignments += file.read_text("utf-8", "replace").replace("\\\n", "").splitlines()
    # Quotes stay, since the loader of the settings removes them. It also ignores the names that comments yield.
    environment = {name.strip(): value.strip() for name, _, value in (each.partition("=") for each in assignments)}
    environment.pop(JOB_USER_VARIABLE, None)  # the installer's own
    outdated = False
    if active:
        started = time.time() - time.monotonic() + int(units[unit]["ExecMainStartTimestampMonotonic"]) / 1e6
        inputs = (*paths, *variable_files, layout.launcher, layout.launcher.resolve())
        outdated = any(path.lstat().st_mtime > started for path in inputs if path.exists())
    files = {path: "" for path in (layout.settings, layout.command) if path.exists()}
    paths += [layout.settings / CLIENT_FILE_NAME]
    files |= {path: path.read_text("utf-8", "surrogateescape") for path in paths if path.is_file()}
    links = {path: path.readlink() for path in (layout.launcher, layout.command) if path.is_symlink()}
    unused = [folder for folder in layout.program.glob("releases/*") if not is_in_use(folder)]
    return MachineState(
        layout,
        files,
        links,
        _has_account(layout),
        unit,
        unit in enabled,
        bool(active),
        outdated,
        unused,
        environment,
        _has_user(JOB_USER),
    )


def _find_environment_files(layout: ServiceLayout, unit: str) -> list[Path]:
    listed = run_program(*layout.systemctl("show", "--value", "--property=EnvironmentFiles", unit))
    patterns = re.findall(r"(.+) \(ignore_errors=", listed)
    return [Path(path) for pattern in patterns for path in sorted(glob.glob(pattern))]


def _has_account(layout: ServiceLayout) -> bool:
    if layout.user:
        return Path("/var/lib/systemd/linger", pwd.getpwuid(os.getuid()).pw_name).exists()
    return _has_user("dkron")


def _has_user(name: str) -> bool:
    try:
        return bool(pwd.getpwnam(name))
    except KeyError:
        return False


def is_in_use(folder: Path) -> bool:
    """Whether another process runs a program in this folder, as a runner does until its runs have ended."""
    for process in Path("/proc").glob("[0-9]*"):
        with suppress(FileNotFoundError, ProcessLookupError, PermissionError):  # it has ended, or is hidden
            if int(process.name) != os.getpid() and (process / "cmdline").read_bytes().startswith(bytes(folder) + b"/"):
                return True
    return False
