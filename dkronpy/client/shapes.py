"""The API's objects as typed dictionaries, which keep fields that only newer servers know.

Times are in RFC 3339. .ci/shapes.py writes this file from the structs beside the routes: don't edit it."""

from collections.abc import Mapping, Sequence
from datetime import datetime, timedelta
from typing import Any, NotRequired, Required, TypedDict

_ActKeywords = TypedDict("_ActKeywords", {"from": str})
_BackfillKeywords = TypedDict("_BackfillKeywords", {"from": str})
_ComingOverlapsKeywords = TypedDict("_ComingOverlapsKeywords", {"from": str})
_SessionKeywords = TypedDict("_SessionKeywords", {"from": str})
_TimelinePageKeywords = TypedDict("_TimelinePageKeywords", {"from": str})
_WhatIfKeywords = TypedDict("_WhatIfKeywords", {"from": str})


class Act(_ActKeywords):
    """An event in the audit log: what somebody did or tried. `kind` and `name` identify the object."""

    id: str
    at: str
    by: str
    """A token's name, `api` without tokens, a node or one of its directories, or a link. Empty if unknown."""
    action: str
    kind: str
    name: str
    """Runs, links, pings, backfills and the silences of one job have the name of their job. Other silences, the
    scheduling, the settings and the keyring have none."""
    run_id: str
    """The run that was started or ended; otherwise empty."""
    execution: str
    """The execution that was ended; otherwise empty."""
    detail: str
    """A few words: the changed fields, a pause's reason, a trigger's description, or the refused request."""
    allowed: bool
    """False if the request was refused."""
    count: int
    """How often this was done in a row. Refusals and actions that change nothing in the store are counted for up to ten
    minutes."""
    changes: dict[str, dict[str, Any]]
    """The old and new values, by the paths of their fields, such as `tags.team`. Null stands for no value, and `***`
    for a secret. Empty if the caller may not read the object. Jobs only have them with `job_values`."""
    cut: bool
    """Whether values were too large, so that they are shortened or left out."""


class Applied(TypedDict):
    """What `apply` did with a job, or would do."""

    kind: str
    """Values: `job`."""
    name: str
    action: str
    """`conflict`: someone else has changed the job in the meantime. `refused`: it can't be written, for example because
    it comes from a directory. `failed`: the store is unavailable, so try again. Values: `created`, `changed`,
    `renamed`, `pruned`, `deleted`, `unchanged`, `conflict`, `refused`, `failed`."""
    changes: list[dict[str, Any]]
    """The fields that differ, or those of a new job that are not the default."""
    fires: NotRequired[dict[str, list[Fire]]]
    """The next fires of the `old` and the `new` schedule, if a dry run finds that it would change."""
    problem: NotRequired[str]
    """Why the job was not written."""
    warnings: NotRequired[list[dict[str, str]]]
    """Likely mistakes in the job, each with the fix."""
    placement: NotRequired[Placement]
    """Where the job runs, unless it is disabled or was not written."""
    notes: NotRequired[list[str]]
    """What else changes, such as runs that end."""
    ended_runs: NotRequired[list[str]]
    """The ids of the waiting runs that the change ends, because they need approval."""


class Approval(TypedDict):
    """A run that waits for approval, and what it would run with."""

    job_name: str
    run_id: str
    role: str
    """Its holders may answer, and so may administrators. If a step has got another role since its chain began, both are
    joined by `and`."""
    may_answer: bool
    """Whether you may."""
    scheduled_time: str
    expires_at: str
    """When the run is missed if nobody has answered."""
    trigger: str
    """Values: `schedule`, `manual`, `parent`, `backfill`, `create`, `file`, `link`."""
    triggered_by: str
    trigger_description: str
    env: dict[str, str]
    """Its parameters, and the variables of its trigger or schedule."""
    only: dict[str, Any] | None
    """What narrows the job's tags for a run."""
    parents: list[dict[str, Any]]
    earlier_steps: list[dict[str, Any]]
    """What the steps of its chain before the parents have returned."""


class Backfill(_BackfillKeywords):
    """A job's newest backfill and its progress."""

    job_name: str
    to: str
    policy: str
    """Values: `missing`, `failed`, `all`."""
    parallel: int
    """How many of its runs may be in flight at once."""
    state: str
    """Values: `running`, `cancelling`, `cancelled`, `finished`."""
    total: int
    """Fires to run."""
    started: int
    """How many of them have been started."""
    in_flight: int
    """How many of their runs are in flight."""
    asked_at: str | None
    asked_by: str
    ended_at: str | None
    cancelled_at: str | None
    cancelled_by: str
    waiting_for: NotRequired[list[str]]
    """The dependent jobs whose runs for it are queued or in flight, if there are any. They hold up further fires."""


class BackfillAnswer(TypedDict):
    """The fires that a backfill runs, and those that it leaves out."""

    fires: list[str]
    """Oldest first."""
    left_out: dict[str, int]
    """The number of fires in the range that are left out, by reason."""
    backfill: Backfill | None
    """Null if there was nothing to run, or after a dry run."""
    warning: NotRequired[str]
    """Says which other jobs need a backfill too, if some dependent jobs can't start without them."""


class Calendar(TypedDict):
    """Times when jobs do not run."""

    name: str
    description: str
    timezone: str
    all_jobs: bool
    days: list[str]
    holidays: list[str]
    holiday_days: list[str]
    """The dates of `holidays`, computed when the calendar is written, so that every server excludes the same days."""
    icalendar: str
    blackouts: list[dict[str, str]]


class Caller(TypedDict):
    """Who sent the request, and what the dashboard has to know about the server."""

    name: str
    write: bool
    """Whether they may write any job."""
    tokens: bool
    """Whether the server demands a sign-in."""
    roles: list[dict[str, Any]]
    """The roles, as in `/v1/roles`."""
    allows: list[str]
    """What the roles allow with the `job`; without one, with at least one job, with all jobs and with the cluster."""
    groups: list[str]
    """The groups that the identity provider names."""
    session: bool
    """Whether the request has the cookie of a session, so that `POST /v1/sign-out` ends it."""
    via: str
    """How the server knows who they are. Values: `nothing`, `token`, `token-file`, `provider`, `proxy`."""
    expires_at: str | None
    """When their token or session ends."""
    version: str
    timezone: str
    """The cluster's zone, in which jobs without a `timezone` run."""
    public_url: str
    """The setting `public-url`. Without it, messages have no links."""


class Chain(TypedDict):
    """One run of a chain."""

    state: str
    """`waiting`: a step needs a run of a job outside this chain. `incomplete`: no step failed, but one is skipped,
    blocked or unknown. A later step that is disabled, a shadow or excluded by a calendar does not count. Values:
    `running`, `waiting`, `success`, `failed`, `incomplete`."""
    ended: bool
    """Whether nothing more will run, unless somebody runs a step again."""
    steps: list[ChainStep]
    """Each step comes after its parents."""
    truncated: bool
    """Whether steps or reruns may be missing, because there are too many steps or newer runs to search."""
    chains: list[dict[str, Any]]
    """The chains whose steps these are. One that has not begun is also among the `steps`."""


class ChainRun(TypedDict):
    """A run of a step."""

    run_id: str
    state: str
    """Values: `running`, `waiting`, `waiting_for_parent`, `failed`, `blocked`, `skipped`, `unknown`, `success`,
    `not_needed`, `added_later`."""
    started_at: str | None
    finished_at: str | None
    executions: list[Execution]
    """Sorted by attempt and node. Their `output` is empty."""


