"""The status of a pod and of its Job, and the pod's output."""

from __future__ import annotations

import asyncio
import math
import re
import sys
import time
from collections.abc import Iterable, Iterator, Mapping
from typing import Any, Final, NamedTuple

from dkronpy.core.values.times import parse_rfc3339, rfc3339
from dkronpy.core.values.units import SECOND
from dkronpy.executors.kubernetes.cluster import FORBIDDEN, MISSING, ApiError, Attempts, Cluster, read_lines

# ---- What the status of a pod and of its Job means for the run.

Object = Mapping[str, Any]
_STARTING: Final = frozenset(("", "ContainerCreating", "PodInitializing"))
_HOPELESS: Final = frozenset(("InvalidImageName", "ErrImageNeverPull"))
_IMAGE: Final = frozenset(
    (
        *_HOPELESS,
        "ErrImagePull",
        "ImagePullBackOff",
        "RegistryUnavailable",
        "ImageInspectError",
        "SignatureValidationFailed",
    )
)
_PLAIN: Final = frozenset(("", "Completed", "Error"))
_LAST_PHASES: Final = ("Succeeded", "Failed")


class Trouble(NamedTuple):
    """Why a pod does not start. It may still do so, unless it is `hopeless`."""

    text: str
    hopeless: bool = False


class End(NamedTuple):
    """How a pod has ended. `problem` says what the exit code doesn't."""

    exit_code: int
    problem: str = ""


def containers(pod: Object) -> Iterator[tuple[str, Object]]:
    """Yield the name and the state of each container, in the order in which they start."""
    status = pod.get("status") or {}
    for key in ("initContainerStatuses", "containerStatuses"):
        for container in status.get(key) or ():
            yield container["name"], container.get("state") or {}


def started(pod: Object) -> list[str]:
    """Return the containers that have started; some may have ended, too."""
    return [name for name, state in containers(pod) if "running" in state or "terminated" in state]


def ended(pod: Object) -> set[str]:
    """Return the containers that have ended."""
    return {name for name, state in containers(pod) if "terminated" in state}


def sidecars(pod: Object) -> set[str]:
    """Return the containers that run beside the others. Kubernetes restarts them, and ignores their exit codes."""
    return {item["name"] for item in pod["spec"].get("initContainers") or () if item.get("restartPolicy") == "Always"}


def is_pending(pod: Object) -> bool:
    """Whether some containers have yet to start."""
    return (pod.get("status") or {}).get("phase", "Pending") == "Pending"


def is_initializing(pod: Object) -> bool:
    """Whether an init container is at work."""
    running = {name for name, state in containers(pod) if "running" in state} - sidecars(pod)
    return any(item["name"] in running for item in pod["spec"].get("initContainers") or ())


def is_settled(pod: Object) -> bool:
    """Whether a pod whose own containers have ended has its last phase, which is what its Job counts. It may never get
    one if the cluster has added a container that goes on."""
    going_on = {name for name, _ in containers(pod)} - ended(pod) - sidecars(pod)
    return pod["status"].get("phase") in _LAST_PHASES or bool(going_on)


def trouble(pod: Object) -> Trouble | None:
    """Return why a pod does not start, None if it is about to."""
    for condition in _conditions(pod):
        if condition.get("type") == "PodScheduled" and condition.get("status") == "False":
            return Trouble(f"no node can take the pod: {_said(condition)}")
    for name, state in containers(pod):
        waiting = state.get("waiting") or {}
        reason = waiting.get("reason") or ""
        if reason in _IMAGE:
            image = next((item["image"] for item in _specified(pod) if item["name"] == name), "")
            return Trouble(f"the image {image} can't be pulled: {_said(waiting)}", reason in _HOPELESS)
        if reason not in _STARTING:
            return Trouble(f"container {name} can't start: {_said(waiting)}")
    return None


def end(pod: Object, names: Iterable[str]) -> End | None:
    """Return how a pod has ended, None if it has not. It has when all the containers `names` have; sidecars, and
    others that the cluster may have added, need not."""
    status, beside = pod.get("status") or {}, sidecars(pod)
    if status.get("phase") not in _LAST_PHASES and not (ended(pod) | beside).issuperset(names):
        return None
    over = [(name, state["terminated"]) for name, state in containers(pod) if "terminated" in state]
    failed = [(name, state) for name, state in over if state.get("exitCode") and name not in beside]
    if not failed:
        return End(0) if status.get("phase") != "Failed" else End(1, f"the pod failed: {_said(status)}")
    name, state = min(failed, key=lambda item: item[1].get("finishedAt") or "")
    reasons = []
    if state.get("reason", "") not in _PLAIN:
        reasons.append(f"container {name}: {_said(state)}")
    if status.get("reason"):
        reasons.append(f"the pod failed: {_said(status)}")
    return End(state["exitCode"], "; ".join(reasons))


