"""Builds the Kubernetes Job for one run of the `kubernetes` executor, and monitors the Job and its pod to their end."""

import asyncio
import math
import re
import time
from collections.abc import Callable, Container, Mapping, Sequence
from contextlib import aclosing
from typing import Any, Final

from dkronpy.core.options.shell import SHELL_ARGV
from dkronpy.core.options.strict_code import build_shell_words
from dkronpy.executors.contract import Context
from dkronpy.executors.kubernetes import pod as pods
from dkronpy.executors.kubernetes.options import KubernetesOptions, PodTemplate
from dkronpy.executors.kubernetes.pod import ContainerLog, PodResult, PodStartProblem
from dkronpy.util.kubernetes.client import KubernetesClient, KubernetesError, resource_path
from dkronpy.util.kubernetes.objects import Object

LEASE_SECONDS: Final = 900
"""The executor keeps the Job's deadline this far ahead. If the executor or its node dies, Kubernetes ends the Job."""
FINISHED_JOB_TTL_SECONDS: Final = 3600
"""Kubernetes deletes a finished Job after this time, if the executor couldn't."""


def build_manifest(
    options: KubernetesOptions, context: Context, template: PodTemplate, name: str, owner: Mapping[str, str]
) -> Object:
    """Return a Job that runs its pod once. `owner` has the labels that identify the run's process."""
    labels = {
        "app.kubernetes.io/managed-by": "dkronpy",
        "dkronpy/job": _to_label_value(context.job),
        "dkronpy/node": _to_label_value(context.node),
        "dkronpy/run": _to_label_value(context.run_id),
    }
    metadata = _merge_metadata(template.metadata, {**labels, **owner}, {"dkronpy/run-id": context.run_id})
    pod: dict[str, Any] = {**template.pod, "restartPolicy": "Never"}
    for key in ("initContainers", "containers"):
        containers: list[Object] = pod.get(key) or []
        pod[key] = [{**container, "env": _build_env(container, options, context)} for container in containers]
    return {
        "apiVersion": "batch/v1",
        "kind": "Job",
        "metadata": {**metadata, "name": name},
        "spec": {
            "backoffLimit": 0,
            "activeDeadlineSeconds": compute_deadline(options, template, 0),
            "ttlSecondsAfterFinished": FINISHED_JOB_TTL_SECONDS,
            "template": {"metadata": _merge_metadata(template.pod_metadata, labels, {}), "spec": pod},
        },
    }


def build_image_template(options: KubernetesOptions) -> PodTemplate:
    """Return the template for a job that only has an image."""
    container: dict[str, Any] = {"name": "main", "image": options.image}
    if options.command:
        words = build_shell_words(options.command, strict=options.shell and options.strict)
        words = (*SHELL_ARGV, *words) if options.shell else words
        container["command"] = [_escape(word) for word in words]
    limits = {"memory": str(options.mem_limit or ""), "cpu": str(options.cpus or "")}
    container["resources"] = {"limits": {name: limit for name, limit in limits.items() if limit}}
    return PodTemplate({}, {}, {"containers": [container]})


def compute_deadline(options: KubernetesOptions, template: PodTemplate, age: float) -> int:
    """Return `activeDeadlineSeconds` for a Job that is `age` seconds old. The limit that follows from the job's timeout
    includes a margin, so that the executor can stop the pod gracefully first."""
    limits = [age + LEASE_SECONDS]
    if options.timeout:
        limits.append(options.timeout + options.kill_grace + 60)
    if template.deadline is not None:
        limits.append(template.deadline)
    return math.ceil(min(limits))


def make_job_name(job: str, unique: str) -> str:
    """Return a name for a Job. It must also be valid as a label value, and as the prefix of its pods' names."""
    readable = re.sub(r"[^a-z0-9]+", "-", job.lower()).strip("-")[:40].rstrip("-")
    return "-".join(filter(None, ("dkron", readable, unique)))


