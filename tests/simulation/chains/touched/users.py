"""Users who touch a chain while it runs. They act only through the API, and write down what they did."""

import asyncio
import random
from collections.abc import Callable, Collection
from contextlib import AbstractContextManager
from datetime import UTC, datetime
from pathlib import Path
from tempfile import TemporaryDirectory
from unittest.mock import patch

from dkronpy.util.threads import DaemonThreadPool
from tests.simulation.chains.touched.chain_api import ChainApi
from tests.simulation.chains.touched.cluster import BEGINNING, Cluster, now
from tests.simulation.chains.touched.drawing import ROLE, Author, write_file
from tests.simulation.chains.touched.story import CHAIN, Reading, Start, Story, identify
from tests.support.virtual_time import on_virtual_clocks

TOUCHES = (
    "apply", "stop_apply", "run_step", "rerun", "rerun_step", "kill", "kill_step", "delete", "restore", "freeze",
    "fail_over",
)  # fmt: skip
"""Methods of `Users`. Apart from these, users only start runs, answer approvals and read states."""
_RARE = {"delete": 0.3, "restore": 0.7, "freeze": 0.5, "run_step": 0.5}
_FIRES = range(0, 60, 12)
_SCHEDULE = "*/12 0 9 * * *"
_LAST_TOUCH = 60
_PATIENCE_SECONDS = 45
"""After so long without a start, every window and approval has expired."""
_MAX_NIGHTS = 12
_QUIET_SECONDS = 0.5


async def _run_on_loop[T](_pool: DaemonThreadPool, work: Callable[..., T], /, *args: object, **kwargs: object) -> T:
    """The virtual clock would run away while a real thread compiles a calendar."""
    return await asyncio.to_thread(work, *args, **kwargs)


def without_threads() -> AbstractContextManager[object]:
    return patch.object(DaemonThreadPool, "run", _run_on_loop)


def play(seed: int, touches: Collection[str] = TOUCHES) -> Story:
    story = Story()

    @on_virtual_clocks
    async def main(directory: Path) -> None:
        await asyncio.sleep(-2 - now())
        async with asyncio.timeout(2000):
            await Users(seed, story, Cluster(seed, directory, story.ledger), touches).work()

    with TemporaryDirectory() as directory, without_threads():
        main(Path(directory))
    return story


