"""Which versions of etcd may follow each other, according to its upgrade guides and changelogs. No I/O, no clock."""

from __future__ import annotations

import re
from collections.abc import Iterable
from typing import Final

OLDEST: Final = "3.4"
RELEASES: Final = "https://github.com/etcd-io/etcd/releases"
"""Where etcd's makers publish every version, as a program that runs on any Linux."""
INSTALL: Final = (
    f"install etcd {OLDEST} or newer; on Debian 12, Ubuntu 24.04 and later with apt install etcd-server, and elsewhere "
    f"by unpacking it from {RELEASES} and naming it with --etcd"
)
"""The advice for a machine without a suitable etcd."""

_FIRST_SOUND: Final = {
    (3, 5): "3.5.4",  # earlier ones can lose committed writes when they are killed
    (3, 6): "3.6.4",  # earlier ones can fail to start once a learner has got its vote
}
"""The first release of a minor version that a cluster may move to."""
_LEFT_FROM: Final = {
    # 3.6 reads the members from a table that earlier releases leave wrong, and that this one repairs. The guide asks
    # for 3.5.32, but only because of its tools for data of the v2 API, which this store has none of.
    (3, 5): "3.5.26",
    (3, 6): "3.6.11",
}
"""The release that all members need before any of them moves to the next minor version."""


def _numbers(version: str) -> tuple[int, ...]:
    """Return up to three numbers. A suffix such as `-rc.1` is left out."""
    return tuple(int(number) for number in re.findall(r"\d+", version.partition("-")[0])[:3])


def minor(version: str) -> tuple[int, int]:
    """Return the first two numbers of a version."""
    first, second = _numbers(version)[:2]
    return first, second


def oldest(versions: Iterable[str]) -> str:
    """Return the oldest of the versions that are known; "" if none is."""
    return min(filter(None, versions), key=_numbers, default="")


def _lacks(version: str, releases: dict[tuple[int, int], str]) -> str | None:
    """Return the release that is listed for this minor version, if the version is older."""
    release = releases.get(minor(version))
    return release if release and _numbers(version) < _numbers(release) else None


def why_unfit(program: str, cluster: str) -> str | None:
    """Return why an etcd of this version may not run in a cluster whose oldest member has that one, and which version
    to install; or None. Any version may begin a cluster, which has "" until then."""
    if not cluster:
        return None
    first, second = current = minor(cluster)
    following, wanted = (first, second + 1), minor(program)
    needed = _lacks(cluster, _LEFT_FROM)
    if wanted not in (current, following):
        rule = "etcd only moves up, by one minor version at a time"
        advised = following if wanted > current and not needed else current
    elif wanted == following and needed:
        rule = f"all servers need {needed} or later before any of them moves to {first}.{second + 1}"
        advised = current
    elif (sound := _lacks(program, _FIRST_SOUND)) and sound != _lacks(cluster, _FIRST_SOUND):
        rule = f"the releases before {sound} have faults that can break the store"
        advised = wanted
    else:
        return None
    return (
        f"this server has etcd {program}, but the cluster runs {cluster}, and {rule}: install the newest etcd "
        f"{advised[0]}.{advised[1]}, or unpack it from {RELEASES} and name it with --etcd"
    )