class ChainStep(TypedDict):
    """A job's part in one run of a chain."""

    job_name: str
    chain: str
    """The chain in whose run it is a step; else empty."""
    parents: dict[str, str]
    """The steps that it runs after, and how each must end."""
    state: str
    """`blocked`: an earlier step failed or was skipped. `not_needed`: its condition was not met, although nothing went
    wrong. `waiting_for_parent`: it needs a run of a job outside this chain. `unknown`: the history lacks its run.
    Values: `running`, `waiting`, `waiting_for_parent`, `failed`, `blocked`, `skipped`, `unknown`, `success`,
    `not_needed`, `added_later`."""
    detail: str
    """Why it has not run, or has done nothing, in words; else empty."""
    blocked_by: list[str]
    """The failed or skipped steps that keep it from running."""
    waiting_for: list[str]
    """The parents whose runs it lacks."""
    runs: list[ChainRun]
    """The runs that count, the newest first. A job with `require: any` can have several."""
    earlier_runs: list[ChainRun]
    """The runs that don't count, because this step or one before it ran again, and reruns that were skipped."""


class ChangedChannel(TypedDict):
    """A channel after a write."""

    name: str
    type: str
    """Values: `mail`, `slack`, `teams`, `mattermost`, `discord`, `ntfy`, `pagerduty`, `jsm`, `opsgenie`,
    `alertmanager`, `webhook`, `apprise`, `notifier`."""
    target: str
    """The receivers, the service or its host, the notifier, or the scheme of Apprise's URL."""
    description: str
    mail: dict[str, Any] | None
    webhook: dict[str, str] | None
    notifier: str
    notifier_config: dict[str, str]
    default: bool
    cluster: bool
    rules: list[dict[str, Any]]
    quiet: list[dict[str, str]]
    limit: int
    escalate: dict[str, Any] | None
    ntfy: dict[str, Any] | None
    pagerduty: dict[str, str] | None
    opsgenie: dict[str, str] | None
    receives: str | None
    """Values: `urgent`, `all`."""
    jsm: dict[str, str] | None
    secrets: list[str]
    """The secret fields that are set."""
    fault: str
    """Why the channel can't be used, and what to do; else empty."""
    unused: str
    """Why nothing is ever reported to it, and what to do; else empty, as it is for callers who don't see all jobs."""
    updated_at: str | None
    updated_by: str
    changed_secrets: list[str]
    """The secrets that differ from the stored ones."""


class Channel(TypedDict):
    """Where notifications go, without its secrets."""

    name: str
    type: str
    """Values: `mail`, `slack`, `teams`, `mattermost`, `discord`, `ntfy`, `pagerduty`, `jsm`, `opsgenie`,
    `alertmanager`, `webhook`, `apprise`, `notifier`."""
    target: str
    """The receivers, the service or its host, the notifier, or the scheme of Apprise's URL."""
    description: str
    mail: dict[str, Any] | None
    webhook: dict[str, str] | None
    notifier: str
    notifier_config: dict[str, str]
    default: bool
    cluster: bool
    rules: list[dict[str, Any]]
    quiet: list[dict[str, str]]
    limit: int
    escalate: dict[str, Any] | None
    ntfy: dict[str, Any] | None
    pagerduty: dict[str, str] | None
    opsgenie: dict[str, str] | None
    receives: str | None
    """Values: `urgent`, `all`."""
    jsm: dict[str, str] | None
    secrets: list[str]
    """The secret fields that are set."""
    fault: str
    """Why the channel can't be used, and what to do; else empty."""
    unused: str
    """Why nothing is ever reported to it, and what to do; else empty, as it is for callers who don't see all jobs."""
    updated_at: str | None
    updated_by: str


class ClusterSettings(TypedDict):
    """Settings of the whole cluster."""

    env: dict[str, str]
    """Variables in the environment of every run."""
    timezone: str
    """The time zone of jobs, calendars and quiet times that name none."""
    former_timezones: list[dict[str, str]]
    """Oldest first. They still apply to the past."""
    updated_at: str | None
    updated_by: str


class ClusterStore(TypedDict):
    """The cluster's store, as this server sees it."""

    backend: str
    members: list[StoreMember]
    """Empty for an outside store, and for a single server, which uses SQLite."""
    tolerates: int | None
    """How many more of the `members` may fail. Null if there are none, and negative without a quorum. Members with a
    `problem` are not counted on."""
    recoveries: int
    """How often the cluster was recovered or restored."""


class ComingOverlaps(_ComingOverlapsKeywords):
    """The overlaps in the future part of a period. At least seven days are searched."""

    to: str
    known_until: str | None
    """If there are too many fires: the time from which overlaps may be missing."""
    total: int
    on_nodes: int
    """How many of these are on nodes, where no run waits or is skipped."""
    overlaps: list[dict[str, Any]]
    """Up to 50: first those of jobs and groups, then those of nodes, each in the order of time."""


class CommandLine(TypedDict):
    """A command line of `dkron`."""

    environment: dict[str, str]
    """Variables to set. They hold the cluster's key, because other users can read the arguments of a process."""
    arguments: list[str]
    """The words after `dkron`."""


class Comparison(TypedDict):
    """Where the comparison of a job with its old scheduler stands."""

    job: str
    status: str
    """`green`: the sides have agreed for long enough and on at least one fire, the job is unchanged there, and it works
    here. `unwatched`: the old scheduler's records can't be read. Values: `differs`, `unwatched`, `no_counterpart`,
    `waiting`, `green`."""
    summary: str
    """The status in a sentence."""
    difference: dict[str, Any] | None
    """The difference that the summary is about."""
    notes: list[str]
    """What is worth knowing, but is no difference."""
    counts: dict[str, int]
    agreed_seconds: float
    """For how much of the time since the last difference, or the last edit of its timing, both sides have records."""
    since: str | None
    """When the comparison began."""
    watched_until: str | None
    """Where the compared records end. While nothing happens, this is up to 15 minutes behind."""
    side: str
    """Who runs the job. `there`: it is a shadow. Values: `there`, `taking`, `here`, `giving_back`."""
    follows: list[str]
    """The job's parents. It has the status of the worst of them, and is cut over with them."""
    counterpart: dict[str, Any] | None
    """A job as its old scheduler has it."""
    move: Move | None
    """The state of its migration; null without a counterpart."""


class ComparisonDetails(TypedDict):
    """A comparison with its machines and differences."""

    job: str
    status: str
    """`green`: the sides have agreed for long enough and on at least one fire, the job is unchanged there, and it works
    here. `unwatched`: the old scheduler's records can't be read. Values: `differs`, `unwatched`, `no_counterpart`,
    `waiting`, `green`."""
    summary: str
    """The status in a sentence."""
    difference: dict[str, Any] | None
    """The difference that the summary is about."""
    notes: list[str]
    """What is worth knowing, but is no difference."""
    counts: dict[str, int]
    agreed_seconds: float
    """For how much of the time since the last difference, or the last edit of its timing, both sides have records."""
    since: str | None
    """When the comparison began."""
    watched_until: str | None
    """Where the compared records end. While nothing happens, this is up to 15 minutes behind."""
    side: str
    """Who runs the job. `there`: it is a shadow. Values: `there`, `taking`, `here`, `giving_back`."""
    follows: list[str]
    """The job's parents. It has the status of the worst of them, and is cut over with them."""
    counterpart: dict[str, Any] | None
    """A job as its old scheduler has it."""
    move: Move | None
    """The state of its migration; null without a counterpart."""
    machines: list[dict[str, Any]]
    differences: list[dict[str, Any]]
    """The newest differences, newest first."""
    outputs: dict[str, str] | None
    """The newest outputs that differed; null if your roles don't show output."""


