"""Reads the runs of Kubernetes CronJobs, suspends a CronJob when dkronpy takes its job over (a *cutover*), and resumes
it on a rollback. One side runs the fires up to the *cutover time*, and the other side the later fires. Each `subject`
is a dkronpy job with its `counterpart`, the CronJob.

Kubernetes' controller acts on a cached CronJob, so it can start a Job just after a suspension. Therefore no CronJob is
suspended near a fire, and its last fire is only read once the controller has had time to notice. Before a CronJob is
resumed, the cutover time becomes its last fire, so that it catches up nothing. An annotation dates each change."""

import asyncio
import os
import time
from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress
from http import HTTPStatus
from typing import Final

import msgspec
from msgspec.structs import replace

from dkronpy.core.values.times import format_rfc3339
from dkronpy.core.values.units import SECOND, TimeNs
from dkronpy.executors.kubernetes import pod as pods
from dkronpy.features.migration.model.migration import CutoverResult, Fingerprint, MigratingJob, Observation, OldRun
from dkronpy.features.migration.sources.contract import SchedulerDriver
from dkronpy.features.migration.sources.kubernetes.api import CronJobsApi
from dkronpy.features.migration.sources.kubernetes.importer import fingerprint_cron_job, flatten_lists
from dkronpy.features.migration.sources.kubernetes.runs import BatchJob, CronJob, build_observation
from dkronpy.util.files.documents import read_documents
from dkronpy.util.files.text import decode_document
from dkronpy.util.kubernetes.access import KubernetesAccessError, find_access
from dkronpy.util.kubernetes.client import KubernetesClient, KubernetesError

_CONTROLLER_LAG_NS: Final = 10 * SECOND
"""How far the controller may lag behind the API server, and how far its clock may differ from this node's."""
_CALL_TIMEOUT_SECONDS: Final = 15
"""The time limit for one call of the driver, for all its CronJobs together."""
_POD_TIMEOUT_SECONDS: Final = 5
"""The part of that time in which exit codes and logs may be read."""
_MAX_CONCURRENT_CRON_JOBS: Final = 8
_FIXES_BY_STATUS: Final = {
    401: "renew the agent's credentials",
    403: "give the agent the role in deploy/kubernetes/cronjobs.yaml",
}
_EXPECTED_ERRORS: Final = (KubernetesError, KubernetesAccessError, OSError, ValueError, msgspec.DecodeError)


class KubernetesDriver(SchedulerDriver):
    def observe(self, subjects: Sequence[MigratingJob]) -> list[Observation]:
        return asyncio.run(_run_all(subjects, _observe, lambda job, error: Observation(job, problem=_explain(error))))

    def read_definitions(self, subjects: Sequence[MigratingJob]) -> list[dict[str, Fingerprint]]:
        return asyncio.run(_run_all(subjects, _read_definition, lambda *_: {}))

    def read_log(self, data: bytes, subjects: Sequence[MigratingJob], timezone: str) -> list[Observation]:
        fix = "save the output of `kubectl get cronjobs,jobs -o json`"
        try:
            objects = [item for _, item in flatten_lists(read_documents(decode_document(data), "the file"))]
            cron_jobs = msgspec.convert([item for item in objects if item.get("kind") == "CronJob"], list[CronJob])
            jobs = msgspec.convert([item for item in objects if item.get("kind") == "Job"], list[BatchJob])
            times = [item.last_scheduled_at for item in cron_jobs]
            times += [job.run.finished or job.run.started for job in jobs]
            observations = [_observe_saved(subject, cron_jobs, jobs, max(times)) for subject in subjects if times]
        except (ValueError, msgspec.DecodeError) as error:
            raise ValueError(f"{error}: {fix}") from error
        if not times:
            raise ValueError(f"it has no Jobs: {fix}")
        return [observation for observation in observations if observation is not None]

    def check_cutover(self, subjects: Sequence[MigratingJob], *, active: bool) -> list[CutoverResult]:
        return asyncio.run(_run_all(subjects, _check_resume if active else _check_suspend, _to_failure))

    def cut_over(self, subjects: Sequence[MigratingJob], *, active: bool) -> list[CutoverResult]:
        step = _resume if active else _suspend
        return asyncio.run(_run_all(subjects, step, lambda job, error: CutoverResult(job, waiting=_explain(error))))


DRIVER: Final = KubernetesDriver()

# ---- Asks the API server.


