"""Starts the task of a run once, follows it to its end, and stops it if the run is stopped."""

from __future__ import annotations

import asyncio
import math
import secrets
import time
from typing import Final

from dkronpy.executors.contract import Context, Failed
from dkronpy.executors.ecs.aws import Aws, AwsError
from dkronpy.executors.ecs.definition import task_definition
from dkronpy.executors.ecs.logs import CloudWatchLog, logs_of
from dkronpy.executors.ecs.options import EcsOptions, Json
from dkronpy.executors.ecs.task import run_request, task_end
from dkronpy.executors.owner import is_gone, this_run

LOOK: Final = 3.0
"""Seconds between two looks at a task and its logs."""
PATIENCE: Final = 60.0
"""How long, in seconds, AWS may be away before the task starts and after it has ended."""
OUTAGE: Final = 900.0
"""The same while the task runs, and how long ECS may deny that it exists: it learns of a new one with a delay."""
HURRY: Final = 7.0
"""How long, in seconds, a run may outlast its grace to have the task stopped. The runner kills it after 10."""
ATTEMPT: Final = 6.0
"""The unit of `maxAttempts`, in seconds."""
_MINE: Final = "dkron-"
"""How `startedBy` begins. The run's mark follows."""


class EcsRun:
    """Raises Failed."""

    def __init__(self, options: EcsOptions, context: Context) -> None:
        self._options = options
        self._context = context
        self._aws = Aws(options.region)
        self._started_by = _MINE + this_run().mark
        self._limit: asyncio.Timeout | None = None
        """Ends a run that is being stopped. It is there while there may be a task."""
        self._stopped = asyncio.Event()
        self._end_by = math.inf
        """When the grace of a stopped run ends, by the loop's clock."""
        self._left = f"a task may have started: look for one that was started by {self._started_by}"
        """What is left behind if the run ends now."""

    async def exit_code(self) -> int:
        """Run the task, and return the exit code. Raises Failed."""
        async with self._aws:
            try:
                definition = await task_definition(self._aws, self._options, PATIENCE)
            except AwsError as error:
                raise Failed(str(error)) from error
            request = run_request(self._options, self._context, definition)
            await self._stop_left_behind(definition["family"])
            try:
                async with asyncio.timeout(None) as self._limit:
                    return await self._follow(await self._start(request), definition)
            except TimeoutError:
                raise Failed(f"AWS does not answer in time; {self._left}") from None
            finally:
                self._limit = None

    def stop(self, grace: float) -> bool:
        """Have the task stopped, and wait for that at most `grace` seconds. Return whether there may be one."""
        if self._limit is None:
            return False
        self._stopped.set()
        self._end_by = min(self._end_by, asyncio.get_running_loop().time() + grace)
        if not self._limit.expired():
            self._limit.reschedule(self._end_by + HURRY)
        return True

    async def _start(self, request: Json) -> Json:
        # However often ECS gets a request with the same token, it starts one task.
        request = {**request, "clientToken": secrets.token_hex(16), "startedBy": self._started_by}
        try:
            answer = await self._aws.call("ecs:RunTask", request, patience=PATIENCE)
        except AwsError as error:
            raise Failed(f"{error}; {self._left}" if error.unclear else str(error)) from error
        if not answer.get("tasks"):
            reasons = (f"{each.get('reason', '')} {each.get('detail', '')}" for each in answer.get("failures", ()))
            raise Failed(f"ECS can't place the task: {'; '.join(map(str.strip, reasons))}")
        self._left = f"the task {answer['tasks'][0]['taskArn']} may still run"
        return answer["tasks"][0]

    async def _follow(self, task: Json, definition: Json) -> int:
        if not (logs := logs_of(self._aws, definition)):
            print("dkron: the task's output is not here: none of its containers has the log driver awslogs")
        ending = asyncio.create_task(self._last_state(task, logs))
        stopped = asyncio.create_task(self._stopped.wait())
        allowed = self._options.max_attempts * ATTEMPT
        try:
            in_time, _ = await asyncio.wait((ending, stopped), timeout=allowed or None, return_when="FIRST_COMPLETED")
            if not ending.done():
                if not in_time:
                    self.stop(self._options.kill_grace)
                await self._stop_task(task["taskArn"], "its run was stopped", PATIENCE)
                while not ending.done() and (left := self._end_by - asyncio.get_running_loop().time()) > 0:
                    await asyncio.wait((ending,), timeout=min(left, LOOK))  # another stop may shorten the grace
            last = ending.result() if ending.done() else None
        except AwsError as error:
            print(f"dkron: the task can't be followed: {error}")
            await self._stop_task(task["taskArn"], "its run can't follow it", PATIENCE)
            return 1
        finally:
            ending.cancel()
            stopped.cancel()
            await asyncio.wait((ending, stopped))
        if not in_time:
            raise Failed(f"the task has taken more than {allowed:g} s, so it was stopped: raise maxAttempts")
        if last is None:
            raise Failed("the run does not wait any longer for the task, which ECS is stopping")
        end = task_end(last, definition, self._options.service)
        if end.problem:
            print(f"dkron: {end.problem}")
        return end.exit_code

    async def _last_state(self, task: Json, logs: list[CloudWatchLog]) -> Json:
        """Copy the task's logs, and return the task once it has stopped. Raises AwsError and Failed."""
        seen = time.monotonic()
        while task.get("lastStatus") not in ("STOPPED", "DELETED"):
            await asyncio.sleep(LOOK)
            if described := await self._described([task["taskArn"]], OUTAGE):
                task, seen = described[0], time.monotonic()
            elif time.monotonic() - seen > OUTAGE:
                raise Failed(f"ECS does not know the task {task['taskArn']}, so nobody knows how it has ended")
            for log in logs:
                await log.copy(task, 0)
        while logs:  # the last lines may take a while to show
            await asyncio.sleep(LOOK)
            if not any([await log.copy(task, PATIENCE) for log in logs]):
                break
        for problem in filter(None, (log.problem for log in logs)):
            print(f"dkron: {problem}")
        return task

    async def _described(self, tasks: list[str], patience: float) -> list[Json]:
        request = {"cluster": self._options.cluster, "tasks": tasks}
        return (await self._aws.call("ecs:DescribeTasks", request, patience=patience)).get("tasks", [])

    async def _stop_task(self, task: str, why: str, patience: float) -> None:
        """Raises Failed."""
        request = {"cluster": self._options.cluster, "task": task, "reason": f"dkron: {why}"}
        deadline = time.monotonic() + patience
        while True:
            try:
                await self._aws.call("ecs:StopTask", request, patience=patience)
                return
            except AwsError as error:
                too_new = error.code == "InvalidParameterException"  # "The referenced task was not found"
                if not too_new or time.monotonic() >= deadline:
                    raise Failed(f"the task {task} can't be stopped, and may still run: {error}") from error
            await asyncio.sleep(LOOK / 3)

    async def _stop_left_behind(self, family: str) -> None:
        """Stop the tasks of this family whose runs on this node were killed."""
        request: Json = {"cluster": self._options.cluster, "family": family}
        try:
            while True:
                page = await self._aws.call("ecs:ListTasks", request, patience=0)
                for task in await self._described(page["taskArns"], 0) if page["taskArns"] else ():
                    owner: str = task.get("startedBy", "")
                    if owner.startswith(f"{_MINE}{this_run().spool}-") and is_gone(owner.removeprefix(_MINE)):
                        await self._stop_task(task["taskArn"], "the process of its run is gone", 0)
                        print(f"dkron: stopped the task {task['taskArn']}, which an earlier run has left behind")
                if not page.get("nextToken"):
                    return
                request = {**request, "nextToken": page["nextToken"]}
        except (AwsError, Failed) as error:
            print(f"dkron: can't clean up after earlier runs: {error}")