class ConcurrencyGroup(TypedDict):
    """A concurrency group. Its lists only have the runs of jobs that your roles show."""

    name: str
    max: int
    """How many runs may be in flight at once."""
    per_node: bool
    """Whether `max` applies on each node, instead of in the whole cluster."""
    description: str
    defined: bool
    """False if imported or older jobs name the group but it has no definition. It then allows one run."""
    updated_at: str | None
    updated_by: str
    source: str
    """The directory on the servers that defines it. Only its files can change it. Empty: none."""
    removed_from: str
    """The directory on the servers from which it was removed, at `updated_at`. Empty: none."""
    running: list[GroupUse]
    waiting: list[GroupUse]
    running_count: int
    """How many runs hold a slot, including those of jobs that your roles don't show."""
    waiting_count: int
    """How many runs wait for a slot, including those of jobs that your roles don't show."""


class CrontabLine(TypedDict):
    """A line of a crontab that is neither a comment nor a variable."""

    number: int
    """Counted from 1."""
    text: str
    job: dict[str, Any] | None
    """The definition to create. null if the line can't be read."""
    description: str
    """Its schedule in plain English. Empty if the job is not valid."""
    fires: list[Fire]
    """Its next three fires."""
    existing: str | None
    """The job that an earlier import has made of this command. Creating another one would run it twice."""
    notes: list[str]
    """What works differently here than in cron, and likely mistakes."""
    errors: list[dict[str, str]]
    """Why the caller can't create the job like this."""
    counterpart: dict[str, Any] | None
    """For a job that is created as a shadow, the body of `PUT /v1/jobs/{job}/counterpart`. If the lines name users, add
    the crontab's path as `place`. null if the line can't be compared."""


class CrontabPreview(TypedDict):
    """What a crontab would become."""

    system: bool
    """Whether its lines were read as naming users, like those of /etc/crontab."""
    cron: str
    """The kind of cron whose rules were used: `vixie` (Debian's cron, cronie) or `busybox`."""
    cron_question: str | None
    """Set if neither the request nor the text names the kind of cron, and a line depends on it. Ask the user, and
    repeat the request with `cron`."""
    lines: list[CrontabLine]


class Day(TypedDict):
    """The number of executions that ended on a day (UTC)."""

    date: str
    success_count: int
    failed_count: int


class Declined(TypedDict):
    """A node that was told to start an execution but did not, and why."""

    node: str
    reason: str


class DeletedJob(TypedDict):
    """A deleted job, which can be brought back until it expires."""

    name: str
    chain: str
    """The chain of which it was a step, if any."""
    steps: list[str]
    """The steps that come back with it, if it is a chain."""
    deleted_at: str
    deleted_by: str
    expires_at: str
    uses: list[str]
    """What must exist for it to be brought back, such as `secret db` or `variable CACHE`."""


class Drill(TypedDict):
    """What a drill does."""

    fault: str
    node: str
    """The leader."""
    pid: int
    """The process of its agent."""
    at: str
    duration: str
    """How long it is frozen; `0s` for a kill."""
    supervisor: str
    """What is expected to start it again after a kill. Empty: the drill itself."""
    others: list[str]
    """The servers that can take over."""
    probe: str
    """The temporary job that fires every second. Delete it to end the drill."""
    no_probe: str
    """Why that job can't run, so that only the other jobs are judged; else empty."""


class DrillFinding(TypedDict):
    """Fires of one job that had the same problem."""

    job: str
    count: int
    first: str
    detail: str
    """About the first of them."""


class DrillResult(TypedDict):
    """What a fault has done. It covers the time from the probe's creation until shortly after the server is back."""

    fault: str
    node: str
    at: str
    passed: bool
    """Whether nothing was missed or run twice, and the server is back."""
    leader: str
    """The server that leads now."""
    leader_changes: int
    takeover_seconds: float | None
    """From the fault until that server claimed the lead; null if the leader has not changed."""
    back_seconds: float | None
    """From the fault until the agent ran again; null if it is not back and healthy."""
    pid: int | None
    """The process of that agent."""
    silence_seconds: float
    """The longest time in which nothing started. With the probe, it is one second even without a fault."""
    jobs: int
    """How many jobs had fires, including the probe."""
    fires: int
    witnessed: int
    """How many runs of the probe have noted their own start on their servers, apart from the history."""
    late: list[DrillFinding]
    """Started a second or more after they were due."""
    skipped: list[DrillFinding]
    """Left out by the job's own rules, such as `concurrency: forbid`."""
    missed: list[DrillFinding]
    twice: list[DrillFinding]
    lost: list[DrillFinding]
    """Runs whose result became unknown, as when a container ends with its agent."""


class ExcludedTime(TypedDict):
    """A time when a calendar excludes fires."""

    start: str
    end: str
    summary: str
    """The names of its holidays and events."""


class Execution(TypedDict):
    """One attempt of a run on one node."""

    id: str
    job_name: str
    started_at: str | None
    finished_at: str | None
    success: bool
    node_name: str
    group: int
    """Identifies the run: the time of its fire or trigger, in ns since the epoch."""
    run_id: str
    attempt: int
    state: str
    fire_time: str | None
    """When it should have started."""
    scheduled_time: str | None
    """The time that it works for: `fire_time`, except in a rerun and in the steps after a rerun or a backfill."""
    chain_time: str | None
    """The scheduled time of the first step of its chain."""
    rerun_of: str
    """The `run_id` of the run that it repeats; else empty."""
    decided_at: str | None
    not_before: str | None
    """When a retry is due. For a run that has waited: when it was sent to its node. For a run that waits for a node:
    when it gives up."""
    waited_for: str
    """Why the run had to wait between `decided_at` and `not_before`: a `reason`, or empty."""
    reason: str
    """Why it was skipped or missed, or what it is waiting for. Values: empty, `overlap`, `paused`, `excluded`,
    `no_target`, `outside_window`, `superseded`, `not_wanted`, `too_many_targets`, `queue_full`, `group_full`,
    `rollout`, `rollout_stopped`, `node_gone`, `cancelled`, `deleted`, `no_report`, `disabled`, `shadow`,
    `missing_data`, `blocked`, `not_needed`, `nothing_to_do`, `approval`, `rejected`, `no_answer`, `job_changed`,
    `catching_up`, `unknown_outcome`."""
    trigger: str
    """Values: `schedule`, `manual`, `parent`, `backfill`, `create`, `file`, `link`."""
    trigger_type: str
    """The type given with the trigger; by default the same as `trigger`."""
    trigger_description: str
    trigger_data: dict[str, Any] | None
    """Other keys of a trigger file."""
    triggered_by: str
    """Who triggered it: a token's name, a parent's run, a link's id, or the server that read a file."""
    triggered_at: str | None
    """When it was asked for."""
    exit_code: int | None
    """128 + signal if a signal ended it."""
    error: str
    ended_by: str
    """Who killed it, or cancelled it while it waited."""
    epoch: int
    output_size: int
    """Bytes written in total. Not all of them may be kept."""
    output_sha256: str
    """The SHA-256 of all bytes written."""
    cpu_seconds: float | None
    """Processor time of its processes; null if unknown."""
    max_memory: int | None
    """Peak memory in bytes: of all its processes on a node with cgroups, and elsewhere of the largest. Null if it is
    unknown, or if that one has less than about 40 MB."""
    return_data: Any
    """The content of the run's return_data.json or return_data.yaml; null if there is none."""
    has_files: bool
    """Whether it has left files in `$RETURN_FILES_DIR`."""
    check: str
    last_fire_time: str | None
    """The last of the fires that this record stands for."""
    count: int
    """How many fires this record stands for."""
    replaced: list[str]
    """States that a later result replaced."""
    declined: list[Declined]
    """The nodes that had this attempt before and could not start it, in that order."""
    env: dict[str, str]
    concurrency_group: str
    """The concurrency group in which the run holds a slot."""
    parents: list[ParentRun]
    """The parents' runs that started it."""
    delay_seconds: float | None
    """How long after `fire_time` the run started. Null before that, for retries and for backfills."""
    external_id: str
    """The id that the run has in the system that ran it; empty if it ran here."""
    earlier_run_id: str
    """The `run_id` of the earlier run that is or was in its way; else empty."""
    last_line: NotRequired[str]
    """The last line of the output without colours, at most 300 characters. Of a failed run, it is the last line that
    reports an error, if there is one near the end. Only in lists with `last_line`."""
    found_line: NotRequired[str]
    """The first line with the text that was searched for. Only in lists with `output` and `last_line`."""
    recovered: NotRequired[bool]
    """For an execution that did not succeed: whether its job has worked since."""
    would_run_on: NotRequired[list[str]]
    """For a fire of a shadow: the nodes on which it would have run. If there are none, `error` says why."""
    answer: NotRequired[dict[str, str]]
    """Only if its run has waited for approval, and was approved or rejected."""
    retry_of: NotRequired[str]
    """For a retry on another node: the node of the previous attempt."""
    node_is_away: NotRequired[bool]
    """Only if it is `dispatched` or `running`, but waits for its node to come back."""
    drained_nodes: NotRequired[list[str]]
    """In one execution of a run: the first 100 nodes that the run has left out because they were drained."""
    output: str
    """Bytes that are not UTF-8 are shown as U+FFFD."""
    output_truncated: bool