def _build_env(container: Object, options: KubernetesOptions, context: Context) -> list[Object]:
    """Return a container's variables. The job's and the trigger's variables override the container's own, but dkronpy's
    cluster-wide variables don't."""
    own: list[Object] = container.get("env") or []
    own_names = {variable.get("name") for variable in own}
    overriding = options.env.keys() | context.overrides.keys()
    added_names = [name for name in context.env if name in overriding or name not in own_names]
    added = [{"name": name, "value": _escape(context.env[name])} for name in added_names]
    return [*added, *(variable for variable in own if variable.get("name") not in overriding)]


def _escape(text: str) -> str:
    """Escape a text for Kubernetes, which replaces $(NAME) by a variable, and $$ by $."""
    return text.replace("$", "$$")


def _to_label_value(text: str) -> str:
    return re.sub(r"[^A-Za-z0-9_.-]", "-", text)[:63].strip("-_.")


def _merge_metadata(metadata: Object, labels: Mapping[str, str], annotations: Mapping[str, str]) -> dict[str, Any]:
    return {
        "labels": {**(metadata.get("labels") or {}), **labels},
        "annotations": {**(metadata.get("annotations") or {}), **annotations},
    }


# ---- Follows a Job to its end.

_FIRST_RENEWAL_SECONDS: Final = 10
"""The deadline is first renewed early, so that a missing permission shows at once."""
_RENEWAL_INTERVAL_SECONDS: Final = LEASE_SECONDS / 3
_POD_POLL_INTERVAL_SECONDS: Final = 2.0
"""A pod that is starting or being deleted is also checked without an event, because time limits apply to it."""
_NODE_LOST_SECONDS: Final = 30
"""If a deleted pod outlives its grace period by this long, its node counts as lost."""
_STOP_MARGIN_SECONDS: Final = 5
"""This shorter margin applies while the run is being stopped. It also limits the wait for the remaining output."""
_JOB_STATUS_TIMEOUT_SECONDS: Final = 10
"""How long Kubernetes may take to mark a Job as complete or failed once its pod is removed."""
_JOB_POLL_INTERVAL_SECONDS: Final = 0.25
_COMPLETE_WITHOUT_POD: Final = PodResult(0, "the Job is complete, but its pod was removed: some output may be missing")


