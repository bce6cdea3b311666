"""Watches and switches the CronJobs of Kubernetes.

The controller acts on a copy of a CronJob, so it can start a Job just after the CronJob was suspended. That is why no
CronJob is suspended near a fire, and why the cut, its last fire, is only read when the controller has had time to
notice. Before a CronJob is resumed, its status gets the cut as its last fire, so that it catches up none. An annotation
keeps the time of each switch for whoever asks later."""

from __future__ import annotations

import asyncio
import os
import time
from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress
from typing import Final, TypeVar

import msgspec
from msgspec.structs import replace

from dkronpy.cluster.discovery.kubeconfig import find_access
from dkronpy.cluster.discovery.providers import DiscoveryError
from dkronpy.core.values.times import rfc3339
from dkronpy.core.values.units import SECOND
from dkronpy.executors.kubernetes import pod as pods
from dkronpy.executors.kubernetes.cluster import ApiError, Cluster
from dkronpy.features.migration.model.move import Observation, OldRun, Subject, Switched
from dkronpy.features.migration.sources.contract import Driver
from dkronpy.features.migration.sources.kubernetes.api import CronJobsApi
from dkronpy.features.migration.sources.kubernetes.importer import listed_objects
from dkronpy.features.migration.sources.kubernetes.runs import BatchJob, CronJob, observation_of
from dkronpy.util.files.documents import read_documents
from dkronpy.util.files.text import decoded

_MARGIN: Final = 10 * SECOND
"""How far the controller may lag behind the API server, and its clock differ from this one."""
_TIME_LIMIT: Final = 15
"""How many seconds a question may take."""
_FOR_PODS: Final = 5
"""How many of them exit codes and outputs may take."""
_AT_ONCE: Final = 8
"""How many CronJobs are worked on at the same time."""
_CONFLICT: Final = 409
_FIXES: Final = {
    401: "renew the agent's credentials",
    403: "give the agent the role in deploy/kubernetes/cronjobs.yaml",
}
_FAULTS: Final = (ApiError, DiscoveryError, OSError, ValueError, msgspec.DecodeError)

_Result = TypeVar("_Result")


class KubernetesDriver(Driver):
    def observe(self, subjects: Sequence[Subject]) -> list[Observation]:
        return asyncio.run(_each(subjects, _observe, lambda job, error: Observation(job, problem=_explained(error))))

    def read(self, data: bytes, subjects: Sequence[Subject], timezone: str) -> list[Observation]:
        fix = "save the output of `kubectl get cronjobs,jobs -o json`"
        try:
            objects = [one for _, one in listed_objects(read_documents(decoded(data), "the file"))]
            cron_jobs = msgspec.convert([one for one in objects if one.get("kind") == "CronJob"], list[CronJob])
            jobs = msgspec.convert([one for one in objects if one.get("kind") == "Job"], list[BatchJob])
            times = [*(one.scheduled for one in cron_jobs), *(job.run.finished or job.run.started for job in jobs)]
            observations = [_read(subject, cron_jobs, jobs, max(times)) for subject in subjects if times]
        except (ValueError, msgspec.DecodeError) as error:
            raise ValueError(f"{error}: {fix}") from error
        if not times:
            raise ValueError(f"it has no Jobs: {fix}")
        return [observation for observation in observations if observation is not None]

    def check(self, subjects: Sequence[Subject], *, active: bool) -> list[Switched]:
        return asyncio.run(_each(subjects, _check_resume if active else _check_stop, _failure))

    def switch(self, subjects: Sequence[Subject], *, active: bool) -> list[Switched]:
        step = _resume if active else _stop
        return asyncio.run(_each(subjects, step, lambda job, error: Switched(job, waiting=_explained(error))))


DRIVER: Final = KubernetesDriver()

# ---- Asks the API server.


async def _each(
    subjects: Sequence[Subject],
    step: Callable[[CronJobsApi, Subject], Awaitable[_Result]],
    failed: Callable[[str, Exception], _Result],
) -> list[_Result]:
    """Take a step for each subject. `failed` gets the job's name and what went wrong."""
    kubeconfig = os.environ.get("KUBECONFIG", "").partition(os.pathsep)[0]
    try:
        access, tls = find_access(kubeconfig, "set KUBECONFIG for the agent")
        namespaces = [subject.counterpart.place or access.namespace for subject in subjects]
    except _FAULTS as error:
        return [failed(subject.job.name, error) for subject in subjects]
    deadline, places = asyncio.get_running_loop().time() + _TIME_LIMIT, asyncio.Semaphore(_AT_ONCE)

    async def take(api: CronJobsApi, subject: Subject) -> _Result:
        try:
            async with asyncio.timeout_at(deadline), places:
                return await step(api, subject)
        except TimeoutError:
            return failed(subject.job.name, ApiError(f"the API server of Kubernetes took over {_TIME_LIMIT}s"))
        except _FAULTS as error:
            return failed(subject.job.name, error)

    async with Cluster(access, tls) as cluster:
        apis = {namespace: CronJobsApi(cluster, namespace) for namespace in namespaces}
        return await asyncio.gather(*map(take, (apis[namespace] for namespace in namespaces), subjects))


def _explained(error: Exception) -> str:
    if isinstance(error, msgspec.DecodeError):
        return f"the answer of Kubernetes is unexpected ({error}): check the address of the API server"
    fix = _FIXES.get(error.status) if isinstance(error, ApiError) else None
    return f"{error}: {fix}" if fix else str(error)


def _failure(job: str, error: Exception) -> Switched:
    """Return the result of a request that has failed, while the CronJob is known to be as it was."""
    if isinstance(error, ApiError) and (error.passing or error.status == _CONFLICT):
        return Switched(job, waiting=_explained(error))
    return Switched(job, refused=_explained(error))


