"""The Job that Kubernetes gets, and how a run follows it."""

from __future__ import annotations

import asyncio
import math
import re
import time
from collections.abc import Callable, Mapping, Sequence
from contextlib import aclosing
from typing import Any, Final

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
        container["command"] = [_literal(word) for word in options.command]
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
        self._start_limit = self._created + (start_timeout or math.inf)
        self._trouble = ""
        self._pod: Object | None = None
        self._logs: dict[str, ContainerLog] = {}
        self._gone_by = math.inf
        """When a pod that is being deleted must be gone."""
        self._stopping = False

    async def end(self) -> End:
        """Copy the output of the pod's containers, and return how the pod has ended. Raises ApiError."""
        copying: list[asyncio.Task[None]] = []

        def copy(log: ContainerLog) -> None:
            copying.append(tasks.create_task(log.copy()))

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
                if copying:
                    hurry = self._stopping or time.monotonic() > self._gone_by
                    _, late = await asyncio.wait(copying, timeout=_HURRY if hurry else None)
                    for task in late:
                        task.cancel()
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
        return _OFTEN if not self._logs or self._gone_by < math.inf else None

    async def _look(self, found: Sequence[Object], copy: Callable[[ContainerLog], None]) -> End | None:
        """Return how the run has ended, None if it goes on."""
        if not found:
            return self._wait(await self._no_pod()) if self._pod is None else await self._removed(self._pod)
        pod = self._pod = found[0]
        path = f"{self._core}/pods/{pod['metadata']['name']}"
        for name in pods.started(pod):
            if name in self._containers and name not in self._logs:
                prefix = f"[{name}] " if len(self._containers) > 1 else ""
                self._logs[name] = ContainerLog(self._cluster, path, name, prefix)
                copy(self._logs[name])
        for name in pods.ended(pod) & self._logs.keys():
            self._logs[name].complete.set()
        end = pods.end(pod, self._containers)
        deleted = "deletionTimestamp" in pod["metadata"]
        if end is not None:
            return await self._removed(pod, end.exit_code) if deleted and not self._stopping else end
        if deleted:
            grace = pod["metadata"].get("deletionGracePeriodSeconds") or 0
            self._gone_by = min(self._gone_by, time.monotonic() + grace + _LOST)
            if time.monotonic() < self._gone_by:
                return None
            node = pod["spec"].get("nodeName", "")
            return End(1, f"the pod does not end, so its node {node} is probably lost: {pods.disruption(pod)}")
        return None if self._logs else self._wait(pods.trouble(pod))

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

    async def _no_pod(self) -> Trouble | None:
        """Return why the Job has no pod yet."""
        if gone := await self._job_ended():
            return Trouble(gone, hopeless=True)
        query = {"fieldSelector": f"involvedObject.uid={self._uid},type=Warning"}
        events = await self._cluster.call("GET", f"{self._core}/events", patience=LEASE, **query)
        return Trouble(f"the pod can't be created: {events['items'][-1]['message']}") if events["items"] else None

    async def _removed(self, pod: Object, exit_code: int = 1) -> End:
        """Return the end of a pod that was removed."""
        if self._stopping:
            return End(exit_code)
        why = await self._job_ended() or f"the pod was removed: {pods.disruption(pod) or 'somebody has deleted it'}"
        return End(exit_code or 1, why)

    async def _job_ended(self) -> str:
        """Return why Kubernetes goes on with the Job no more; "" if it does."""
        try:
            job = await self._cluster.call("GET", self.path, patience=LEASE)
        except ApiError as error:
            if error.status != MISSING:
                raise
            return f"somebody has deleted the Job {self._name}"
        if "deletionTimestamp" in job["metadata"]:
            return f"somebody has deleted the Job {self._name}"
        for condition in job["status"].get("conditions") or ():
            if condition["type"] in ("Failed", "FailureTarget") and condition.get("reason") != "BackoffLimitExceeded":
                return f"Kubernetes has ended the Job: {condition.get('reason')}: {condition.get('message')}"
        return ""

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