async def _run_all[Result](
    subjects: Sequence[MigratingJob],
    step: Callable[[CronJobsApi, MigratingJob], Awaitable[Result]],
    on_error: Callable[[str, Exception], Result],
) -> list[Result]:
    """Run `step` for each subject concurrently. If it fails, the result is `on_error(job name, error)`."""
    kubeconfig = os.environ.get("KUBECONFIG", "").partition(os.pathsep)[0]
    try:
        access = find_access(kubeconfig, "set KUBECONFIG for the agent")
        namespaces = [subject.counterpart.place or access.namespace for subject in subjects]
    except _EXPECTED_ERRORS as error:
        return [on_error(subject.job.name, error) for subject in subjects]
    deadline = asyncio.get_running_loop().time() + _CALL_TIMEOUT_SECONDS
    slots = asyncio.Semaphore(_MAX_CONCURRENT_CRON_JOBS)

    async def run_step(api: CronJobsApi, subject: MigratingJob) -> Result:
        try:
            async with asyncio.timeout_at(deadline), slots:
                return await step(api, subject)
        except TimeoutError:
            problem = f"the API server of Kubernetes took over {_CALL_TIMEOUT_SECONDS}s"
            return on_error(subject.job.name, KubernetesError(problem))
        except _EXPECTED_ERRORS as error:
            return on_error(subject.job.name, error)

    async with KubernetesClient(access) as client:
        apis = {namespace: CronJobsApi(client, namespace) for namespace in namespaces}
        return await asyncio.gather(*map(run_step, (apis[namespace] for namespace in namespaces), subjects))


def _explain(error: Exception) -> str:
    if isinstance(error, msgspec.DecodeError):
        return f"the answer of Kubernetes is unexpected ({error}): check the address of the API server"
    fix = _FIXES_BY_STATUS.get(error.status) if isinstance(error, KubernetesError) else None
    return f"{error}: {fix}" if fix else str(error)


def _to_failure(job: str, error: Exception) -> CutoverResult:
    """Return the result for a failed request: try again later if the error is transient, and otherwise refuse."""
    is_transient = isinstance(error, KubernetesError) and (error.is_transient or error.status == HTTPStatus.CONFLICT)
    return CutoverResult.failure(job, _explain(error), refused=not is_transient)


# ---- Reads the definition and the past runs of a CronJob.


async def _read_definition(api: CronJobsApi, subject: MigratingJob) -> dict[str, Fingerprint]:
    name = subject.counterpart.name
    manifest = await api.read_manifest(name)
    return {} if manifest is None else {name: fingerprint_cron_job(manifest)}


async def _observe(api: CronJobsApi, subject: MigratingJob) -> Observation:
    until = api.listed_at - _CONTROLLER_LAG_NS
    cron_job, jobs = await api.look_up(subject.counterpart.name)
    if cron_job is None:
        return subject.absence(until)
    observation = build_observation(subject, cron_job, jobs, until)
    ended = {job.fire: job for job in jobs if not job.run.running}
    runs = [await _add_pod_result(api, run, ended[run.fire]) if run.fire in ended else run for run in observation.runs]
    return replace(observation, runs=tuple(runs))


async def _add_pod_result(api: CronJobsApi, run: OldRun, job: BatchJob) -> OldRun:
    """Add the exit code and the output of the Job's last pod, if possible. The pod or its node may be gone or slow, and
    the permission to read pods is optional."""
    with suppress(KubernetesError, TimeoutError):
        async with asyncio.timeout(_POD_TIMEOUT_SECONDS - (time.time_ns() - api.listed_at) / SECOND):
            pod = await api.fetch_last_pod(job)
            names = [container["name"] for container in pod["spec"]["containers"]] if pod else []
            if pod and pods.list_ended(pod) and (end := pods.get_pod_result(pod, names)):
                run = replace(run, exit_code=end.exit_code)
                if len(names) == 1:
                    run = replace(run, output=await api.fetch_log_tail(pod["metadata"]["name"], names[0]))
    return run


def _observe_saved(
    subject: MigratingJob, cron_jobs: Sequence[CronJob], jobs: Sequence[BatchJob], until: TimeNs
) -> Observation | None:
    """Return a CronJob's runs from the objects in a saved file, or None if the file doesn't mention the CronJob."""
    name = subject.counterpart.name
    namespace = subject.counterpart.place
    own_jobs = [job for job in jobs if job.cron_job == name and namespace in ("", job.metadata.namespace)]
    matches = [item for item in cron_jobs if item.metadata.name == name and namespace in ("", item.metadata.namespace)]
    if len({item.metadata.namespace for item in (*own_jobs, *matches)}) > 1:
        problem = f"several namespaces have a CronJob {name}: save only the Jobs of one"
        return Observation(subject.job.name, problem=problem)
    if matches:
        return build_observation(subject, matches[0], own_jobs, until)
    if not own_jobs:
        return None
    oldest = min(job.fire or job.run.started for job in own_jobs)
    subject = replace(subject, since=max(subject.since, oldest - 1))
    return build_observation(subject, CronJob.make_placeholder(subject), own_jobs, until)


