"""GET /v1/jobs/{job}/explain: why a job ran, did not run, ran late or will run at a given time. A shadow is a job whose
fires start nothing."""

import heapq
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from typing import Annotated, Any, Final

import msgspec
from aiohttp.web import Request

from dkronpy.api.base import schemas
from dkronpy.api.base.context import ContextUser, ExplainRequest
from dkronpy.api.base.describe import STRING
from dkronpy.api.base.parameters import Deferred, ExistingJob
from dkronpy.api.base.query import FalseByDefault, InQuery, QueryTime, integer
from dkronpy.api.base.routing import ContextResource, route
from dkronpy.api.jobs.graph import waiting_parent_runs
from dkronpy.api.jobs.placement import candidates_of
from dkronpy.api.runs.executions import MAX_RUN_ID, RUN_NUMBER_SCHEMA
from dkronpy.api.runs.explain_records import JobMoment, MomentReader, due_time
from dkronpy.api.runs.explain_words import (
    FireVerdict,
    VerdictText,
    describe_parent_progress,
    explain_no_fire,
    explain_no_job,
    explain_pause,
    explain_run,
    format_tags,
    user_name,
)
from dkronpy.api.runs.related_runs import RelatedRunReader
from dkronpy.core.model.auth.roles import Permission
from dkronpy.core.model.job import CatchupPolicy, Concurrency, Edit, Job
from dkronpy.core.model.runs.execution import Execution, ExecutionState, Reason, Trigger
from dkronpy.core.model.runs.explanation import NO_NODE_TEXT, advice_for_reason, describe_obstacle
from dkronpy.core.planner.missing_nodes import executor_obstacle, join_names_with_verb, max_node_wait, unknown_last_node
from dkronpy.core.planner.placement.targeting import MatchingNodes, node_count
from dkronpy.core.planner.run import Run, group_by_run
from dkronpy.core.planner.timing.backlog import is_decided
from dkronpy.core.planner.timing.fires import catchup_window, last_fire, next_fire, readable_schedule
from dkronpy.core.schedule.wording import TimeFormatter, zone_time_formatter
from dkronpy.core.schedule.zones import Zone, get_zone
from dkronpy.core.values.times import format_rfc3339
from dkronpy.core.values.units import MINUTE, SECOND, TimeNs, format_duration
from dkronpy.storage.catalog.job_names import is_spent, state_of
from dkronpy.storage.history.contract import ExecutionQuery
from dkronpy.util.plain_text import join_names, pluralize

MAX_NEARBY_FIRES: Final = 20
"""The most fires that are returned before, and after, the explained time."""
_MAX_EXECUTIONS: Final = 100
_MAX_NAMED_TRIGGERS: Final = 3
_OVERLAP_WORDS: Final = {
    Concurrency.FORBID: "this one will be skipped",
    Concurrency.QUEUE_ONE: "this one will wait for it, or be skipped if another one already waits",
    Concurrency.QUEUE_NEWEST: "this one will wait for it, or be skipped if another one already waits",
    Concurrency.QUEUE: "this one will wait for it, or be skipped if too many already wait",
    Concurrency.CANCEL_OTHER: "it will be terminated first",
    Concurrency.REPLACE: "it will be killed first",
}
_Verdict = Annotated[FireVerdict, msgspec.Meta(title="Verdict")]


class NearbyFireSchema(msgspec.Struct, frozen=True):
    """A fire or run near the explained time, and what became of it."""

    at: schemas.Timestamp
    """The value for the parameter `at` that explains this fire or run."""
    verdict: _Verdict
    state: ExecutionState | None
    """The state of its executions, the worst one if they differ; null if there are none."""
    explanation: str