class Executor(TypedDict):
    """What jobs can run."""

    name: str
    description: str
    options: list[ExecutorOption]
    package: str
    """The package that it belongs to, with its version; empty if it comes with dkronpy."""
    nodes: list[str]
    """The nodes that can run it now."""


class ExecutorOption(TypedDict):
    """An option in a job's `executor_config` or a channel's `notifier_config`. Its value is always a text."""

    name: str
    type: str
    """What the text means. Of `list` and `map` it is JSON, or values separated by commas; of `command` it is JSON, or
    words as in a shell. Nobody can read back a `secret`, nor a `key` unless it is the path of a file. Values: `text`,
    `integer`, `number`, `boolean`, `duration`, `size`, `list`, `command`, `map`, `secret`, `key`."""
    description: str
    required: bool
    default: str
    """The value that applies if the option is left out."""
    choices: list[str]
    """The only possible values. Empty means any."""


class Explanation(TypedDict):
    """Why a job ran, did not run or will run at a time: as a code in `verdict`, and in words in `explanation`."""

    job: str
    at: str
    verdict: str
    explanation: str
    """The verdict and its reasons in plain English."""
    fire_time: str | None
    """The explained fire."""
    next: str | None
    """The fire after `at`, by the definition of that time."""
    definition: dict[str, Any] | None
    """The job's definition at that time."""
    definition_since: str | None
    definition_by: str | None
    executions: list[Execution]
    state: str | None
    """The state of the run, the worst one if its executions differ; null if there is none. Values: `queued`,
    `dispatched`, `running`, `success`, `failed`, `timed_out`, `killed`, `lost`, `skipped`, `missed`."""
    before: list[NearbyFire]
    """The fires and runs before that time, newest first."""
    after: list[NearbyFire]
    """The fires and runs after that time, oldest first."""
    told: dict[str, Any] | None
    """Who was notified of the failure at that time, or without `at` of the newest failure; null if none is known."""


class Fire(TypedDict):
    """An upcoming fire in UTC and in its local time."""

    time: str
    local: str
    """On the clock of the schedule's zone."""
    dst: str | None
    """How daylight saving affects the fire. `after_gap`: its time is skipped, so it runs right after the gap.
    `first_of_two`: its time occurs twice, and it runs the first time. `clock_changed`: the clock has changed since the
    previous fire. null: not at all. Values: `after_gap`, `first_of_two`, `clock_changed`."""


class Folder(TypedDict):
    """Jobs that have something in common."""

    name: str
    """Empty for the jobs that are in no folder."""
    jobs: int
    """The number of its jobs."""
    broken: int
    """How many of them have failed, or did not run, and have not worked since."""
    blocked: int
    """How many others wait for a broken job."""


class GraphJob(TypedDict):
    """A job that has parents or dependents. `require` and `window` are null if it has no parents."""

    name: str
    status: str
    """Values: empty, `success`, `failed`, `partially_failed`."""
    disabled: bool
    running: int
    """Executions that have not ended."""
    parents: list[GraphParent]
    require: str | None
    """Values: `all`, `any`."""
    window: str | None
    children: list[str]
    shadow: bool
    blocked_by: list[str]
    """The broken ancestors that keep it from running."""
    check: NotRequired[str]
    """Not sent: the job itself has it."""


class GraphParent(TypedDict):
    """A parent and its required outcome."""

    job: str
    on: str
    """Values: `success`, `failure`, `completion`."""
    exists: bool
    """False if the job has been deleted."""
    met: list[ParentRun]
    """This parent's runs that have met the condition, while the job waits for its other parents."""


class GroupUse(TypedDict):
    """A run that holds a slot or waits for one."""

    job: str
    group: int
    run_id: str
    since: str | None
    """When it was decided."""


class Job(TypedDict):
    """A job with its state."""

    id: str
    name: str
    displayname: str
    timezone: str
    schedule: str
    owner: str
    owner_email: str
    success_count: int
    error_count: int
    last_success: str | None
    last_error: str | None
    disabled: bool
    tags: dict[str, str] | None
    metadata: dict[str, str] | None
    retries: int
    dependent_jobs: list[str] | None
    parent_job: str
    processors: dict[str, dict[str, str]]
    concurrency: str
    """Values: `allow`, `forbid`, `queue_one`, `queue_newest`, `queue`, `cancel_other`, `replace`, empty."""
    executor: str
    executor_config: dict[str, str]
    status: str
    """Values: empty, `success`, `failed`, `partially_failed`."""
    check: str
    next: str | None
    ephemeral: bool
    starts_at: str | None
    expires_at: str | None
    depends_on: dict[str, Any] | None
    schedules: list[dict[str, Any]]
    spread: str
    calendars: list[str]
    blackouts: list[dict[str, str]]
    hash: str
    """Values: `independent`, `dsari`."""
    hash_id: str
    shadow: bool
    every_node: bool | None
    same_node: bool
    rollout: dict[str, Any] | None
    retry: dict[str, Any]
    approval: dict[str, str] | None
    chain: str
    steps: list[str]
    first_step: bool
    undoes: list[str]
    on: str
    """Values: `success`, `failure`, `always`."""
    nothing_to_do: list[int]
    catchup: dict[str, str]
    queue_limit: int
    concurrency_groups: list[str]
    priority: int
    wait_for_target: str
    retention: dict[str, Any]
    notify: dict[str, Any]
    grace: str
    expected: str
    parameters: list[dict[str, Any]]
    notes: str
    intended: list[str]
    source: str
    """The directory on the servers that defines the job; empty if there is none. Only its files can change the job."""
    removed_from: str
    """The directory on the servers from which the job was removed; empty if there is none. The job has been disabled
    since `updated_at`."""
    created_at: str | None
    updated_at: str | None
    running: int
    """Executions that have not ended."""
    waiting: int
    """How many of the `running` executions wait for their turn, for a node or for their retry."""
    missed_count: int
    """Runs that should have started but could not: there was no node for them, or it was too late."""
    last_missed: str | None
    usual_seconds: float | None
    """The median duration of the last five successful runs. Null until there were five."""
    flapping: bool
    """Whether it keeps failing and recovering."""
    silenced: bool
    """Whether a silence or an acknowledgement holds back the job's notifications to all channels now."""
    taken_by: str
    """Who has acknowledged the job's failure; empty if nobody has."""
    blocked_by: list[str]
    """The broken ancestors that keep it from running."""
    outage: dict[str, Any] | None
    """Null unless it is broken now."""
    applied_set: str
    """The set that has applied the job, and may prune it; empty if there is none."""
    pruned: bool
    """Whether it is disabled because its set was applied without it."""
    retired: bool
    """Whether this step or chain was removed, and only stays until the open runs that have it have ended."""
    unfinished_steps: list[str]
    """The steps of a chain that an apply has changed before it was stopped. Runs get the version before that."""