# ---- Suspends and resumes a CronJob.


async def _check_suspend(api: CronJobsApi, subject: MigratingJob) -> CutoverResult:
    job = subject.job.name
    cron_job, jobs = await api.look_up(subject.counterpart.name)
    if cron_job is None:
        return CutoverResult(job, absent=True)
    now = time.time_ns()
    if not cron_job.spec.suspend:
        await api.set_suspended(cron_job, now, suspend=True, dry_run=True)
    reason = _describe_running_job(subject, jobs) or _describe_pending_fire(cron_job, jobs, now, now)
    return CutoverResult(job, waiting=reason)


async def _suspend(api: CronJobsApi, subject: MigratingJob) -> CutoverResult:
    """Suspend a CronJob. The caller repeats this call until the result has the cutover time."""
    job = subject.job.name
    cron_job, jobs = await api.look_up(subject.counterpart.name)
    if cron_job is None:
        return CutoverResult(job, absent=True)
    if not cron_job.spec.suspend:
        now = time.time_ns()
        if busy := _describe_pending_fire(cron_job, jobs, subject.since, now):
            return CutoverResult(job, waiting=busy)
        try:
            cron_job = await api.set_suspended(cron_job, now, suspend=True)
        except KubernetesError as error:
            return _to_failure(job, error)
    last_fire = cron_job.last_fire(jobs)
    noticed_at = cron_job.cutover_at + _CONTROLLER_LAG_NS
    next_fires = cron_job.fires(max(last_fire, subject.since), 1)
    may_fire = next_fires is None or any(fire <= noticed_at for fire in next_fires)
    if may_fire and api.listed_at < noticed_at + _CONTROLLER_LAG_NS:
        return CutoverResult(job, waiting="the controller may still start a Job")
    if in_flight := _describe_running_job(subject, jobs):
        return CutoverResult(job, waiting=in_flight)
    return CutoverResult(job, cut=max(last_fire, subject.since))


async def _check_resume(api: CronJobsApi, subject: MigratingJob) -> CutoverResult:
    cron_job, _ = await api.look_up(subject.counterpart.name)
    if cron_job is None:
        return CutoverResult(subject.job.name, absent=True)
    if cron_job.spec.suspend:
        await api.set_last_fire(cron_job, time.time_ns(), dry_run=True)
        await api.set_suspended(cron_job, time.time_ns(), suspend=False, dry_run=True)
    return CutoverResult(subject.job.name)


async def _resume(api: CronJobsApi, subject: MigratingJob) -> CutoverResult:
    cron_job, _ = await api.look_up(subject.counterpart.name)
    if cron_job is None:
        return CutoverResult(subject.job.name, absent=True)
    if cron_job.spec.suspend:
        cutover_time = max(time.time_ns(), subject.since, cron_job.last_scheduled_at)
        try:
            # The last fire is set first, so that the resumed CronJob doesn't repeat fires that dkronpy has run.
            cron_job = await api.set_last_fire(cron_job, cutover_time)
            cron_job = await api.set_suspended(cron_job, cutover_time, suspend=False)
        except KubernetesError as error:
            return _to_failure(subject.job.name, error)
    return CutoverResult(subject.job.name, cut=max(cron_job.cutover_at, subject.since))


def _describe_pending_fire(cron_job: CronJob, jobs: Sequence[BatchJob], since: TimeNs, now: TimeNs) -> str:
    """Return why a CronJob can't be suspended now, or "". It must first start all its fires up to `since`."""
    fire = None if cron_job.spec.suspend else cron_job.next_fire(jobs, now)
    if fire is not None and (fire <= since or abs(fire - now) <= _CONTROLLER_LAG_NS):
        return f"the CronJob has yet to start its run of {format_rfc3339(fire)}"
    return ""


def _describe_running_job(subject: MigratingJob, jobs: Sequence[BatchJob]) -> str:
    running = [job.metadata.name for job in jobs if job.run.running]
    return f"the Job {running[0]} is still running" if running and not subject.job.may_overlap else ""
