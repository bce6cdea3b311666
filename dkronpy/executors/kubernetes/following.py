"""The Job that Kubernetes gets, and how a run follows it."""

from __future__ import annotations

import asyncio
import math
import re
import time
from collections.abc import Callable, Container, Mapping, Sequence
from contextlib import aclosing
from typing import Any, Final

from dkronpy.core.options.shell import SH
from dkronpy.executors.contract import Context
from dkronpy.executors.kubernetes import pod as pods
from dkronpy.executors.kubernetes.cluster import MISSING, ApiError, Cluster
from dkronpy.executors.kubernetes.options import KubernetesOptions, Object, Template
from dkronpy.executors.kubernetes.pod import ContainerLog, End, Trouble

# ---- The Job that Kubernetes gets.

LEASE: Final = 900
"""How long, in seconds, a Job may go on when nobody renews its deadline: the run's process is gone, or the node."""
KEPT: Final = 3600
"""How long, in seconds, Kubernetes keeps a Job that has ended, if the run's process can't delete it."""


def manifest(
    options: KubernetesOptions, context: Context, template: Template, name: str, owner: Mapping[str, str]
) -> Object:
    """Return a Job that runs its pod once. `owner` are labels that say whose it is."""
    labels = {
        "app.kubernetes.io/managed-by": "dkronpy",
        "dkronpy/job": _label(context.job),
        "dkronpy/node": _label(context.node),
        "dkronpy/run": _label(context.run_id),
    }
    metadata = _labelled(template.metadata, {**labels, **owner}, {"dkronpy/run-id": context.run_id})
    pod: dict[str, Any] = {**template.pod, "restartPolicy": "Never"}
    for key in ("initContainers", "containers"):
        given: list[Object] = pod.get(key) or []
        pod[key] = [{**container, "env": _env(container, options, context)} for container in given]
    return {
        "apiVersion": "batch/v1",
        "kind": "Job",
        "metadata": {**metadata, "name": name},
        "spec": {
            "backoffLimit": 0,
            "activeDeadlineSeconds": deadline(options, template, 0),
            "ttlSecondsAfterFinished": KEPT,
            "template": {"metadata": _labelled(template.pod_metadata, labels, {}), "spec": pod},
        },
    }


def from_image(options: KubernetesOptions) -> Template:
    """Return the template for a job that only has an image."""
    container: dict[str, Any] = {"name": "main", "image": options.image}
    if options.command:
        words = (*SH, *options.command) if options.shell else options.command
        container["command"] = [_literal(word) for word in words]
    limits = {"memory": str(options.mem_limit or ""), "cpu": str(options.cpus or "")}
    container["resources"] = {"limits": {name: limit for name, limit in limits.items() if limit}}
    return Template({}, {}, {"containers": [container]})


def deadline(options: KubernetesOptions, template: Template, age: float) -> int:
    """Return the seconds after its start at which Kubernetes ends a Job of this age. It is later than the run's own
    timeout, which leaves the pod time to end."""
    limits = [age + LEASE]
    if options.timeout:
        limits.append(options.timeout + options.kill_grace + 60)
    if template.deadline is not None:
        limits.append(template.deadline)
    return math.ceil(min(limits))


def new_name(job: str, unique: str) -> str:
    """Return a name for a Job that is also valid as a label and begins the names of its pods."""
    readable = re.sub(r"[^a-z0-9]+", "-", job.lower()).strip("-")[:40].rstrip("-")
    return "-".join(filter(None, ("dkron", readable, unique)))


def _env(container: Object, options: KubernetesOptions, context: Context) -> list[Object]:
    """Return a container's variables. Its own replace those of the cluster, and are replaced by the job's and the
    trigger's."""
    own: list[Object] = container.get("env") or []
    named = {variable.get("name") for variable in own}
    first = options.env.keys() | context.overrides.keys()
    given = [
        {"name": name, "value": _literal(text)}
        for name, text in context.env.items()
        if name in first or name not in named
    ]
    return [*given, *(variable for variable in own if variable.get("name") not in first)]


def _literal(text: str) -> str:
    """Return a text that Kubernetes leaves as it is: it replaces $(NAME) by a variable, and $$ by $."""
    return text.replace("$", "$$")


def _label(text: str) -> str:
    """Return a text as a label can have it: at most 63 characters, of which some are not allowed."""
    return re.sub(r"[^A-Za-z0-9_.-]", "-", text)[:63].strip("-_.")


def _labelled(metadata: Object, labels: Mapping[str, str], annotations: Mapping[str, str]) -> dict[str, Any]:
    return {
        "labels": {**(metadata.get("labels") or {}), **labels},
        "annotations": {**(metadata.get("annotations") or {}), **annotations},
    }