class JoinCommand(TypedDict):
    """How to start another node."""

    command: CommandLine
    same_machine: bool
    """Whether the cluster only listens on loopback, so that the command is for the machine of this server."""
    notes: list[str]
    """What else the new node needs, such as passwords and files."""
    restart: NotRequired[CommandLine]
    """With `same_machine`: how to start this server again so that other machines can join."""


class KeyReport(TypedDict):
    """The result of an operation on the keys of all nodes."""

    complete: bool
    """Whether every node that is alive has done it."""
    members: int
    """The nodes that are alive."""
    answered: int
    errors: dict[str, str]
    """The errors, by node."""
    keys: dict[str, int]
    """When listing: how many nodes have each key, in base64."""
    primary: dict[str, int]
    """When listing: how many nodes encrypt with each key."""
    unreached: list[str]
    """The nodes that have not answered, also those that are down. Their keys are as they were."""
    still_accepting: list[str]
    """When removing: the servers whose etcd has yet to restart, and accepts the key until then."""


class Leaver(TypedDict):
    """The access that a user has lost, and the access that they may still have."""

    name: str
    sessions: int
    """How many sessions were ended."""
    token: bool
    """Whether a token of this name was revoked."""
    links: list[Link]
    """The signed links that have ended."""
    in_token_file: bool
    """Whether this server's token file has a token of this name. It still works, and so do its links."""
    made_tokens: list[str]
    """The tokens that the user has created, and that still work."""
    ping_jobs: list[str]
    """The jobs whose ping URLs the user could read. These URLs still work."""


class Link(TypedDict):
    """A signed link, which runs one job."""

    job_name: str
    id: str
    created_at: str | None
    created_by: str
    owner: str | None
    """The token or user whose loss of access ends the link. Null if the link has no owner in this cluster."""
    owner_via: str | None
    """How the owner signs in. Values: `nothing`, `token`, `token-file`, `provider`, `proxy`."""
    expires_at: str | None
    once: bool
    """It can be used only once."""
    uses: int
    used_at: str | None
    """When it was last used."""
    fault: str | None
    """Why it can't be used any more."""
    type: str
    description: str
    env: dict[str, str]
    path: NotRequired[str]
    """It contains the secret, so only the response to its creation has it."""


class Member(TypedDict):
    """A node, with serf's key names and protocol numbers."""

    id: str
    Name: str
    Addr: str
    Port: int
    Tags: dict[str, str]
    Status: int
    ProtocolMin: int
    ProtocolMax: int
    ProtocolCur: int
    DelegateMin: int
    DelegateMax: int
    DelegateCur: int
    statusText: str
    """Values: `none`, `alive`, `leaving`, `left`, `failed`."""
    drained: dict[str, str] | None
    """When and by whom it was drained; null if it is not drained."""
    limits: dict[str, Any] | None
    """What the node's settings allow to run there; null if it has no limits, or is too old to report them."""
    connection: str
    """`outbound`: it only dials out, with a key of its own. `gossip`: it has the cluster's key. Values: `gossip`,
    `outbound`."""
    away_since: str | None
    """Since when the leader has missed it; null if it is there, or if that is not known."""


class Move(TypedDict):
    """A job that has a counterpart at its old scheduler."""

    job_name: str
    scheduler: str
    """Values: `cron`, `systemd`, `kubernetes`, `dkron`, `dsari`."""
    side: str
    """Values: `there`, `taking`, `here`, `giving_back`."""
    by_hand: bool
    """Whether the cutover waits for a user."""
    fires_wait_since: str | None
    """Since when its fires have been waiting for the end of the cutover."""
    waiting: str
    """Why the cutover is not done yet."""
    failure: str
    """Why the newest cutover was called off."""
    cut: str | None
    """The time of the newest cutover. One side has run the fires up to this time, and the other runs the rest."""


class NearbyFire(TypedDict):
    """A fire or run near the explained time, and what became of it."""

    at: str
    """The value for the parameter `at` that explains this fire or run."""
    verdict: str
    state: str | None
    """The state of its executions, the worst one if they differ; null if there are none. Values: `queued`,
    `dispatched`, `running`, `success`, `failed`, `timed_out`, `killed`, `lost`, `skipped`, `missed`."""
    explanation: str


class NodeImpact(TypedDict):
    """The jobs that lack nodes if one node is out of service and all others stay as they are, sorted by their next
    fire. Disabled jobs and shadows don't count."""

    no_node: list[dict[str, Any]]
    """Jobs that no other node can run."""
    no_node_total: int
    fewer_nodes: list[dict[str, Any]]
    """Jobs that run on fewer nodes than their tags ask for."""
    fewer_nodes_total: int


class Notification(TypedDict):
    """A message to one channel."""

    id: str
    """The same in each attempt to send it."""
    channel: str
    address: str
    """The receiver, if the channel is `owner`."""
    made_at: str
    state: str
    """`held`: the channel is quiet or has reached its limit, or the message collects jobs with a common cause.
    `failed`: it was given up. Values: `waiting`, `held`, `sent`, `failed`."""
    ended_at: str | None
    """When it was sent or given up."""
    attempts: int
    next_attempt_at: str | None
    error: str
    """Why the last attempt failed."""
    title: str
    """For a notification that waits: what it would say now."""
    reminder: bool
    """Whether its problems have been reported before."""
    digest: bool
    """Whether it collects what happens while its channel is quiet."""
    subjects: list[Subject]
    more: int
    """How many further jobs it is about."""


class Notifier(TypedDict):
    """How a package sends notifications."""

    name: str
    description: str
    options: list[ExecutorOption]
    package: str
    """The package that it belongs to, with its version; empty if it comes with dkronpy."""


class ParentRun(TypedDict):
    """A parent's run, including all nodes and attempts."""

    job: str
    group: int
    run_id: str
    finished_at: str | None
    has_files: bool


