"""Reads a job's `env_file`, and the files that its `env` names, with the rights of the job's user."""

import asyncio
import os
import subprocess
from collections.abc import Mapping
from typing import Final

from dkronpy.core.model.nodes.messages import Dispatch
from dkronpy.core.options.shell import ShellConfig, expand_home
from dkronpy.core.values import layouts
from dkronpy.core.values.env_file import MAX_ENV_FILE_BYTES, parse_env_file
from dkronpy.core.values.environment import NODE_VARIABLES
from dkronpy.core.values.placeholders import find_file_paths, find_variable_names
from dkronpy.core.values.units import SECOND
from dkronpy.runner.command import NotStartedError
from dkronpy.runner.system.process import UnixAccount
from dkronpy.util.files.text import decode_document
from dkronpy.util.threads import DaemonThreadPool

_READ_TIMEOUT_SECONDS: Final = 30.0
_READ_THREADS: Final = DaemonThreadPool("a job's env_file", 100)


async def fill_env(
    config: ShellConfig,
    dispatch: Dispatch,
    account: UnixAccount | None,
    inherited: Mapping[str, str],
    of_file: Mapping[str, str],
) -> tuple[dict[str, str], list[str]]:
    """Return the job's `env` with all its values, and the contents of the files among them. A variable may refer to
    earlier ones, and to its own `inherited` value. Those `of_file` come from the `env_file`, and override all but the
    trigger's. Raises NotStartedError."""
    files: dict[str, str] = {}
    for path in {path for text in config.env.values() for path in find_file_paths(text)}:
        content = await _read("env", expand_home(path, inherited["HOME"]), config, account)
        files[path] = content.removesuffix("\n")
    values = dispatch.values
    variables = {name: inherited[name] for name in NODE_VARIABLES if name in inherited} | {**values.variables}
    settings = {name for name in variables if name in values.settings or name not in values.variables}
    from_file = {name: text for name, text in of_file.items() if name not in dispatch.overrides}
    variables |= from_file
    settings |= from_file.keys()
    values = values._replace(variables=variables, settings=settings, files=files)
    env: dict[str, str] = {}
    for name, text in config.env.items():
        variables.setdefault(name, inherited.get(name, ""))
        try:
            env[name] = values.fill(text, layouts.of_variable(text))
        except ValueError as error:
            raise NotStartedError(f"env: {name}: {error}") from error
        if len(env[name]) > MAX_ENV_FILE_BYTES:
            raise NotStartedError(f"env: {name} has more than {MAX_ENV_FILE_BYTES} characters: refer to fewer values")
        variables[name] = dispatch.overrides.get(name, env[name])
        if name in dispatch.overrides or not settings.issuperset(find_variable_names(text)):
            settings.discard(name)  # What is made of an input is an input.
        else:
            settings.add(name)
    return env, [*files.values()]


async def read_env_file(
    config: ShellConfig, account: UnixAccount | None, inherited: Mapping[str, str]
) -> dict[str, str]:
    """Return the variables of the file, which may refer to the `inherited` ones. Raises NotStartedError."""
    path = os.path.join("/", config.cwd, config.env_file)
    try:
        variables = parse_env_file(await _read("env_file", path, config, account), inherited)
    except ValueError as error:
        raise NotStartedError(f"env_file: {path}: {error}") from error
    variables.pop("PWD", None)  # With `run_dir`, the runner would enter that directory with its own rights.
    return variables


async def _read(option: str, path: str, config: ShellConfig, account: UnixAccount | None) -> str:
    seconds = min(config.timeout / SECOND or _READ_TIMEOUT_SECONDS, _READ_TIMEOUT_SECONDS)
    ids = (account.uid, account.gid, *account.groups) if account else ()
    try:
        async with asyncio.timeout(seconds):  # On some drives, a reader can't even be killed.
            return await _READ_THREADS.run_shared(_read_as, path, seconds, *ids)
    except TimeoutError, subprocess.TimeoutExpired:
        raise NotStartedError(f"{option}: {path} could not be read within {seconds:g}s") from None
    except (OSError, ValueError) as error:
        raise NotStartedError(f"{option}: {path}: {error}") from error


def _read_as(path: str, seconds: float, uid: int | None = None, gid: int | None = None, *groups: int) -> str:
    """Read a file in another process. A thread would keep some of the runner's rights, and couldn't be ended."""
    reader = subprocess.run(
        ("head", "-c", str(MAX_ENV_FILE_BYTES + 1), "--", path),
        cwd="/",
        env={"PATH": f"{os.defpath}:{os.environ.get('PATH', os.defpath)}"},
        user=uid,
        group=gid,
        extra_groups=None if uid is None else groups,
        capture_output=True,
        stdin=subprocess.DEVNULL,
        timeout=seconds,
        check=False,
    )
    if reader.returncode or reader.stderr:  # The runner reaps all children, so the exit code may be lost.
        reason = reader.stderr.decode(errors="replace").strip().rpartition(": ")[2]
        raise ValueError(f"the job's user can't read it on this node: {reason}")
    if len(reader.stdout) > MAX_ENV_FILE_BYTES:
        raise ValueError(f"is larger than {MAX_ENV_FILE_BYTES} bytes, the maximum")
    return decode_document(reader.stdout)