class ExplanationSchema(msgspec.Struct, frozen=True):
    """Why a job ran, did not run or will run at a time: as a code in `verdict`, and in words in `explanation`."""

    job: str
    at: schemas.Timestamp
    verdict: _Verdict
    explanation: str
    """The verdict and its reasons in plain English."""
    fire_time: schemas.Timestamp | None
    """The explained fire."""
    next: schemas.Timestamp | None
    """The fire after `at`, by the definition of that time."""
    definition: dict[str, Any] | None
    """The job's definition at that time."""
    definition_since: schemas.Timestamp | None
    definition_by: str | None
    executions: list[schemas.ExecutionRecord]
    state: ExecutionState | None
    """The state of the run, the worst one if its executions differ; null if there is none."""
    before: list[NearbyFireSchema]
    """The fires and runs before that time, newest first."""
    after: list[NearbyFireSchema]
    """The fires and runs after that time, oldest first."""
    told: schemas.ToldSchema | None
    """Who was notified of the failure at that time, or without `at` of the newest failure; null if none is known."""


class _ExplainParameters(msgspec.Struct, kw_only=True):
    run: Annotated[int | None, integer(1, MAX_RUN_ID, RUN_NUMBER_SCHEMA)]
    """The id of the run that `told` is about. Its time is then the default of `at`."""
    at: QueryTime
    """Default: the job's next fire, or else now."""
    around: Annotated[int, integer(0, MAX_NEARBY_FIRES)] = 0
    """How many fires and runs `before` and `after` contain."""
    timezone: Annotated[Zone | None, InQuery(STRING, get_zone)]
    """The IANA time zone for the times in the texts. Default: the job's."""
    minute: Deferred[FalseByDefault]
    """If `at` is a full minute and nothing happened in its first second, explain the first fire in that minute, or
    else the closest run."""


class ExplainRoutes(ContextResource, tag="schedules"):
    @route("GET /v1/jobs/{job}/explain", Permission.VIEW, errors=[503])
    async def explain(self, request: Request, stored: ExistingJob, query: _ExplainParameters) -> ExplanationSchema:
        """Why the job ran, did not run, ran late or will run in the second of the given time, and who was notified."""
        now = self._now()
        job = stored.value
        at = query.at
        if at is None:
            at = query.run or self._context.job_json.next_fire(stored) or now
        show = zone_time_formatter(job.timezone if query.timezone is None else query.timezone.name, now)
        visibility = self._visibility_of(request)
        edits = visibility.redact_edits(await self._catalog.jobs.list_edits(job.name))
        moment = await MomentReader(self._context).read_moment(job.name, edits, at, SECOND)
        names_second = query.at is not None and query.at % MINUTE != 0
        if query.minute() and not names_second and moment.fire is None and not moment.executions:
            moment = await MomentReader(self._context).read_moment(job.name, edits, at, MINUTE)
        explainer = _FireExplainer(self._context, job, now, show, visibility.sees)
        explanation = explainer.add_triggers(explainer.explain_moment(edits, moment), moment)
        due = moment.fire or (moment.executions[0].fire if moment.executions else None)
        repeated = await explainer.explain_repetition(moment)
        words = " ".join(
            filter(None, (f"{show(due or moment.start)}: {explanation.words}.", explanation.details, repeated))
        )
        run = query.run or 0
        if not run and query.at is not None and moment.executions:
            run = moment.run[0].run_id
        failure = ExplainRequest(visibility, job, edits, run, None if query.at is None else moment.end - 1, now, show)
        records = [schemas.describe_execution(execution, None, with_output=False) for execution in moment.executions]
        following = None
        if moment.job is not None and (schedule := moment.schedule) is not None:
            following = self._context.exclusions.next_fire(moment.job, schedule, at)
        return ExplanationSchema(
            job=job.name,
            at=format_rfc3339(at),
            verdict=explanation.verdict,
            explanation=words,
            fire_time=schemas.time_or_null(due),
            next=schemas.time_or_null(following),
            definition=None if moment.job is None else moment.job.to_document(),
            definition_since=None if moment.edit is None else format_rfc3339(moment.edit.since),
            definition_by=None if moment.edit is None else moment.edit.by,
            executions=records
            if visibility.allows(Permission.OUTPUT, job.name)
            else [*map(schemas.without_output, records)],
            state=_worst_state(moment.run) if moment.executions else None,
            before=await explainer.list_before(moment, query.around) if query.around else [],
            after=await explainer.list_after(moment, query.around) if query.around else [],
            told=await self._explain_notifications(failure),
        )

    async def _explain_notifications(self, query: ExplainRequest) -> schemas.ToldSchema | None:
        for hooks in self._context.hooks:
            if (explanation := await hooks.explain_failure(self._context, query)) is not None:
                return explanation
        return None