class Pause(TypedDict):
    """Whether all scheduling is paused, and if so, since when, why and by whom."""

    paused: bool
    since: NotRequired[str]
    reason: NotRequired[str]
    by: NotRequired[str]
    standby: NotRequired[bool]
    """Present if it is paused because the cluster stands by for another one."""
    urgent_jobs: NotRequired[int]
    """When pausing: how many jobs are urgent, if any. They report skipped fires unless they are silenced."""
    skipped_jobs: NotRequired[int]
    """When a pause ends: how many jobs would have run during it, if any. Their fires are not caught up."""
    skipped: NotRequired[list[dict[str, Any]]]
    """Up to 1,000 of the skipped jobs: first the urgent jobs, then the jobs that have no further fire."""


class Peer(TypedDict):
    """A server that takes part in the election."""

    node: str
    address: str
    """Its RPC address."""
    state: str
    """`leader`: won the election. `unreachable`: can't be reached by the server that sends the response. Values:
    `leader`, `follower`, `unreachable`."""


class Placement(TypedDict):
    """Where a job would run now."""

    nodes: int
    """On how many nodes a run would start."""
    total: int
    """How many nodes there are, including those that are down or drained."""
    summary: str
    """Such as `on 1 of 4 nodes`."""
    reason: str
    """Which nodes these are, or why there are none."""


class Recipient(TypedDict):
    """A channel that is notified about a job, or its owner."""

    channel: str
    """The name of a channel, or `owner`."""
    type: str
    """Values: `mail`, `slack`, `teams`, `mattermost`, `discord`, `ntfy`, `pagerduty`, `jsm`, `opsgenie`,
    `alertmanager`, `webhook`, `apprise`, `notifier`."""
    target: str
    """Empty if your roles don't show the channel."""
    fault: str
    """Why the channel can't be used; else empty."""


class Recipients(TypedDict):
    """Who is notified about a job."""

    description: str
    """In words, such as `ops and the owner, when it fails and when it works again`."""
    chosen_by: str
    """What chose the channels: the job's `notify.to`, a rule of a channel, or `default`. With `receives`, it only has
    those that receive all jobs of its level. Values: `job`, `rule`, `default`, `receives`."""
    recipients: list[Recipient]
    reports: list[str]
    """What the servers' settings send after every run."""


class Renamed(TypedDict):
    """A job that has been renamed."""

    name: str
    previous_name: str
    notices: list[str]
    """What the new name changes, and what has to be adapted to it."""


class Rerun(TypedDict):
    """A run that repeats an earlier one."""

    job_name: str
    run: dict[str, Any] | None
    """The new run; null after a dry run."""
    rerun_of: str
    scheduled_time: str
    """The time that it works for."""
    nodes: list[str]
    """Where it runs. Empty: the job's tags pick the nodes."""
    other_nodes: list[str]
    """The nodes whose earlier results still count."""
    dependent_jobs: list[str]
    """The jobs that run after this one."""
    warnings: list[str]
    kept_steps: list[str]
    """The steps of a chain whose earlier runs still count."""
    repeated_steps: list[str]
    """The steps that get a new run. `nodes` and `other_nodes` are about the first of them."""
    handlers_run: list[str]
    """The steps with `on` that had run."""


class Retention(TypedDict):
    """How much the history keeps of each job. `null` means no limit."""

    count: int | None
    """Runs, and as many skipped or missed fires."""
    age: float | None
    """In seconds, from the end of a run."""
    size: int | None
    """Bytes of output of all runs together."""
    failed_count: int | None
    """Failed runs, which are counted apart; `null` means as many as `count`."""
    failed_age: float | None
    """In seconds, for failed runs; `null` if `age` applies to them."""
    output: int | None
    """Bytes of each run's output, from its end. Up to 32,000 bytes of its beginning are kept too."""
    max_runs: int | None
    """The most runs of a job that the history inside a store keeps, whatever the other limits are."""
    max_output: int | None
    """The most bytes of an output that the history inside a store keeps, whatever the other limits are."""


class RevokedNode(TypedDict):
    """An agent whose access has ended, and what it was sent before."""

    node: str
    token: str
    """The name of the join token that has enrolled it, which has ended too. Empty if that is unknown."""
    secrets: list[str]
    """The names of the secrets that it was ever sent."""
    hidden_options: list[str]
    """The options of executors, such as passwords, whose values it got with its jobs."""


class Role(TypedDict):
    """What the holders of a role may do, and with which jobs."""

    name: str
    level: str
    """Values: `viewer`, `runner`, `editor`, `admin`."""
    description: str
    jobs: list[str]
    owners: list[str]
    metadata: dict[str, str]
    output: bool | None
    executors: list[str]
    users: list[str]
    tags: dict[str, str]
    channels: list[str]
    concurrency_groups: list[str]
    groups: list[str]
    built_in: bool
    """Whether the role always exists and can't be changed."""
    updated_at: str | None
    updated_by: str


class RunFile(TypedDict):
    """A file that an execution has left in `$RETURN_FILES_DIR`."""

    job_name: str
    execution_id: str
    name: str
    """Its path within that directory."""
    size: int
    sha256: str
    mode: int
    """Its permissions, as `chmod` takes them. 420 is `rw-r--r--`."""


class RunResult(TypedDict):
    """A run and its executions."""

    job_name: str
    group: int
    run_id: str
    state: str
    """`waiting` until a node is chosen, and while absent nodes hold the run up. `ended` once all nodes are done and no
    retry is left. Values: `waiting`, `running`, `ended`."""
    success: bool
    """Whether the run has ended and every node succeeded, apart from those that are gone."""
    executions: list[Execution]
    only: dict[str, Any] | None
    """What narrows the job's tags for a run."""


class SavedView(TypedDict):
    """A view of the dashboard that is saved for everybody."""

    name: str
    address: str
    """What follows `/ui/`, such as `#/jobs?status=outage`."""
    updated_at: str
    updated_by: str


class Secret(TypedDict):
    """A secret of jobs, without its value."""

    name: str
    description: str
    updated_at: str | None
    updated_by: str
    jobs: list[str]
    """The jobs that use it."""
    warnings: NotRequired[list[dict[str, str]]]
    """Only after a write."""


class Session(_SessionKeywords):
    """The session of a user who has signed in at the identity provider."""

    id: str
    name: str
    """The name under which the user's changes are recorded."""
    roles: list[str]
    created_at: str
    expires_at: str
    used_at: str
    """When it was last used, within five minutes."""


class Silence(TypedDict):
    """Holds back the messages for which every given condition holds. Runs and checks go on."""

    id: str
    jobs: list[str]
    """Names of jobs. `*` stands for any text. Those that the caller may not see are left out."""
    nodes: list[str]
    """Names of nodes: their alarms, and runs that failed only there."""
    channels: list[str]
    until: str | None
    """When it ends."""
    until_success: bool
    """Whether it ends when its job works again."""
    windows: list[dict[str, str]]
    """The times when it applies, if it is a maintenance window."""
    reason: str
    taken: bool
    """Whether `created_by` has acknowledged the failure of its job."""
    created_at: str
    created_by: str
    """Who made it. For a failure that was handed over: who has it."""
    handed_over_by: str
    """Who has passed the failure to `created_by`. Empty if nobody has."""
    active: bool
    """Whether it applies now."""
    active_until: str | None
    """Until when it applies without a break. Null if it is not active, or if only a success ends it."""
    next_window_at: str | None


