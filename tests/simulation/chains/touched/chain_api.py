"""How users address a chain as a whole, and read its outcome. Nothing else here knows how a chain is stored."""

from datetime import datetime
from typing import Any

from dkronpy.client.short_form import Part, expand_in_file
from tests.simulation.chains.touched.cluster import BEGINNING, Answer, Cluster
from tests.simulation.chains.touched.story import CHAIN

_NOTHING = Answer(404, {"detail": "there is nothing to act on"})


def _night(timestamp: str) -> int:
    return int(datetime.fromisoformat(timestamp).timestamp()) - BEGINNING


class ChainApi:
    def __init__(self, cluster: Cluster) -> None:
        self._call = cluster.call

    async def _tries(self, night: int) -> list[dict[str, Any]]:
        """Return the chain's executions for this night, the newest first."""
        found = (await self._call("GET", f"/v1/executions?job={CHAIN}&output_size_limit=0&limit=500")).require()
        return [each for each in found if _night(each["chain_time"]) == night]

    async def apply(self, file: dict[str, Any]) -> Answer:
        return await self._call("POST", "/v1/apply", {"jobs": [job.fields for job in expand_in_file(Part((), file))]})

    async def run(self) -> Answer:
        return await self._call("POST", f"/v1/jobs/{CHAIN}/run")

    async def rerun(self, night: int) -> Answer:
        tries = await self._tries(night)
        return await self._call("POST", f"/v1/jobs/{CHAIN}/runs/{tries[-1]['run_id']}/rerun") if tries else _NOTHING

    async def kill(self, night: int) -> Answer:
        answers = [
            await self._call("POST", f"/v1/jobs/{CHAIN}/executions/{each['id']}/kill")
            for each in await self._tries(night)
            if not each["finished_at"]
        ]
        return min(answers, key=lambda answer: answer.status, default=_NOTHING)

    async def delete(self) -> Answer:
        return await self._call("DELETE", f"/v1/jobs/{CHAIN}")

    async def read_states(self) -> dict[int, str]:
        """Return the state of each night: `running`, `waiting`, `success`, or any other for a bad end."""
        histories = (await self._call("GET", f"/v1/chain-runs?job={CHAIN}&limit=20")).require()
        return {_night(run["time"]): run["state"] for each in histories.values() for run in reversed(each["runs"])}
