"""The capabilities with which a node runs jobs as other users without being root, see capabilities(7).

They belong to a thread, and a new thread starts with those of its creator."""

from __future__ import annotations

import ctypes
import os
from collections.abc import Generator
from contextlib import contextmanager
from typing import Final

_CHOWN, _KILL, _SETGID, _SETUID = 1 << 0, 1 << 5, 1 << 6, 1 << 7
_VERSION: Final = 0x20080522  # two times 32 bits of: effective, permitted, inheritable
_PR_CAP_AMBIENT, _RAISE = 47, 2
_libc: Final = ctypes.CDLL(None, use_errno=True)


def may_change_users() -> bool:
    """Whether this process can start jobs as other users. Unless it is root, it must also be able to end them."""
    needed = _SETUID | _SETGID | (_KILL | _CHOWN if os.geteuid() else 0)
    return _permitted() & needed == needed


def withhold() -> None:
    """Keep the capabilities from the programs that this thread and its future threads start. Raises OSError."""
    if _permitted():
        _set(inheritable=0)


@contextmanager
def passed_on() -> Generator[None]:
    """Give the capabilities to the programs that this block starts. Root's programs get them anyway. Raises OSError."""
    if not os.geteuid() or not (permitted := _permitted()):
        yield
        return
    _set(inheritable=permitted)
    try:
        for number in range(permitted.bit_length()):
            if permitted >> number & 1:
                _check(_libc.prctl(_PR_CAP_AMBIENT, *map(ctypes.c_ulong, (_RAISE, number, 0, 0))))
        yield
    finally:
        withhold()


@contextmanager
def as_owner(file: str | int) -> Generator[None]:
    """Let this thread use files as the owner of this one, if it needs that and may. So the runner needs no right to
    read everybody's files and processes. Raises OSError."""
    if not os.geteuid() or not may_change_users():
        yield
        return
    about = os.stat(file)
    _use_files_as(about.st_uid, about.st_gid)
    try:
        yield
    finally:
        _use_files_as(os.geteuid(), os.getegid())
        withhold()  # also brings back CAP_CHOWN, which the kernel turns off after a turn as root


def _use_files_as(uid: int, gid: int) -> None:
    _libc.setfsgid(ctypes.c_uint32(gid))
    _libc.setfsuid(ctypes.c_uint32(uid))


def _permitted() -> int:
    sets = (ctypes.c_uint32 * 6)()
    _check(_libc.capget(_this_thread(), sets))
    return sets[1] | sets[4] << 32


def _set(*, inheritable: int) -> None:
    """Make all permitted capabilities effective. The kernel removes the ambient ones that are not `inheritable`."""
    masks = (permitted := _permitted(), permitted, inheritable)
    halves = (mask >> shift & 0xFFFFFFFF for shift in (0, 32) for mask in masks)
    _check(_libc.capset(_this_thread(), (ctypes.c_uint32 * 6)(*halves)))


def _this_thread() -> ctypes.Array[ctypes.c_uint32]:
    return (ctypes.c_uint32 * 2)(_VERSION, 0)


def _check(result: int) -> None:
    if result:
        number = ctypes.get_errno()
        raise OSError(number, f"capabilities: {os.strerror(number)}")