# ---- What a CronJob did.


async def _observe(api: CronJobsApi, subject: Subject) -> Observation:
    until = api.listed - _MARGIN
    cron_job, jobs = await api.look_up(subject.counterpart.name)
    if cron_job is None:
        return Observation(subject.job.name, subject.since, max(subject.since, until), absent=True)
    observation = observation_of(subject, cron_job, jobs, until)
    ended = {job.fire: job for job in jobs if not job.run.running}
    runs = [await _with_result(api, run, ended[run.fire]) if run.fire in ended else run for run in observation.runs]
    return replace(observation, runs=tuple(runs))


async def _with_result(api: CronJobsApi, run: OldRun, job: BatchJob) -> OldRun:
    """Add the exit code and the output of the Job's last pod, as far as they can be had: the pod or its node may be
    gone or slow, and the agent needs no right to see them."""
    with suppress(ApiError, TimeoutError):
        async with asyncio.timeout(_FOR_PODS - (time.time_ns() - api.listed) / SECOND):
            pod = await api.last_pod(job)
            names = [container["name"] for container in pod["spec"]["containers"]] if pod else []
            if pod and pods.ended(pod) and (end := pods.end(pod, names)):
                run = replace(run, exit_code=end.exit_code)
                if len(names) == 1:
                    run = replace(run, output=await api.log_tail(pod["metadata"]["name"], names[0]))
    return run


def _read(subject: Subject, cron_jobs: Sequence[CronJob], jobs: Sequence[BatchJob], until: int) -> Observation | None:
    """Return what a file says about a CronJob; None if it doesn't mention it."""
    name, place = subject.counterpart.name, subject.counterpart.place
    own = [job for job in jobs if job.cron_job == name and place in ("", job.metadata.namespace)]
    named = [one for one in cron_jobs if one.metadata.name == name and place in ("", one.metadata.namespace)]
    if len({one.metadata.namespace for one in (*own, *named)}) > 1:
        problem = f"several namespaces have a CronJob {name}: save only the Jobs of one"
        return Observation(subject.job.name, problem=problem)
    if named:
        return observation_of(subject, named[0], own, until)
    if not own:
        return None
    oldest = min(job.fire or job.run.started for job in own)
    return observation_of(replace(subject, since=max(subject.since, oldest - 1)), CronJob.guessed(subject), own, until)


# ---- Suspends and resumes a CronJob.


async def _check_stop(api: CronJobsApi, subject: Subject) -> Switched:
    job = subject.job.name
    cron_job, jobs = await api.look_up(subject.counterpart.name)
    if cron_job is None:
        return Switched(job, absent=True)
    now = time.time_ns()
    if not cron_job.spec.suspend:
        await api.set_suspended(cron_job, now, suspend=True, dry_run=True)
    return Switched(job, waiting=_in_flight(subject, jobs) or _busy(cron_job, jobs, now, now))


async def _stop(api: CronJobsApi, subject: Subject) -> Switched:
    job = subject.job.name
    cron_job, jobs = await api.look_up(subject.counterpart.name)
    if cron_job is None:
        return Switched(job, absent=True)
    if not cron_job.spec.suspend:
        now = time.time_ns()
        if busy := _busy(cron_job, jobs, subject.since, now):
            return Switched(job, waiting=busy)
        try:
            cron_job = await api.set_suspended(cron_job, now, suspend=True)
        except ApiError as error:
            return _failure(job, error)
    last, noticed = cron_job.last_fire(jobs), cron_job.switched + _MARGIN
    coming = cron_job.fires(max(last, subject.since), 1)
    if api.listed < noticed + _MARGIN and (coming is None or any(fire <= noticed for fire in coming)):
        return Switched(job, waiting="the controller may still start a Job")
    if in_flight := _in_flight(subject, jobs):
        return Switched(job, waiting=in_flight)
    return Switched(job, cut=max(last, subject.since))


async def _check_resume(api: CronJobsApi, subject: Subject) -> Switched:
    cron_job, _ = await api.look_up(subject.counterpart.name)
    if cron_job is None:
        return Switched(subject.job.name, absent=True)
    if cron_job.spec.suspend:
        await api.set_last_fire(cron_job, time.time_ns(), dry_run=True)
        await api.set_suspended(cron_job, time.time_ns(), suspend=False, dry_run=True)
    return Switched(subject.job.name)


async def _resume(api: CronJobsApi, subject: Subject) -> Switched:
    cron_job, _ = await api.look_up(subject.counterpart.name)
    if cron_job is None:
        return Switched(subject.job.name, absent=True)
    if cron_job.spec.suspend:
        cut = max(time.time_ns(), subject.since, cron_job.scheduled)
        try:
            cron_job = await api.set_suspended(await api.set_last_fire(cron_job, cut), cut, suspend=False)
        except ApiError as error:
            return _failure(subject.job.name, error)
    return Switched(subject.job.name, cut=max(cron_job.switched, subject.since))


def _busy(cron_job: CronJob, jobs: Sequence[BatchJob], since: int, now: int) -> str:
    """Return why a CronJob can't be suspended now. It has to start its fires up to `since`."""
    fire = None if cron_job.spec.suspend else cron_job.next_fire(jobs, now)
    if fire is not None and (fire <= since or abs(fire - now) <= _MARGIN):
        return f"the CronJob has yet to start its fire of {rfc3339(fire)}"
    return ""


def _in_flight(subject: Subject, jobs: Sequence[BatchJob]) -> str:
    running = [job.metadata.name for job in jobs if job.run.running]
    return f"the Job {running[0]} is still running" if running and not subject.job.may_overlap else ""