@dataclass(eq=False, repr=False)
class _FireExplainer(ContextUser):
    """Explains a job's fires for one response. `_job` is its current definition, whereas a `job` may be older."""

    _job: Job
    _present: TimeNs
    _show: TimeFormatter
    _sees: Callable[[str], bool]

    def explain_moment(self, edits: Sequence[Edit], moment: JobMoment) -> VerdictText:
        job = moment.job
        if moment.executions:
            text = explain_run(moment.run, job, self._context.shown_pause, self._show)
            lacks_node = any(one.reason == Reason.NO_TARGET or one.state is ExecutionState.MISSED for one in moment.run)
            if lacks_node and (cut_off := self._find_cut_off(candidates_of(self._services).for_job(self._job))):
                return text._replace(details=f"At present, {cut_off[min(cut_off)]}. {text.details}".strip())
            return text
        if job is None:
            return explain_no_job(edits, moment.start, self._show)
        if moment.fire is not None:
            return self._explain_fire(job, moment.fire)
        known = [edit for edit in edits if edit.since < moment.end]
        words = explain_no_fire(job, known, moment.start, moment.end, self._present, self._show)
        if job.dependency is None or job.disabled:
            return VerdictText(FireVerdict.NO_FIRE, words)
        parent_runs = waiting_parent_runs(self._mirror, job, self._present)
        return VerdictText(
            FireVerdict.NO_FIRE, words, describe_parent_progress(job.dependency, parent_runs, self._show)
        )

    async def explain_repetition(self, moment: JobMoment) -> str:
        """Say how a later run has repeated the work of one that did not succeed, if any has."""
        if not moment.executions or (run := Run(moment.run)).succeeded or run.first.count > 1:
            return ""
        series = await RelatedRunReader(self._context).read_series(run.job, run.run_id, limit=1000)
        if (latest := series.latest_of(run)) is run:
            return ""
        words = explain_run([*latest.executions.values()], self._job, self._context.shown_pause, self._show).words
        return f"On {self._show(latest.run_id)}, {words}."

    def add_triggers(self, explanation: VerdictText, moment: JobMoment) -> VerdictText:
        """Add the triggers for that time whose runs have not started to an explanation."""
        waiting = self._mirror.triggers_by_job.get(self._job.name, {}).values()
        due = [one for one in waiting if moment.start <= one.at < moment.end]
        if not due:
            return explanation
        named = heapq.nsmallest(_MAX_NAMED_TRIGGERS, due, key=lambda one: one.at)
        triggers = " and ".join(f"{user_name(one.by)} has asked for a run on {self._show(one.at)}" for one in named)
        if len(due) > len(named):
            triggers += f" ({len(due):,} requests in all)"
        if explanation.verdict is not FireVerdict.NO_FIRE:
            return explanation._replace(details=f"{explanation.details} In addition, {triggers}.".strip())
        if self._job.shadow:
            return _will_not_run(f"although {triggers}, because the job is a shadow")
        return VerdictText(FireVerdict.WILL_RUN, f"it will run, because {triggers}")

    # ---- fires around the explained one

    async def list_before(self, moment: JobMoment, count: int) -> list[NearbyFireSchema]:
        """Return the last `count` fires and runs before that time, newest first."""
        query = ExecutionQuery(job=self._job.name, until=moment.start - 1)
        page, _ = await self._executions.page(query, limit=_MAX_EXECUTIONS)
        runs = group_by_run(page)
        nearby: list[NearbyFireSchema] = []
        if moment.job is not None and moment.schedule is not None:
            newest = max([moment.job.since, *(max(one.run_id, one.last) for run in runs[:1] for one in run)])
            fire = last_fire(moment.job, moment.schedule, newest, moment.start)
            while fire is not None and len(nearby) < count:
                nearby.append(self._describe_fire(moment.job, fire))
                fire = last_fire(moment.job, moment.schedule, newest, fire)
        return [*nearby, *(self._describe_run(run, moment.job) for run in runs)][:count]

    async def list_after(self, moment: JobMoment, count: int) -> list[NearbyFireSchema]:
        """Return the next `count` fires and runs after that time."""
        job = self._job
        runs: list[list[Execution]] = []
        end = moment.end
        # The history returns the newest runs first, so look for the next runs in growing steps.
        while len(runs) < count and end <= self._present:
            end += max((end - moment.end) * 7, MINUTE)
            runs = (await MomentReader(self._context).read_runs(job.name, moment.end, end - 1))[::-1]
        nearby = [self._describe_run(run, job) for run in runs[:count]]
        schedule = readable_schedule(job)
        last = max([moment.end - 1, job.since, *(max(one.run_id, one.last) for run in runs for one in run)])
        while schedule is not None and len(nearby) < count and (fire := next_fire(job, schedule, last)) is not None:
            nearby.append(self._describe_fire(job, fire))
            last = fire
        return nearby

    def _describe_run(self, run: Sequence[Execution], job: Job | None) -> NearbyFireSchema:
        first = run[0]
        explanation = explain_run(run, job, self._context.shown_pause, self._show)
        # a backfilled fire belongs to the past, but its run is listed at the time of the backfill
        at = first.run_id if first.trigger is Trigger.BACKFILL else due_time(first)
        return NearbyFireSchema(format_rfc3339(at), explanation.verdict, _worst_state(run), explanation.words)

    def _describe_fire(self, job: Job, fire: TimeNs) -> NearbyFireSchema:
        explanation = self._explain_fire(job, fire)
        return NearbyFireSchema(format_rfc3339(fire), explanation.verdict, None, explanation.words)

    # ---- fires without a record

    def _explain_fire(self, job: Job, fire: TimeNs) -> VerdictText:
        """Explain a fire without a record. The current state predicts whether a future fire will run."""
        if fire <= self._present:
            return self._explain_unrecorded(job, fire)
        if job.shadow:
            otherwise = self._explain_fire(msgspec.structs.replace(job, shadow=False), fire).words
            more = f"Otherwise {otherwise.replace(' will ', ' would ', 1)}."
            return _will_not_run("because the job is a shadow", more)
        state = state_of(self._mirror, job.name)
        candidates = candidates_of(self._services)
        fit = candidates.for_job(job)
        if (pause := self._context.shown_pause) is not None and pause.is_active:
            return _will_not_run(f"because {explain_pause(pause)}", "Resume scheduling before that time to let it run.")
        if is_spent(self._mirror, job):
            return _will_not_run("because the job is ephemeral: it has succeeded, and fires no more")
        if (excluded := self._context.exclusions.find(job, fire)) is not None:
            until = self._show(excluded.until)
            return _will_not_run(f"because {excluded.description} excludes all times until {until}")
        if job.is_external:
            words = f"its host will run it, and has {format_duration(job.grace)} to report that"
            return VerdictText(FireVerdict.WILL_RUN, words)
        if job.steps:
            return self._explain_steps(job)
        cut_off = self._find_cut_off(fit)
        nodes = [name for name in fit.in_session if name not in cut_off]
        if cut_off and not nodes:
            return _will_not_run(f"because {cut_off[min(cut_off)]}")
        if not nodes:
            return _explain_missing_node(job, fire, fit, fit.absent_labels or unknown_last_node(state, candidates))
        words = f"it will run on {_list_nodes(job, nodes)}"
        if self._cluster.leader() is None:
            words += ", once a server leads the cluster"
        more = [_describe_reserved_nodes(fit)] if fit.refusing else []
        if cut_off:
            more.append(f"{join_names_with_verb(sorted(cut_off), 'is', 'are')} unreachable: see dkron status.")
        return VerdictText(FireVerdict.WILL_RUN, words, " ".join((*more, *self._explain_overlap(job))))

    def _explain_steps(self, chain: Job) -> VerdictText:
        """Explain a future fire of a chain, which needs no node itself."""
        candidates = candidates_of(self._services)
        steps = (step for name in chain.steps if self._sees(name) and (step := self._mirror.definitions.get(name)))
        stranded = [step.name for step in steps if not (step.same_node or candidates.for_job(step).in_session)]
        more = [f"At present, no node can run {join_names(stranded)}."] if stranded else []
        words = f"it will run its {pluralize(len(chain.steps), 'step')}"
        return VerdictText(FireVerdict.WILL_RUN, words, " ".join((*more, *self._explain_overlap(chain))))

    def _explain_overlap(self, job: Job) -> Iterator[str]:
        in_flight = any(not run.value.state.is_final for run in self._mirror.executions.get(job.name, {}).values())
        if in_flight and job.concurrency is not Concurrency.ALLOW:
            yield f"If the current run is still running then, {_OVERLAP_WORDS[job.concurrency]}."

    def _find_cut_off(self, fit: MatchingNodes) -> dict[str, str]:
        """Return the problem of each of a job's nodes that gets no runs because of closed ports."""
        matching = {*fit.alive, *(name for name, remark in fit.absent if not remark)}
        closed = self._services.closed_ports.items()
        return {name: ports.problem for name, ports in closed if ports.blocks_runs and name in matching}

    def _explain_unrecorded(self, job: Job, fire: TimeNs) -> VerdictText:
        """Explain a past fire that has no record."""
        cursor = self._mirror.cursor
        state = self._mirror.states.get(job.name)
        if cursor is not None and state is not None and is_decided(cursor.value, state.value, job, fire):
            words = "a run was due, but there is no record of it any more"
            return VerdictText(FireVerdict.FORGOTTEN, words, "The job's retention decides how long records are kept.")
        leader = self._cluster.leader()
        if leader:
            words = f"it is due, but {leader}, which leads the cluster, has not started it yet"
            return VerdictText(FireVerdict.UNDECIDED, words, "If the cluster is behind, dkron status says why.")
        words = "it is due, but has not started, because no server leads the cluster"
        window = catchup_window(job, readable_schedule(job), fire)
        more = f"Once one does, it may still start up to {format_duration(window)} late."
        return VerdictText(FireVerdict.UNDECIDED, words, more)