class Standby(TypedDict):
    """Whether this cluster schedules or stands by for another one."""

    standby: bool
    since: str | None
    by: str
    other: list[str]
    """The setting `standby-of`."""
    after: str
    """How long the other cluster must be unreachable before a standby takes over; empty if it needs a command."""
    copied_at: str | None
    """When a standby made its newest complete copy."""
    switching: bool
    """Whether a takeover has been requested, and is not complete."""
    trouble: str
    """Why the two clusters don't work together; empty if they do."""
    missing: list[str]
    """What would go wrong after a takeover. Empty for callers who don't see all jobs."""


class StoreMember(TypedDict):
    """A server that keeps the store in its etcd. Fields that only a running server can report are otherwise null."""

    node: str
    state: str
    """`leader` is etcd's leader, which need not be the cluster's. Values: `leader`, `follower`, `joining`,
    `unavailable`."""
    url: str
    """Where the other members reach its etcd."""
    version: str | None
    size: int | None
    """The bytes in its file, which count towards `etcd-quota`."""
    snapshot_at: str | None
    problem: str
    """Why it is unavailable or unhealthy; empty if it is neither."""
    revision: int | None
    """How many changes its etcd has. Without a quorum, the server with the highest number is the best to recover."""
    decided_until: str | None
    """Its data has the leader's decisions about all fires up to this time."""


class Subject(TypedDict):
    """What a notification says about one job, or about an alarm."""

    name: str
    """A job, or an alarm if the problem is `fault`."""
    problem: str
    """Values: `failed`, `missed`, `late`, `long`, `unusual`, `fault`, `approval`."""
    since: str
    ended_at: str | None
    count: int
    """The number of runs that failed."""
    group: int
    """The run that failed first."""
    run_id: str
    """The same as text; empty for an alarm and for a blocked job."""
    last_group: int
    """The run that failed last."""
    last_run_id: str
    """The same as text; empty for an alarm and for a blocked job."""
    node: str
    """The node that is away, if that is the reason."""
    detail: str
    cause: str
    """A cause that jobs may share, such as `db9 can't be reached`. Empty if the caller may not see the output."""
    occasion: str
    """Why it is mentioned. `taken` and `closed` only go to services that keep incidents. Values: `news`, `reminder`,
    `escalated`, `unsilenced`, `returned`, `taken`, `closed`."""
    urgent: bool
    flapping: bool
    """Whether it is about a job that fails now and then, or has stopped that."""
    instead_of: str
    """The channel that should have been notified, or `owner`, if this default channel is notified instead."""
    undelivered: str
    """Why that channel was not notified."""


class TimelinePage(_TimelinePageKeywords):
    """Some rows of a timeline, by name."""

    by: str
    """Values: `group`, `job`, `node`."""
    to: str
    now: str
    total: int
    """The number of rows on all pages."""
    rows: list[dict[str, Any]]


class TimelinePreview(TypedDict):
    """A job with another schedule."""

    changes: dict[str, Any]
    """The fields that differ, as a body for `PATCH /v1/jobs/{job}`: `schedule`, `schedules`, both or none."""
    description: str
    """When the job would run, in words."""
    bars: list[dict[str, Any]]
    """Its fires in the period."""
    before: ComingOverlaps
    """The overlaps in which it takes part."""
    after: ComingOverlaps


class Token(TypedDict):
    """A token of the API, with the names of its roles. Only the response that creates it has its text."""

    name: str
    roles: list[str]
    created_at: str | None
    created_by: str
    expires_at: str | None
    used_at: str | None
    """The last use, shown within five minutes."""
    used_from: str
    """The address from which it was last used."""
    expired: bool
    joins: dict[str, Any] | None
    """Null unless it is a join token, which has no roles."""
    token: NotRequired[str]
    """Its text, which is not shown again."""
    links: NotRequired[list[Link]]
    """The signed links that have ended with it."""
    made_tokens: NotRequired[list[str]]
    """The tokens that were made under its name, and still work."""
    ping_jobs: NotRequired[list[str]]
    """The jobs whose ping URLs it could read. These still work."""


class ToldReceiver(TypedDict):
    """Whether one receiver was notified of a job's failure, and why."""

    channel: str
    """A channel or `owner`. Empty if the explanation holds for everybody."""
    state: str
    explanation: str


class Trigger(TypedDict):
    """A trigger whose run has not started."""

    job_name: str
    group: int
    """The group of its run."""
    run_id: str
    at: str | None
    """When to run."""
    trigger: str
    """Values: `schedule`, `manual`, `parent`, `backfill`, `create`, `file`, `link`."""
    trigger_type: str
    trigger_description: str
    trigger_data: dict[str, Any] | None
    triggered_by: str
    triggered_at: str | None
    """When it was asked for."""
    env: dict[str, str]
    only: dict[str, Any] | None
    """What narrows the job's tags for a run."""


class Untagged(TypedDict):
    """The jobs that need a choice when a cluster of one node grows."""

    nodes: list[str]
    """The nodes that are alive."""
    jobs: list[UntaggedJob]
    """With one node, all jobs without tags. With several, those from the time when there was one, unless somebody has
    chosen `all` for them."""


class UntaggedChoice(TypedDict):
    """What a choice for jobs without tags has done."""

    jobs: list[str]
    """The jobs that run once from now on, or with `all`, that may use every node."""
    unchanged: list[UntaggedJob]
    """The jobs that `one` can't change."""
    more: bool
    """Whether there are too many jobs for one request, so that it has to be repeated."""


class UntaggedJob(TypedDict):
    """A job without tags that was made for a single node."""

    name: str
    obstacle: str
    """Why `one` can't change it, and what to do instead; else empty."""
    stays_on: str
    """The node that runs it until somebody chooses. Empty if it runs on every node."""


class WhatIf(_WhatIfKeywords):
    """What a change would do to the runs from `from` until just before `to`."""

    to: str
    complete: bool
    """False if the whole period was too much work, so that `to` is earlier than was asked. Ask again from there."""
    effects: dict[str, int]
    """The sums of all jobs."""
    jobs: list[WhatIfJob]
    """The jobs whose scheduled runs change, by name."""
    dependents: list[WhatIfDependent]
    busiest: NotRequired[dict[str, Any]]
    """Missing if no run comes, goes or moves."""
    shadows: NotRequired[WhatIfShadows]
    """Missing if the change concerns no shadow. The other fields leave shadows out."""


class WhatIfDependent(TypedDict):
    """A job that would run differently after its parents. Its runs are not counted: they depend on their results."""

    name: str
    parents: list[str]
    """The parents whose runs change."""
    changed: bool
    """Whether the job's own conditions change: it is new, deleted or disabled, or has other parents or calendars."""
    nodes: str | None
    """The worst that a lack of nodes does to a run, if one is due then. Values: `elsewhere`, `fewer_nodes`,
    `no_node`."""


class WhatIfJob(TypedDict):
    """What happens to the scheduled runs of a job."""

    name: str
    before: int
    """How many runs are due in the period."""
    after: int
    """How many would be, including those that get no node."""
    effects: dict[str, int]
    """The number of runs that each effect concerns."""
    shift: NotRequired[dict[str, float]]
    examples: list[dict[str, Any]]
    """The first three of each effect, in the order of time."""


class WhatIfShadows(TypedDict):
    """What the change would do to shadows once they are cut over. Until then, they start no runs."""

    jobs: list[WhatIfJob]
    dependents: list[WhatIfDependent]


