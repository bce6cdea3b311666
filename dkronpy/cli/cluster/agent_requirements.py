"""Checks that Python and Linux provide what `dkron agent` can't run without.

The checks run before the agent's modules are imported, because some of those would fail with a traceback. The runner,
the process that starts jobs, checks its own requirements when it starts (see `runner/shell.py`)."""

import os
import sys
from contextlib import closing
from importlib import import_module
from typing import Final

from dkronpy.cluster.config import Backend, Settings
from dkronpy.console.context import CommandError

_LIBRARIES_BY_MODULE: Final = {"ctypes": "libffi"}
"""Modules that a Python lacks if it was built without the headers of these libraries."""
_SERVER_LIBRARIES_BY_MODULE: Final = {"sqlite3": "SQLite", "compression.zstd": "libzstd"}
_PROC_FILES: Final = ("/proc/self/stat", "/proc/self/mounts", "/proc/sys/kernel/random/boot_id")
_MIN_SQLITE_VERSION: Final = (3, 25)  # the first with window functions


def check_requirements(settings: Settings) -> None:
    """Raise a CommandError that says what is missing and how to get it, unless all requirements are met."""
    for module, library in (_LIBRARIES_BY_MODULE | (_SERVER_LIBRARIES_BY_MODULE if settings.server else {})).items():
        try:
            import_module(module)
        except ImportError as error:
            raise CommandError(
                f"{sys.executable} has no module {module} ({error}): use a Python that was built with {library}"
            ) from error
    for path in _PROC_FILES:
        if not os.access(path, os.R_OK):
            raise CommandError(
                f"an agent needs Linux and its /proc, but can't read {path}: mount all of /proc (in a systemd unit, "
                "remove ProcSubset)"
            )
    _check_capabilities()
    if settings.cluster_is_for_own_user or (settings.server and settings.api_is_for_own_user):
        _check_socket_users()
    if settings.server and (settings.backend is Backend.EMBEDDED or settings.history_file is not None):
        _check_sqlite()


def _check_capabilities() -> None:
    """Check that the agent can keep jobs from inheriting its Linux capabilities."""
    from dkronpy.runner.system.capabilities import disable_inheritance

    try:
        disable_inheritance()
    except OSError as error:
        raise CommandError(
            f"the agent can't keep its capabilities from jobs ({error.strerror}): allow the system calls capget and "
            "capset in its seccomp profile"
        ) from error


def _check_socket_users() -> None:
    """Check that the agent can tell the machine's users apart, which is its only protection without key and tokens."""
    from dkronpy.util.net.peers import check_support

    try:
        check_support()
    except OSError as error:
        raise CommandError(
            f"the agent can't ask the kernel which user calls it ({error.strerror}): allow AF_NETLINK sockets, or set "
            "encrypt and, on a server, http-token-file"
        ) from error


def _check_sqlite() -> None:
    import sqlite3

    oldest = ".".join(map(str, _MIN_SQLITE_VERSION))
    unsupported = CommandError(
        f"a server needs SQLite {oldest} or newer with its JSON functions, but {sys.executable} has "
        f"{sqlite3.sqlite_version}: use another Python, such as one from uv or conda-forge"
    )
    if sqlite3.sqlite_version_info < _MIN_SQLITE_VERSION:
        raise unsupported
    with closing(sqlite3.connect(":memory:")) as connection:
        try:
            connection.execute("SELECT json('1')")
        except sqlite3.OperationalError as error:
            raise unsupported from error