class Users:
    def __init__(self, seed: int, story: Story, cluster: Cluster, touches: Collection[str]) -> None:
        self._rng = rng = random.Random(seed)
        self._story = story
        self._cluster = cluster
        self._call = cluster.call
        self._chain = ChainApi(cluster)
        self._author = Author(rng)
        # Each seed leaves some out, so that the rarer faults don't hide behind the common ones.
        self._touches = [each for each in touches if rng.random() < 0.6] or [*touches]
        self._concurrency = rng.choice(["allow", "allow", "forbid", "queue"])
        self._backed_up: frozenset[int] | None = None
        self._is_server_lost = False
        story.may_skip = self._concurrency != "allow"
        story.starts += [Start(fire, fire) for fire in _FIRES]
        story.notes += [(fire, f"night {fire} fires") for fire in _FIRES]

    async def work(self) -> None:
        async with self._cluster.running():
            (await self._call("PUT", f"/v1/roles/{ROLE}", {"level": "viewer", "jobs": [f"{CHAIN}*"]})).require()
            self._note(f"concurrency is {self._concurrency}")
            await self.apply()
            assert self._in_force == {1}, self._story.tell()
            await self._touch_until_done()
        while self._is_server_lost:
            self._is_server_lost = False
            self._story.restores.append(now())  # A fire during the restore belongs to the new server.
            await self._cluster.restore()
            self._note("restore the backup")
            self._story.in_force.append((now(), self._backed_up))
            self._backed_up = None
            async with self._cluster.running():
                await self._touch_until_done()

    async def _touch_until_done(self) -> None:
        rng = self._rng
        weights = {"run": 1, "read": 1} | {each: 5 * _RARE.get(each, 1) / len(self._touches) for each in self._touches}
        while now() < _LAST_TOUCH:
            await asyncio.sleep(rng.uniform(0.1, 4))
            await getattr(self, rng.choices([*weights], [*weights.values()])[0])()
            if self._is_server_lost:
                return
            await self._answer(0.4)
        calm = 0
        while calm < 2 and self._seconds_without_news() < _PATIENCE_SECONDS:
            await asyncio.sleep(3 if self._seconds_without_news() < 10 else 15)
            await self._answer(1)
            if not self._cluster.node.running:
                calm = calm + 1 if all(each.has_ended for each in await self.read()) else 0

    def _seconds_without_news(self) -> float:
        story = self._story
        return now() - max(_LAST_TOUCH, story.notes[-1][0], *(each.end for each in story.ledger))

    def _note(self, text: str, at: float | None = None) -> None:
        self._story.notes.append((now() if at is None else at, text))

    @property
    def _in_force(self) -> frozenset[int]:
        return self._story.in_force[-1][1] if self._story.in_force else frozenset()

    # ---- what users do in any case

    async def run(self, step: str = "") -> None:
        await asyncio.sleep(1.1 - now() % 1 if now() % 1 > 0.9 else 0)  # The second must be that of the request.
        at, nights = now(), {each.night for each in self._story.starts}
        if at > 0 and int(at) not in nights and len(nights) < _MAX_NIGHTS:
            answer = await (self._call("POST", f"/v1/jobs/{CHAIN}-{step}/run") if step else self._chain.run())
            self._note(f"run night {int(at)} by hand{step and ' from '}{step}: {answer}", at)
            if answer.ok:
                self._story.starts.append(Start(at, int(at), "run", step))

    async def read(self) -> list[Reading]:
        states = await self._chain.read_states()
        readings = [Reading(now(), night, state) for night, state in states.items()]
        self._story.readings += readings
        return readings

    async def _answer(self, chance: float) -> None:
        approvals = (await self._call("GET", "/v1/approvals")).require()
        for waiting in sorted(approvals, key=lambda each: (each["job_name"], each["run_id"])):
            if self._rng.random() < chance:
                job, run_id = waiting["job_name"], waiting["run_id"]
                verb = "approve" if self._rng.random() < 0.85 else "reject"
                if verb == "approve":
                    self._story.approved.add((identify(job.removeprefix(f"{CHAIN}-")), int(run_id)))
                at = now()
                self._note(f"{verb} {job}: {await self._call('POST', f'/v1/jobs/{job}/runs/{run_id}/{verb}')}", at)

    # ---- touches

    async def apply(self, commits: int = 0) -> None:
        """Apply a new version, and stop after so many `commits`, if any."""
        story, before, at = self._story, self._in_force, now()
        number = len(story.versions) + 1
        old = story.versions[max(before, default=number - 1)] if story.versions else ()
        new = story.versions[number] = self._author.edit(old, number) if old else self._author.draw()
        former = {identify(step.label): step.label for step in old}
        renames = {
            each.label: was for each in new if (was := former.get(identify(each.label), each.label)) != each.label
        }
        file = write_file(new, renames, schedule=_SCHEDULE, timezone="UTC", concurrency=self._concurrency)
        story.in_force.append((at, before | {number}))
        request = asyncio.create_task(self._chain.apply(file))

        def count_commit() -> None:
            nonlocal commits
            if not (commits := commits - 1):
                request.cancel()

        self._cluster.on_job_commit = count_commit
        await asyncio.wait([request])
        self._cluster.on_job_commit = lambda: None
        if request.cancelled():
            outcome = "stopped"
        elif not (answer := request.result()).ok:
            outcome = str(answer)
            story.in_force.append((now(), before))
        elif not (outcome := "; ".join(row["problem"] for row in answer.body if "problem" in row)):
            story.in_force.append((now(), frozenset({number})))
        self._note(f"apply v{number} = {' '.join(map(str, new))}: {outcome or 'ok'}", at)

    async def stop_apply(self) -> None:
        await self.apply(commits=self._rng.randint(1, 3))

    async def run_step(self) -> None:
        if len(self._in_force) == 1:
            steps = self._story.versions[max(self._in_force)]
            await self.run(
                self._rng.choice([each.label for each in steps if not (each.is_handler or each.needs_approval)])
            )

    async def rerun(self) -> None:
        failed = {each.night for each in await self.read() if each.state != "success"}
        if nights := [night for night in self._nights_to_rerun() if night in failed]:
            night, at = self._rng.choice(nights), now()
            answer = await self._chain.rerun(night)
            self._note(f"rerun night {night}: {answer}", at)
            if answer.ok:
                self._story.starts.append(Start(at, night, "rerun"))

    async def rerun_step(self) -> None:
        await self.read()
        nights = self._nights_to_rerun()[-2:]
        if entries := [each for each in self._story.ledger if each.night in nights and each.end < now()]:
            entry, at = self._rng.choice(entries), now()
            path = f"/v1/jobs/{CHAIN}-{entry.label}/runs/{entry.run_id}/rerun"
            answer = await self._call("POST", path, {"nodes": "all"})
            self._note(f"rerun night {entry.night} from {entry.label}: {answer}", at)
            if answer.ok:
                self._story.starts.append(Start(at, entry.night, "rerun", entry.label))

    def _nights_to_rerun(self) -> list[int]:
        """Leave out nights in which a step or a try may be about to start, because the ledger can't say to which try a
        step belongs, and those whose history may be gone."""
        story = self._story
        moments = [self._cluster.leads_since, *(at for at, _ in story.notes if at <= now())]
        if max(moments) > now() - _QUIET_SECONDS or any(abs(end - now()) < _QUIET_SECONDS for _, end in story.freezes):
            return []
        if any(abs(each.end - now()) < _QUIET_SECONDS for each in story.ledger):
            return []
        since = max((*story.deletions, *story.restores), default=-1)
        asked = {each.night: each.at for each in story.starts}
        return sorted(
            {each.night for each in story.ledger if each.night > since and each.start >= asked.get(each.night, 0)}
        )

    async def kill(self) -> None:
        if nights := [each.night for each in await self.read() if not each.has_ended]:
            night, at = self._rng.choice(nights), now()
            answer = await self._chain.kill(night)
            self._note(f"kill night {night}: {answer}", at)
            if answer.ok:
                self._story.kills.append((at, night))

    async def kill_step(self) -> None:
        if running := [*self._cluster.node.running]:
            key = self._rng.choice(running)
            answer = await self._call("POST", f"/v1/jobs/{key.job}/executions/{key.id}/kill")
            self._note(f"kill {key.job}: {answer}")

    async def delete(self) -> None:
        await self.read()
        answer = await self._chain.delete()
        self._note(f"delete: {answer}")
        if answer.ok:
            self._story.deletions.append(now())
            self._story.in_force.append((now(), frozenset()))
            await asyncio.sleep(self._rng.uniform(0.1, 3))
            await self.apply()

    async def restore(self) -> None:
        """Take a backup. If there is one, lose the server."""
        if self._backed_up is not None:
            await self.read()
            self._is_server_lost = True
        elif now() > self._cluster.leads_since + _QUIET_SECONDS:  # A backup is refused while a job is being renamed.
            await self._cluster.back_up()
            self._note("take a backup")
            self._backed_up = self._in_force

    async def freeze(self) -> None:
        start = int(now())
        end = start + self._rng.choice([4, 15])
        times = [datetime.fromtimestamp(BEGINNING + each, UTC).isoformat() for each in (start, end)]
        calendar = {"all_jobs": True, "blackouts": [{"start": times[0], "end": times[1]}]}
        (await self._call("PUT", f"/v1/calendars/freeze{len(self._story.freezes)}", calendar)).require()
        self._story.freezes.append((now(), end))
        self._note(f"freeze until {end}")

    async def fail_over(self) -> None:
        """The leader dies as a step ends, when it has the most to do."""
        ends = [entry.end for entry, _ in self._cluster.node.running.values()]
        await asyncio.sleep(min(ends, default=now()) - now() + self._rng.uniform(0, 0.02))
        self._cluster.fail_over(seconds := self._rng.uniform(0.1, 2))
        self._note(f"lose the leader for {seconds:.2f} s")
