"""How users address a chain as a whole, and read its outcome. Nothing else here knows how a chain is stored."""

from datetime import datetime
from typing import Any

from dkronpy.client.short_form import Part, expand_in_file
from dkronpy.console.chain_names import order_steps
from tests.simulation.chains.touched.cluster import BEGINNING, Answer, Cluster
from tests.simulation.chains.touched.story import CHAIN

_NOTHING = Answer(404, {"detail": "there is nothing to act on"})


def _night(timestamp: str) -> int:
    return int(datetime.fromisoformat(timestamp).timestamp()) - BEGINNING


class ChainApi:
    """The chain's name stands for its job. Without such a job, this does with the steps what the commands do."""

    def __init__(self, cluster: Cluster) -> None:
        self._call = cluster.call

    async def _jobs(self) -> list[str]:
        """Return the jobs that stand for the chain. The first starts it."""
        if (await self._call("GET", f"/v1/jobs/{CHAIN}")).ok:
            return [CHAIN]
        return [job["name"] for job in order_steps((await self._call("GET", f"/v1/jobs?chain={CHAIN}")).require())]

    async def _executions(self, night: int) -> list[dict[str, Any]]:
        """Return the night's executions of these jobs, the newest first."""
        jobs = await self._jobs()
        found = (await self._call("GET", "/v1/executions?output_size_limit=0&limit=500")).require()
        return [each for each in found if each["job_name"] in jobs and _night(each["chain_time"]) == night]

    async def apply(self, file: dict[str, Any]) -> Answer:
        jobs = [job.fields for job in expand_in_file(Part((), file))]
        return await self._call("POST", "/v1/apply", {"jobs": jobs, "chains": [CHAIN]})

    async def run(self) -> Answer:
        jobs = await self._jobs()
        return await self._call("POST", f"/v1/jobs/{jobs[0]}/run") if jobs else _NOTHING

    async def rerun(self, night: int) -> Answer:
        for each in reversed(await self._executions(night)):
            if each["job_name"] == CHAIN or each["state"] in ("failed", "killed", "missed"):
                return await self._call("POST", f"/v1/jobs/{each['job_name']}/runs/{each['run_id']}/rerun")
        return _NOTHING

    async def kill(self, night: int) -> Answer:
        answers = [
            await self._call("POST", f"/v1/jobs/{each['job_name']}/executions/{each['id']}/kill")
            for each in await self._executions(night)
            if not each["finished_at"]
        ]
        return min(answers, key=lambda answer: answer.status, default=_NOTHING)

    async def delete(self) -> Answer:
        answer = _NOTHING
        for job in reversed(await self._jobs()):
            if not (answer := await self._call("DELETE", f"/v1/jobs/{job}")).ok:
                break
        return answer

    async def read_states(self) -> dict[int, str]:
        """Return the state of each night: `running`, `waiting`, `success`, or any other for a bad end."""
        states: dict[int, str] = {}
        for job in (await self._jobs())[:1]:
            for history in (await self._call("GET", f"/v1/chain-runs?job={job}&limit=20")).require().values():
                states |= {_night(run["time"]): run["state"] for run in reversed(history["runs"])}
        return states