class JobInput(TypedDict, total=False):
    """A job as `put_job` takes it."""

    name: Required[str]
    """The job's unique name: up to 64 lower-case letters (of any alphabet), digits, `_` and `-`."""
    displayname: str | None
    """A readable name for the dashboard."""
    timezone: str | None
    """The IANA time zone of the schedule, such as `Europe/Berlin`. The default is the cluster's zone."""
    schedule: str | datetime
    """A schedule as text. For a one-time job, a `datetime` or "now"."""
    schedules: Sequence[Any]
    """Additional schedules. If several fire at the same instant, the job runs once with all their variables. If they
    give a variable different values, each of those gets a run of its own."""
    spread: str | timedelta
    """Delays every fire by a fixed time of up to this duration. The delay is derived from the job's name."""
    calendars: Sequence[Any]
    """Names of calendars that exclude fires, in addition to those that apply to all jobs."""
    blackouts: Sequence[Any]
    """Periods when the job does not run. Each has a `start` and an `end`, or a `schedule` and a `duration`."""
    hash: str | None
    """How `H` in a schedule is derived from the job's name. Values: `independent`, `dsari`."""
    hash_id: str | None
    """Replaces the name as the input for hashed schedules and `spread`. A rename sets it to the old name, so that the
    job keeps its times."""
    owner: str | None
    """The person or team responsible for the job."""
    owner_email: str | None
    """The address that receives notifications for the channel `owner`."""
    disabled: bool | None
    """Turns the schedule off, and skips the fires that are waiting. You can still run the job manually."""
    shadow: bool | None
    """Records when and where the job would run, but starts nothing and notifies nobody. Turning it on ends the job's
    outage and backfill. If you omit this field, the stored value is kept."""
    tags: Mapping[str, Any]
    """The tags that a node must have to run the job. `role: web` picks every node with the tag `role=web`, and `role:
    "web:2"` picks two of them. Without tags, the job runs on one node. If it has parents, it gets their tags with the
    count 1."""
    every_node: bool | None
    """Runs a job without tags on every node instead of one. If you omit this field, a job that runs on every node keeps
    doing so."""
    same_node: bool | None
    """Runs the job on each node where its parent's run has ended as required, and waits for one that is away. A run
    that you start by hand gets the node where the parent ran last. The job needs exactly one parent, or `on`."""
    rollout: Mapping[str, Any]
    """Lets the nodes of a run take turns, in the order of their names. Runs that overlap share the slots. A run keeps
    the values that it began with. If you omit this field, the stored value is kept: `null` removes it."""
    metadata: Mapping[str, Any]
    """Your own labels, for filters and folders. The dashboard shows URLs as links."""
    retries: int | None
    """How many times a failed or timed-out execution is retried. A run that succeeds on a retry is a success."""
    retry: Mapping[str, Any]
    """The backoff between attempts, and where retries run."""
    parent_job: str | None
    """Runs the job after each success of the named job, as in Dkron. `depends_on` can name several parents."""
    depends_on: str | Sequence[Any] | Mapping[str, Any] | None
    """The parents whose runs start the job, instead of `parent_job` or a schedule."""
    approval: str | Sequence[Any] | Mapping[str, Any] | None
    """Makes each run wait until a person approves it, whatever has started it. An edit that changes what would run ends
    such runs. If you omit this field, the stored value is kept: `null` removes it."""
    chain: str | None
    """The chain of which the job is a step. `steps` in a file sets it. If you omit this field, the job keeps it, and
    also `first_step`, `on` and `undoes`."""
    steps: Sequence[Any]
    """Makes the job a chain of these jobs. In a file, write the steps themselves. If you omit this field, a chain keeps
    its steps."""
    first_step: bool | None
    """Whether the job begins its chain, and gets the data and files of the chain's parents."""
    undoes: Sequence[Any]
    """The earlier step, or several, whose work this one takes back. Once it has run, a rerun repeats them."""
    on: str | None
    """When a step runs: after its parents' `success`, after the `failure` of any earlier step, or `always`. Values:
    `success`, `failure`, `always`."""
    nothing_to_do: Any
    """The exit code, or several, with which the job says that it has found nothing to do. Such a run succeeds, but the
    jobs that follow its success don't run."""
    processors: Mapping[str, Any]
    """What happens to the output of each execution: the options of `log`, `files`, `syslog`, `fluent`, `elasticsearch`,
    `email` and `slack`."""
    concurrency: str | None
    """What happens when a run is due while an earlier run is still active. An empty value means `allow`. Values:
    `allow`, `forbid`, `queue_one`, `queue_newest`, `queue`, `cancel_other`, `replace`, empty."""
    executor: str | None
    """What runs the job: `shell`, `http` or another name from `dkron executor list`. With `external`, another scheduler
    runs the job and reports the results."""
    executor_config: Mapping[str, Any]
    """The executor's options, which `dkron executor show NAME` lists. The API returns all values as strings."""
    ephemeral: bool | None
    """Deletes the job and its delayed runs after its first success. The setting `retention-ephemeral` says how long its
    history stays. A job that has dependents or comes from a directory stays, but fires no more. A new one-time schedule
    always fires."""
    starts_at: str | datetime | None
    """The earliest time at which the schedule fires."""
    expires_at: str | None
    """The latest time at which the schedule fires. A date needs a time of day."""
    catchup: Mapping[str, Any]
    """What happens to fires that could not start on time, for example because the cluster was down."""
    queue_limit: int | None
    """How many of the job's runs may wait at a time. Further runs are skipped."""
    concurrency_groups: Sequence[Any]
    """Limits shared with other jobs. A run waits for a slot in any one of these groups, and holds it until its last
    retry has ended. On each node, it also needs a slot in every group that counts for each node. The groups must
    exist."""
    priority: int | None
    """Runs with the highest priority go first when they wait for a concurrency group, or when the cluster is behind."""
    wait_for_target: str | timedelta
    """How long a run waits for a node with the job's tags. With `0s`, it waits as long as `catchup` allows, and is
    skipped at once if no such node is expected back."""
    retention: Mapping[str, Any]
    """How much of the job's history is kept. Each limit defaults to the servers' setting, and can be `none`."""
    notify: str | Sequence[Any] | Mapping[str, Any] | None
    grace: str | timedelta
    """How late a run may start before that counts as a failure. For an external job: how late it may report."""
    expected: str | timedelta
    """How long a run may take before an alert is sent. With `0s`, the limit is derived from earlier runs."""
    parameters: Sequence[Any]
    """Typed inputs that a trigger can set. Runs receive them as environment variables."""
    notes: str | None
    """A runbook in Markdown, such as what to do when the job fails. The dashboard shows it."""
    intended: Sequence[Any]
    """Turns warnings off: `no_node`, or the field that a warning names, such as `schedule`."""
    script: str | None
    """Short for `executor_config.script`, which it replaces. With a script, `executor` defaults to `shell`."""
    command: str | Sequence[str]
    """The command. A text runs in a shell, and a list without one. `executor` defaults to `shell`."""
    url: str | Mapping[str, str]
    """The URL to call. `executor` defaults to `http`."""
    method: str
    """The method of the call. With `url`, the default is `POST` if there is a body, and otherwise `GET`."""
    headers: Mapping[str, Any]
    """The headers of the call."""
    body: str | Mapping[str, Any] | Sequence[Any]
    """The body of the call. An object or a list is sent as JSON."""
    env: Mapping[str, Any]
    """Environment variables."""
    cwd: str
    """The working directory on the node."""
    timeout: str | timedelta
    """How long each attempt may take."""
    strict: bool
    """Whether a shell stops at the first command that fails, also in a pipe. A new job is saved with `true`."""