# ---- Follows a Job to its end.

_FIRST_RENEWAL: Final = 10
"""Seconds. It is early, so that a missing right shows at once."""
_RENEW: Final = LEASE / 3
"""Seconds between two renewals of the Job's deadline."""
_OFTEN: Final = 2.0
"""How often, in seconds, to look at a pod that has not started or is being deleted."""
_LOST: Final = 30
"""How long, in seconds, a pod may outlive its grace when it is deleted. Its node is then gone."""
_HURRY: Final = 5
"""The same if the run is being stopped, and how long the rest of its output may then take."""
_COUNTING: Final = 10
"""How long, in seconds, Kubernetes may take to give a Job its condition once the pod is removed."""
_ASK_EVERY: Final = 0.25
"""Seconds between two looks at the Job meanwhile."""
_CLEANED_UP: Final = End(0, "the Job is complete, but its pod was removed: some output may be missing")


class Following:
    """`job` is what the API server has created. `deadline` returns the Job's deadline by its age, both in seconds."""

    def __init__(self, cluster: Cluster, job: Object, start_timeout: float, deadline: Callable[[float], int]) -> None:
        self._cluster = cluster
        self._name: str = job["metadata"]["name"]
        self._uid: str = job["metadata"]["uid"]
        self._core = f"/api/v1/namespaces/{job['metadata']['namespace']}"
        self.path = f"/apis/batch/v1/namespaces/{job['metadata']['namespace']}/jobs/{self._name}"
        spec = job["spec"]["template"]["spec"]
        self._containers = [item["name"] for key in ("initContainers", "containers") for item in spec.get(key) or ()]
        self._deadline = deadline
        self._created = time.monotonic()
        self._start_timeout = start_timeout or math.inf
        self._start_limit = self._created + self._start_timeout
        self._trouble = ""
        self._pod: Object | None = None
        self._logs: dict[str, ContainerLog] = {}
        self._gone_by = math.inf
        """When a pod that is being deleted must be gone."""
        self._stopping = False
        self._unseen: End | None = None
        """How the Job has ended, if it did so before its pod was seen."""

    async def end(self) -> End:
        """Copy the output of the pod's containers, and return how the pod has ended. Raises ApiError."""
        copying: dict[str, asyncio.Task[None]] = {}

        def copy(name: str) -> None:
            copying[name] = tasks.create_task(self._logs[name].copy())

        try:
            async with asyncio.TaskGroup() as tasks:
                renewing = tasks.create_task(self._renew())
                watching = self._cluster.watch(
                    f"{self._core}/pods", f"job-name={self._name}", patience=LEASE, often=self._how_often
                )
                async with aclosing(watching):
                    ends = (end async for update in watching if (end := await self._look(update, copy)) is not None)
                    end = await anext(ends)
                renewing.cancel()
                for log in self._logs.values():
                    log.complete.set()
                hurry = self._stopping or time.monotonic() > self._gone_by
                await _finish(copying, whole=() if hurry or self._pod is None else pods.ended(self._pod))
        except* ApiError as group:
            problem = group.exceptions[0]
        else:
            return end
        raise problem

    async def stop(self, grace: float) -> bool:
        """Make the pod end within `grace` seconds. Return whether there is one. Raises ApiError."""
        if self._pod is None:
            return False
        self._stopping = True
        seconds = max(1, math.ceil(grace))  # with 0, it would be forgotten while it still runs
        self._gone_by = time.monotonic() + seconds + _HURRY
        path = f"{self._core}/pods/{self._pod['metadata']['name']}"
        try:
            await self._cluster.call("DELETE", path, {"gracePeriodSeconds": seconds}, patience=grace)
        except ApiError as error:
            if error.status != MISSING:
                raise
        return True

    def _how_often(self) -> float | None:
        starting = self._pod is None or (pods.is_pending(self._pod) and not pods.is_initializing(self._pod))
        return _OFTEN if starting or self._gone_by < math.inf else None

    async def _look(self, listed: Sequence[Object], copy: Callable[[str], None]) -> End | None:
        """Return how the run has ended, None if it goes on."""
        if self._pod is not None:  # Kubernetes may start a second one
            listed = [pod for pod in listed if pod["metadata"]["uid"] == self._pod["metadata"]["uid"]]
        if not listed:
            return await self._no_pod() if self._pod is None else await self._removed(self._pod, None)
        pod = self._pod = listed[0]
        path = f"{self._core}/pods/{pod['metadata']['name']}"
        for name in pods.started(pod):
            if name in self._containers and name not in self._logs:
                prefix = f"[{name}] " if len(self._containers) > 1 else ""
                self._logs[name] = ContainerLog(self._cluster, path, name, prefix)
                copy(name)
        for name in (pods.ended(pod) - pods.sidecars(pod)) & self._logs.keys():
            self._logs[name].complete.set()
        end = pods.end(pod, self._containers)
        deleted = "deletionTimestamp" in pod["metadata"]
        if end is not None and deleted:
            return end if self._stopping else await self._removed(pod, end)
        if end is not None:
            return end if pods.is_settled(pod) else None
        if deleted:
            grace = pod["metadata"].get("deletionGracePeriodSeconds") or 0
            self._gone_by = min(self._gone_by, time.monotonic() + grace + _LOST)
            if time.monotonic() < self._gone_by:
                return None
            node = pod["spec"].get("nodeName", "")
            return End(1, f"the pod does not end, so its node {node} is probably lost: {pods.disruption(pod)}")
        if pods.is_initializing(pod):
            self._start_limit = math.inf
            return None
        self._start_limit = min(self._start_limit, time.monotonic() + self._start_timeout)
        return self._wait(pods.trouble(pod)) if pods.is_pending(pod) else None

    def _wait(self, trouble: Trouble | None) -> End | None:
        """Report what keeps the pod from starting. Return an end if there is no hope left."""
        if trouble is not None:
            if trouble.hopeless:
                return End(1, trouble.text)
            if not self._trouble:
                print(f"dkron: waiting: {trouble.text}", flush=True)
            if not self._trouble or "Back-off" not in trouble.text:  # which says less than what was before
                self._trouble = trouble.text
        if time.monotonic() < self._start_limit:
            return None
        return End(1, f"the pod has not started in time: {self._trouble or 'Kubernetes gives no reason'}")

    async def _no_pod(self) -> End | None:
        """Return how the run has ended while no pod has been seen, None if there is hope for one."""
        if self._unseen is not None:
            problem = self._unseen.problem or "the pod has failed, and was removed with its output"
            return End(1, problem) if self._unseen.exit_code else _CLEANED_UP
        self._unseen = await self._end_of_job()
        if self._unseen is not None:
            return None  # the pod may have come since the last look
        query = {"fieldSelector": f"involvedObject.uid={self._uid},type=Warning"}
        events = (await self._cluster.call("GET", f"{self._core}/events", patience=LEASE, **query))["items"]
        return self._wait(Trouble(f"the pod can't be created: {events[-1]['message']}") if events else None)

    async def _removed(self, pod: Object, own: End | None) -> End:
        """Return the end of a pod that was removed; `own` is that of its containers, if it was seen. The Job knows
        whether the pod was done by then."""
        if self._stopping:
            return End(1)
        limit = time.monotonic() + _COUNTING
        while (counted := await self._end_of_job()) is None and time.monotonic() < limit:  # noqa: ASYNC110
            await asyncio.sleep(_ASK_EVERY)  # the account may not watch Jobs
        interrupted = self._gone_by < math.inf  # the Job may overlook that if the pod exits with 0 at once
        if counted == End(0) and not interrupted:
            return _CLEANED_UP
        why = f"the pod was removed: {pods.disruption(pod) or 'somebody has deleted it'}"
        return End((own and own.exit_code) or 1, (counted and counted.problem) or why)

    async def _end_of_job(self) -> End | None:
        """Return how the Job has ended, None if Kubernetes goes on with it."""
        deleted = End(1, f"somebody has deleted the Job {self._name}")
        try:
            job = await self._cluster.call("GET", self.path, patience=LEASE)
        except ApiError as error:
            if error.status != MISSING:
                raise
            return deleted
        return pods.end_of_job(job) or (deleted if "deletionTimestamp" in job["metadata"] else None)

    async def _renew(self) -> None:
        """Move the Job's deadline on. Without this process, Kubernetes ends the Job."""
        last = self._deadline(0)
        await asyncio.sleep(_FIRST_RENEWAL)
        while (new := self._deadline(time.monotonic() - self._created)) > last:
            patch = {"spec": {"activeDeadlineSeconds": new}}
            try:
                await self._cluster.call("PATCH", self.path, patch, kind="application/merge-patch+json", patience=LEASE)
            except ApiError as error:
                if error.status == MISSING:
                    return  # the pod's end tells more
                raise
            last = new
            await asyncio.sleep(_RENEW)


async def _finish(copying: Mapping[str, asyncio.Task[None]], whole: Container[str]) -> None:
    """Wait for all the output of the containers in `whole`. The others, which may still run, get little time."""
    if not copying:
        return
    await asyncio.wait(copying.values(), timeout=_HURRY)
    for name, task in copying.items():
        if name not in whole:
            task.cancel()
    await asyncio.wait(copying.values())