def _will_not_run(reason: str, details: str = "") -> VerdictText:
    return VerdictText(FireVerdict.WILL_NOT_RUN, f"it will not run, {reason}", details)


def _worst_state(run: Sequence[Execution]) -> ExecutionState:
    last = Run(run).last_attempts()
    return next((one for one in last if one.state.is_final and not one.success), last[0]).state


def _describe_reserved_nodes(fit: MatchingNodes) -> str:
    """Say why some nodes get no runs of a job. They may belong to other teams, so they are only counted."""
    count = len(fit.refusing)
    reasons = dict.fromkeys(reason for _, reason in fit.refusing)
    nodes = "Another node is" if count == 1 else f"{count} other nodes are"
    return f"{nodes} reserved for other jobs: {'; '.join(reasons)}."


def _explain_missing_node(job: Job, fire: TimeNs, fit: MatchingNodes, away: Sequence[str]) -> VerdictText:
    """Describe what happens to a fire without a node. `away` names the nodes that have the tags but are away."""
    if away:
        why = f"{join_names_with_verb(away, 'is', 'are')} away"
        more = f"Start {'it' if len(away) == 1 else 'one of them'} again."
        if drained := next((name for name, remark in fit.absent if remark == "drained"), None):
            more = f'Start {drained} if it is down, and enter "dkron node undrain {drained}".'
    else:
        condition = f"has the job's tags ({format_tags(job)})" if job.tags else "can run it"
        why = f"{NO_NODE_TEXT} {condition}"
        more = "Start a node with these tags, or change the tags."
        if (obstacle := executor_obstacle(job, fit.refusing)) is not None:
            why = describe_obstacle(obstacle)
            more = advice_for_reason(Reason.NO_TARGET)
    if job.wait_for_target or (away and job.catchup.policy is not CatchupPolicy.NONE):
        more += f" The run will wait up to {format_duration(max_node_wait(job, readable_schedule(job), fire))} for one."
    return _will_not_run(f"because {why}", more)


def _list_nodes(job: Job, nodes: Sequence[str]) -> str:
    counted = " (or as many of these as its tags allow)" if job.tags else " (one of these)"
    some = len(nodes) > 1 and node_count(job) is not None
    return ", ".join(nodes[:10]) + (" …" if len(nodes) > 10 else "") + (counted if some else "")
