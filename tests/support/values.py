"""Takes a job and its values the way from the file to the dispatch: through validation and the planner."""

import itertools
import json
import random
from dataclasses import dataclass, field

from msgspec.structs import replace

from dkronpy.api.base.known_names import ANY_NAMES
from dkronpy.api.jobs.dialects import Dialect
from dkronpy.api.jobs.validation import validate_job
from dkronpy.core.model.job import Job
from dkronpy.core.model.job_state import JobState
from dkronpy.core.model.nodes.messages import Dispatch
from dkronpy.core.model.records import Cursor
from dkronpy.core.model.runs.execution import Execution, ParentRun, TriggerOrigin
from dkronpy.core.planner.batch import Batch
from dkronpy.core.planner.scheduler_state import SchedulerState
from dkronpy.core.planner.starting.chain_variables import describe_missing_data
from dkronpy.core.planner.starting.decisions import dispatch_execution
from dkronpy.core.planner.state.snapshot import SchedulerSnapshot
from dkronpy.executors import found

NOW = 1_800_000_000_000_000_000
_run_ids = itertools.count(NOW)
found.installed()


@dataclass
class Given:
    """What a cluster and a run have. A job with `returned` data follows the job `parent`."""

    cluster: dict[str, str] = field(default_factory=dict)
    secrets: dict[str, str] = field(default_factory=dict)
    parameters: dict[str, str] = field(default_factory=dict)
    schedule: dict[str, str] = field(default_factory=dict)
    description: str = ""
    returned: dict[str, object] | None = None
    parent: Job = field(default_factory=lambda: Job("parent", schedule="@manually"))
    other_parents: dict[str, object] = field(default_factory=dict)
    """What further parents have returned, by their names."""
    parent_parameters: dict[str, str] = field(default_factory=dict)

    def save(self, fields: dict) -> Job:
        """Raises SpecError."""
        data: dict = {"name": "job", "parameters": [{"name": name, "default": "x"} for name in self.parameters]}
        if self.returned is not None:
            data["depends_on"] = ["parent", *self.other_parents]
        elif self.schedule:
            data["schedules"] = [{"schedule": "@daily", "env": dict.fromkeys(self.schedule, "x")}]
        else:
            data["schedule"] = "@manually"
        known = ANY_NAMES._replace(variables=self.cluster, secrets=self.secrets)
        return validate_job(data | fields, Dialect.OWN, known, now=NOW)

    def dispatch(self, job: Job) -> Dispatch:
        jobs = {"parent": self.parent, job.name: job}
        snapshot = SchedulerSnapshot(
            jobs=jobs, states=dict.fromkeys(jobs, JobState()), executions=(), triggers={}, kills={}, edits={},
            cursor=Cursor(NOW), pause=None, env=self.cluster,
        )  # fmt: skip
        batch = Batch(0)
        dispatch_execution(SchedulerState(snapshot, epoch=1, rng=random.Random(1), now=NOW), batch, job, self._run(job))
        dispatch = batch.dispatches[0].dispatch
        return replace(dispatch, secrets={name: self.secrets[name] for name in dispatch.secret_names})

    def why_missing(self, job: Job) -> str:
        """Return why the leader would not start the job, or ""."""
        return describe_missing_data(self._run(job), job, self.cluster)

    def _run(self, job: Job) -> Execution:
        data = {"node": json.dumps(self.returned, separators=(",", ":"))} if self.returned else {}
        parent = ParentRun("parent", 1, status="success", parameters=self.parent_parameters, return_data=data)
        others = (
            ParentRun(name, 1, return_data={"node": json.dumps(each)}) for name, each in self.other_parents.items()
        )
        origin = TriggerOrigin(description=self.description, parents=() if self.returned is None else (parent, *others))
        return Execution(job.name, next(_run_ids), 1, "node", env=self.schedule | self.parameters, origin=origin)