class KubernetesJobMonitor:
    """Monitors a created `job`. `deadline` maps the Job's age in seconds to its `activeDeadlineSeconds`."""

    def __init__(
        self, client: KubernetesClient, job: Object, start_timeout: float, deadline: Callable[[float], int]
    ) -> None:
        self._client = client
        self._name: str = job["metadata"]["name"]
        self._uid: str = job["metadata"]["uid"]
        namespace: str = job["metadata"]["namespace"]
        self._pods_path = resource_path(namespace, "pods")
        self._events_path = resource_path(namespace, "events")
        self._job_path = f"{resource_path(namespace, 'jobs')}/{self._name}"
        self._containers = [item["name"] for item in pods.list_container_specs(job["spec"]["template"])]
        self._deadline = deadline
        self._created = time.monotonic()
        self._start_timeout = start_timeout or math.inf
        self._start_deadline = self._created + self._start_timeout
        self._start_problem = ""
        self._pod: Object | None = None
        self._logs: dict[str, ContainerLog] = {}
        self._deletion_deadline = math.inf
        """When a pod that is being deleted must be gone."""
        self._stopping = False
        self._early_result: PodResult | None = None
        """The Job's result, if the Job ended before its pod was seen."""

    async def wait_for_result(self) -> PodResult:
        """Copy the output of the pod's containers, and return how the pod has ended. Raises KubernetesError."""
        copying: dict[str, asyncio.Task[None]] = {}

        def copy(name: str) -> None:
            copying[name] = tasks.create_task(self._logs[name].copy())

        try:
            async with asyncio.TaskGroup() as tasks:
                renewing = tasks.create_task(self._renew_deadline())
                selector = f"job-name={self._name}"
                watching = self._client.watch(
                    self._pods_path, selector, retry_seconds=LEASE_SECONDS, refresh_seconds=self._refresh_seconds
                )
                async with aclosing(watching):
                    ends = (end async for update in watching if (end := await self._on_pods(update, copy)) is not None)
                    end = await anext(ends)
                renewing.cancel()
                for log in self._logs.values():
                    log.complete.set()
                cut_short = self._stopping or time.monotonic() > self._deletion_deadline
                ended = () if cut_short or self._pod is None else pods.list_ended(self._pod)
                await _finish_copying(copying, ended)
        except* KubernetesError as group:
            problem = group.exceptions[0]
        else:
            return end
        raise problem  # outside `except*`, so that callers get a plain exception

    async def stop(self, grace: float) -> bool:
        """Make the pod end within `grace` seconds. Return false if there is no pod yet. Raises KubernetesError."""
        if self._pod is None:
            return False
        self._stopping = True
        seconds = max(1, math.ceil(grace))  # with 0, Kubernetes would forget the pod while it still runs
        self._deletion_deadline = time.monotonic() + seconds + _STOP_MARGIN_SECONDS
        path = f"{self._pods_path}/{self._pod['metadata']['name']}"
        await self._client.call_if_exists("DELETE", path, {"gracePeriodSeconds": seconds}, retry_seconds=grace)
        return True

    def _refresh_seconds(self) -> float | None:
        starting = self._pod is None or (pods.is_pending(self._pod) and not pods.is_initializing(self._pod))
        return _POD_POLL_INTERVAL_SECONDS if starting or self._deletion_deadline < math.inf else None

    async def _on_pods(self, current_pods: Sequence[Object], copy: Callable[[str], None]) -> PodResult | None:
        """Handle the current list of the Job's pods. Return the run's result, or None while the run continues."""
        if self._pod is not None:  # Kubernetes may start a replacement pod, which is ignored
            current_pods = [pod for pod in current_pods if pod["metadata"]["uid"] == self._pod["metadata"]["uid"]]
        if not current_pods:
            return await self._on_no_pod() if self._pod is None else await self._on_pod_removed(self._pod, None)
        pod = self._pod = current_pods[0]
        path = f"{self._pods_path}/{pod['metadata']['name']}"
        for name in pods.list_started(pod):
            if name in self._containers and name not in self._logs:
                prefix = f"[{name}] " if len(self._containers) > 1 else ""
                self._logs[name] = ContainerLog(self._client, path, name, prefix)
                copy(name)
        for name in (pods.list_ended(pod) - pods.list_sidecars(pod)) & self._logs.keys():
            self._logs[name].complete.set()
        end = pods.get_pod_result(pod, self._containers)
        deleted = "deletionTimestamp" in pod["metadata"]
        if end is not None and deleted:
            return end if self._stopping else await self._on_pod_removed(pod, end)
        if end is not None:
            return end if pods.is_settled(pod) else None
        if deleted:
            grace = pod["metadata"].get("deletionGracePeriodSeconds") or 0
            self._deletion_deadline = min(self._deletion_deadline, time.monotonic() + grace + _NODE_LOST_SECONDS)
            if time.monotonic() < self._deletion_deadline:
                return None
            problem = f"the pod does not end, so its node {pod['spec'].get('nodeName', '')} is probably lost"
            return PodResult(1, f"{problem}: {pods.describe_disruption(pod)}")
        # Init containers may work for any time. The start timeout begins again after them.
        if pods.is_initializing(pod):
            self._start_deadline = math.inf
            return None
        self._start_deadline = min(self._start_deadline, time.monotonic() + self._start_timeout)
        return self._check_start(pods.find_start_problem(pod)) if pods.is_pending(pod) else None

    def _check_start(self, problem: PodStartProblem | None) -> PodResult | None:
        """Report why the pod doesn't start. Return a failure if that is permanent, or the start timeout has passed."""
        if problem is not None:
            if problem.is_permanent:
                return PodResult(1, problem.text)
            if not self._start_problem:
                print(f"dkron: waiting: {problem.text}", flush=True)
            if not self._start_problem or "Back-off" not in problem.text:  # "Back-off" would hide the real error
                self._start_problem = problem.text
        if time.monotonic() < self._start_deadline:
            return None
        return PodResult(1, f"the pod has not started in time: {self._start_problem or 'Kubernetes gives no reason'}")

    async def _on_no_pod(self) -> PodResult | None:
        """Check the Job while no pod has been seen. Return the run's result, or None if a pod may still appear."""
        if self._early_result is not None:
            problem = self._early_result.problem or "the pod has failed, and was removed with its output"
            return PodResult(1, problem) if self._early_result.exit_code else _COMPLETE_WITHOUT_POD
        self._early_result = await self._fetch_job_result()
        if self._early_result is not None:
            return None  # list the pods once more: one may have appeared meanwhile
        query = {"fieldSelector": f"involvedObject.uid={self._uid},type=Warning"}
        events = (await self._client.call("GET", self._events_path, retry_seconds=LEASE_SECONDS, **query))["items"]
        start_problem = PodStartProblem(f"the pod can't be created: {events[-1]['message']}") if events else None
        return self._check_start(start_problem)

    async def _on_pod_removed(self, pod: Object, pod_result: PodResult | None) -> PodResult:
        """Return the result for a pod that was deleted. `pod_result` comes from its containers, if their end was seen.
        The Job's status shows whether the pod had finished before the deletion."""
        if self._stopping:
            return PodResult(1)
        limit = time.monotonic() + _JOB_STATUS_TIMEOUT_SECONDS
        while (job_result := await self._fetch_job_result()) is None and time.monotonic() < limit:  # noqa: ASYNC110
            await asyncio.sleep(_JOB_POLL_INTERVAL_SECONDS)  # the service account isn't allowed to watch Jobs
        # A pod that was seen being deleted may exit with 0 at once, and its Job may then count as complete.
        interrupted = self._deletion_deadline < math.inf
        if job_result == PodResult(0) and not interrupted:
            return _COMPLETE_WITHOUT_POD
        reason = f"the pod was removed: {pods.describe_disruption(pod) or 'somebody has deleted it'}"
        return PodResult((pod_result and pod_result.exit_code) or 1, (job_result and job_result.problem) or reason)

    async def _fetch_job_result(self) -> PodResult | None:
        """Return the Job's result, or None while the Job is active."""
        deleted = PodResult(1, f"somebody has deleted the Job {self._name}")
        job = await self._client.call_if_exists("GET", self._job_path, retry_seconds=LEASE_SECONDS)
        if job is None:
            return deleted
        return pods.get_job_result(job) or (deleted if "deletionTimestamp" in job["metadata"] else None)

    async def _renew_deadline(self) -> None:
        """Keep extending the Job's deadline, until it reaches the job's own time limit."""
        last = self._deadline(0)
        await asyncio.sleep(_FIRST_RENEWAL_SECONDS)
        while (new := self._deadline(time.monotonic() - self._created)) > last:
            patch = {"spec": {"activeDeadlineSeconds": new}}
            if await self._client.call_if_exists("PATCH", self._job_path, patch, retry_seconds=LEASE_SECONDS) is None:
                return  # the Job was deleted, which the watch of its pod reports
            last = new
            await asyncio.sleep(_RENEWAL_INTERVAL_SECONDS)


async def _finish_copying(copying: Mapping[str, asyncio.Task[None]], ended: Container[str]) -> None:
    """Wait for all output of the `ended` containers. The others may still run, so they only get a short time."""
    if not copying:
        return
    await asyncio.wait(copying.values(), timeout=_STOP_MARGIN_SECONDS)
    for name, task in copying.items():
        if name not in ended:
            task.cancel()
    await asyncio.wait(copying.values())
