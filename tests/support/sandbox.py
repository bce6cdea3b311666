"""Prefixes that run a command with a network of its own, or as a user who is not root."""

import os
import stat
import subprocess
from functools import cache
from pathlib import Path

import pytest

from tests.support.programs import SYSTEM
from tests.support.storage.databases import NOBODY

ORDINARY_USER = os.geteuid() or NOBODY
"""The user who runs the tests, unless that is root."""

_UNCOVER = """
exec 3< "$2"
mount -n -t tmpfs -o mode=755 none "$1"
(umask 022; mkdir -p "$2")
mount -cn --bind /proc/self/fd/3 "$2"
shift 2
exec "$@" 3<&-
"""
"""Replaces the directory $1 with one that everybody may enter and that holds nothing but the way to $2."""


@cache
def own_network() -> tuple[str, ...]:
    """Return the prefix that runs a command with its own loopback, and for root with its own mounts. Return nothing if
    this machine doesn't permit it."""
    for options in (["--net", "--mount"], ["--net", "--map-root-user"]):
        prefix = ("unshare", *options, "sh", "-c", 'PATH=$PATH:/usr/sbin:/sbin ip link set lo up; exec "$@"', "sh")
        if _permitted(*prefix):
            return prefix
    return ()


def as_ordinary_user(home: Path) -> tuple[str, ...]:
    """Give `home` to ORDINARY_USER, and return the prefix that runs a command as that user, with its own loopback if
    possible. The command can use the programs of tests/setup, even if they are in a directory that is closed to it."""
    if os.geteuid() != 0:
        # Only root can set up a network, so the user poses as root until that is done.
        back = ("unshare", f"--map-user={os.geteuid()}", f"--map-group={os.getegid()}")
        return (*own_network(), *back) if own_network() else ()
    subprocess.run(["chown", "-R", f"{NOBODY}:{NOBODY}", home], check=True)
    return (
        *own_network(),
        *reaching(SYSTEM.resolve()),
        "setpriv",
        f"--reuid={NOBODY}",
        f"--regid={NOBODY}",
        "--clear-groups",
    )


def reaching(directory: Path) -> tuple[str, ...]:
    """Return the prefix with which every user can reach a directory by this path. Other processes see no change."""
    closed = [parent for parent in directory.parents if not parent.stat().st_mode & stat.S_IXOTH]
    if not closed:
        return ()
    if not _permitted("unshare", "--mount"):
        pytest.skip(f"NOT TESTED as another user: {closed[-1]} is closed to others, and mounting isn't permitted")
    return ("unshare", "--mount", "sh", "-ec", _UNCOVER, "sh", str(closed[-1]), str(directory))


def _permitted(*prefix: str) -> bool:
    try:
        return subprocess.run([*prefix, "true"], capture_output=True, check=False).returncode == 0
    except FileNotFoundError:
        return False