def end_of_job(job: Object) -> End | None:
    """Return how a Job has ended, None if it goes on. It names no problem if its pod has simply failed."""
    for condition in _conditions(job):
        if condition.get("status") != "True":
            continue
        if condition["type"] in ("Complete", "SuccessCriteriaMet"):
            return End(0)
        if condition["type"] in ("Failed", "FailureTarget"):
            simply = condition.get("reason") == "BackoffLimitExceeded"
            return End(1, "" if simply else f"Kubernetes has ended the Job: {_said(condition)}")
    return None


def disruption(pod: Object) -> str:
    """Return why Kubernetes removes a pod, "" if it doesn't say so."""
    return next((_said(condition) for condition in _conditions(pod) if condition.get("type") == "DisruptionTarget"), "")


def _conditions(pod_or_job: Object) -> Iterable[Object]:
    return (pod_or_job.get("status") or {}).get("conditions") or ()


def _specified(pod: Object) -> Iterator[Object]:
    for key in ("initContainers", "containers"):
        yield from pod["spec"].get(key) or ()


def _said(status: Object) -> str:
    """Return the reason and the message of a status or condition."""
    return ": ".join(filter(None, (status.get("reason"), (status.get("message") or "").strip())))


# ---- Copies the output of a container: live, whole lines, and each of them once, however often the connection breaks.

_PAUSE: Final = 0.2
"""Seconds before the log is read on."""
_PATIENCE: Final = 30
"""How long, in seconds, the rest of the output may take to come once the container has ended."""
_TIME: Final = re.compile(rb"\d{4}-\d\d-\d\dT[\d:.]+(Z|[+-]\d\d:\d\d)")


class Position:
    """How far a log has been read. Each of its lines begins with its time."""

    def __init__(self) -> None:
        self._last = b""
        """The time of the last line."""
        self._same = 0
        """How many lines with this time have been read."""
        self._repeated = 0
        """How many of them are still to come again; 0 once all lines are new."""

    def again(self) -> dict[str, str]:
        """Return which part of the log to read next. It begins with lines that have been read: the API only takes whole
        seconds."""
        self._repeated = self._same
        return {"sinceTime": rfc3339(_ns(self._last) // SECOND * SECOND)} if self._last else {}

    def new(self, line: bytes) -> bytes | None:
        """Return the text of a line, None if it has been read."""
        moment, _, text = line.partition(b" ")
        if not _TIME.fullmatch(moment):
            return line  # a message of the node about the log
        if self._repeated:
            if moment == self._last:
                self._repeated -= 1
                return None
            if _ns(moment) < _ns(self._last):
                return None
            self._repeated = 0
        self._same = self._same + 1 if moment == self._last else 1
        self._last = moment
        return text


class ContainerLog:
    """The log of one container. `prefix` goes before each line."""

    def __init__(self, cluster: Cluster, pod: str, container: str, prefix: str) -> None:
        self._cluster = cluster
        self._path = f"{pod}/log"
        self._container = container
        self._prefix = prefix.encode()
        self._position = Position()
        self.complete = asyncio.Event()
        """Set when the container has ended, so that its log does not grow any more."""

    async def copy(self) -> None:
        """Copy the log until it is complete."""
        limit, broken, rest, attempts = math.inf, False, b"", Attempts()
        while True:
            complete = self.complete.is_set()
            if complete:
                limit = min(limit, time.monotonic() + _PATIENCE)
            try:
                rest = await self._read()
                broken, attempts = False, Attempts()
            except ApiError as error:
                hopeless = not attempts.may_work(error)
                if hopeless and error.status == FORBIDDEN:
                    raise
                if error.status != MISSING or broken:  # else the pod went right after its end
                    broken = True
                    if complete and (hopeless or time.monotonic() > limit):
                        print(f"dkron: the rest of the output of container {self._container} is lost: {error}")
                        return
            if complete and not broken:
                await self._write([rest + b"\n" if rest and self._prefix else rest])
                return
            await asyncio.sleep(_PAUSE)

    async def _read(self) -> bytes:
        """Copy what is new, until the connection ends. Return the line that has no end yet. Raises ApiError."""
        query = {"container": self._container, "follow": "true", "timestamps": "true", **self._position.again()}
        async with await self._cluster.open("GET", self._path, **query) as response:
            async for lines in read_lines(response):
                if lines[-1][-1:] != b"\n":
                    return lines[-1]
                await self._write(lines)
        return b""

    async def _write(self, lines: list[bytes]) -> None:
        new = [self._prefix + text for line in lines if line and (text := self._position.new(line)) is not None]
        if new:
            await asyncio.to_thread(_write, b"".join(new))  # it may block: then the run can still be ended


def _write(data: bytes) -> None:
    sys.stdout.buffer.write(data)
    sys.stdout.buffer.flush()


def _ns(moment: bytes) -> int:
    return parse_rfc3339(moment.decode())
