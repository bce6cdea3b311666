// The states of executions and jobs as text, icons and colours, and the reasons for them.
import { html } from '../lib.js';
import { ms, now, relative } from '../core/time.js';
import { Icon } from './icons.js';

export const STATES = {
  queued: { word: 'Waiting', tone: 'quiet', icon: 'clock' },
  dispatched: { word: 'Starting', tone: 'warn', icon: 'send' },
  running: { word: 'Running', tone: 'busy', icon: 'ring', turning: true },
  success: { word: 'Succeeded', tone: 'good', icon: 'check' },
  failed: { word: 'Failed', tone: 'bad', icon: 'cross' },
  timed_out: { word: 'Timed out', tone: 'bad', icon: 'clock' },
  killed: { word: 'Killed', tone: 'quiet', icon: 'stop' },
  lost: { word: 'Lost', tone: 'bad', icon: 'question' },
  skipped: { word: 'Skipped', tone: 'quiet', icon: 'skip' },
  missed: { word: 'Missed', tone: 'warn', icon: 'alert' },
};
const OPEN = ['queued', 'dispatched', 'running'];
/** The states of executions that have not ended, as the address and the API take them. */
export const IN_PROGRESS = OPEN.join();

export const isOpen = (state) => OPEN.includes(state);
/** Whether the work on an execution's node has begun. One that waits for its turn already has the first attempt. */
export const hasBegun = ({ attempt, state }) => attempt > (['queued', 'skipped', 'missed'].includes(state) ? 1 : 0);
/** Whether an execution is the run of a chain that has begun. Its steps have the nodes and the output. */
export const isChainRun = (run) => hasBegun(run) && !run.node_name && !run.external_id;
export const toneOf = (state) => STATES[state]?.tone ?? 'quiet';
export const wordOf = (state) => STATES[state]?.word ?? state;

/** A fire that is skipped for one of these reasons should have run, so it counts as missed. */
const MISSED_REASONS = ['no_target', 'too_many_targets', 'outside_window', 'not_wanted', 'no_report', 'missing_data', 'no_answer', 'job_changed'];

/** A shadow, or one of its fires. */
const SHADOW = { word: 'Shadow', tone: 'quiet', icon: 'shadow' };
const SKIPS = { ...Object.fromEntries(MISSED_REASONS.map((reason) => [reason, STATES.missed])), shadow: SHADOW, rejected: { word: 'Rejected', tone: 'quiet', icon: 'stop' } };

/** The results of checks. */
const CHECKS = {
  ok: { word: 'OK', tone: 'good', icon: 'check' },
  warning: { word: 'Warning', tone: 'warn', icon: 'alert' },
  critical: { word: 'Critical', tone: 'bad', icon: 'cross' },
  unknown: { word: 'Unknown', tone: 'quiet', icon: 'question' },
};

export function Shown({ word, tone = 'quiet', icon = 'question', turning = false }) {
  return html`<span class="state tone-${tone}"><${Icon} name=${icon} className=${turning ? 'turning' : ''} />${word}</span>`;
}

/** The state of an execution. One that ended by itself and belongs to a check shows its result. Failures are quiet if a later attempt tells how the run ended (`retried`), or if the job works again. */
export function State({ run: { state, reason, check, recovered }, retried = false }) {
  const result = (state === 'success' || state === 'failed') && CHECKS[check];
  const shown = result || (['skipped', 'killed'].includes(state) && SKIPS[reason]) || (STATES[state] ?? { word: state });
  return html`<${Shown} ...${shown} ...${(retried && state !== 'success') || recovered ? { tone: 'quiet' } : {}} />`;
}

const STATUSES = {
  '': { word: 'Never ran', tone: 'quiet', icon: 'clock' },
  success: { word: 'Succeeded', tone: 'good', icon: 'check' },
  failed: { word: 'Failed', tone: 'bad', icon: 'cross' },
  partially_failed: { word: 'Partly failed', tone: 'bad', icon: 'alert' },
  killed: STATES.killed,
};

/** Whether a job's last result is that a run did not take place. */
const didNotRun = (job) => ['failed', 'killed'].includes(job.status) && job.last_missed && !(ms(job.last_error ?? 0) > ms(job.last_missed));

/** A job that can't run because one before it is broken. */
export const BLOCKED = { word: 'Blocked', tone: 'bad', icon: 'link' };

/** A job's status: running, disabled, waiting, a shadow, blocked, or its last result. */
export function JobStatus({ job }) {
  const running = job.running - job.waiting;
  if (running) return html`<${Shown} ...${STATES.running} word=${running > 1 ? `${running} running` : 'Running'} />`;
  if (job.disabled) return html`<${Shown} word="Disabled" icon="power" />`;
  if (job.waiting) return html`<${Shown} ...${STATES.queued} />`;
  if (job.shadow) return html`<${Shown} ...${SHADOW} />`;
  if ((job.blocked_by.length || job.outage?.blocked) && ['', 'success'].includes(job.status)) return html`<${Shown} ...${BLOCKED} />`;
  if (didNotRun(job)) return html`<${ProblemState} problem="missed" />`;
  const missed = job.check === 'ok' && job.status !== 'success'; // the last check was fine, but a later one did not take place
  return html`<${Shown} ...${(!missed && CHECKS[job.check]) || (STATUSES[job.status] ?? STATUSES[''])} />`;
}

/** Why a run didn't start. */
const REASONS = {
  overlap: 'an earlier run was still in progress',
  paused: 'scheduling was paused',
  excluded: 'a calendar or blackout excludes this time',
  no_target: 'no live node has the job’s tags',
  outside_window: 'too late for the catch-up window',
  superseded: 'a newer run replaced it',
  not_wanted: 'late, and the job doesn’t catch up',
  too_many_targets: 'more matching nodes than one run can use',
  queue_full: 'the job’s queue was full',
  group_full: 'its concurrency groups were full',
  rollout: 'other nodes went first',
  rollout_stopped: 'the rollout was stopped',
  node_gone: 'its node was gone before its turn',
  cancelled: 'cancelled before it started',
  deleted: 'the job was deleted while it was waiting',
  disabled: 'the job was disabled, not started yet or expired',
  no_report: 'it runs elsewhere, and no report came in time',
  shadow: 'the job was a shadow',
  missing_data: 'it lacked a value that it needs',
  blocked: 'an earlier step did not succeed',
  not_needed: 'its condition was not met',
  nothing_to_do: 'it had nothing to do',
  approval: 'somebody has to approve it',
  rejected: 'somebody rejected it',
  no_answer: 'nobody approved or rejected it in time',
  job_changed: 'the job was edited or restored before it could start',
  catching_up: 'late runs of the job go first',
  unknown_outcome: 'a backup was restored, and it may have run since that backup',
};
/** What a run is waiting for. */
const WAITING = {
  overlap: 'for an earlier run to end',
  group_full: 'for its concurrency groups',
  rollout: 'for other nodes of the rollout',
  no_target: 'for a node with the job’s tags',
  no_report: 'for its report',
  approval: 'for approval',
  paused: 'for the end of the pause',
  excluded: 'for the end of a blackout',
  catching_up: 'for late runs of the job',
};

/** What prevented, delays or ended an execution, in one line; '' if its state, its output and its exit code say it all. */
export function reasonOf(run) {
  const many = run.count > 1 ? `${run.count} runs: ` : '';
  if ((run.reason in SKIPS || ['rollout_stopped', 'node_gone'].includes(run.reason)) && run.error) return many + run.error;
  if (isChainRun(run) && ['killed', 'lost'].includes(run.state)) return run.error; // the usual words are for runs that never began
  if (run.node_is_away) return 'its node is away';
  if (run.state === 'queued') return WAITING[run.reason] ?? (run.reason ? REASONS[run.reason] ?? run.reason : (ms(run.not_before) > now.value ? `to retry ${relative(run.not_before)}` : 'to retry'));
  if (run.reason) return many + (REASONS[run.reason] ?? run.reason);
  return run.error;
}

/** The exit code in words; '' if there is none or it is 0. */
export const exitOf = (run) => (run.exit_code ? `exit code ${run.exit_code}` : '');

/** What is wrong with a job that doesn't work. */
const PROBLEMS = {
  failed: { word: 'Failing', tone: 'bad', icon: 'cross' },
  missed: { word: 'Didn’t run', tone: 'bad', icon: 'alert' },
  late: { word: 'Late', tone: 'warn', icon: 'clock' },
  long: { word: 'Runs too long', tone: 'warn', icon: 'clock' },
  approval: { word: 'Needs approval', tone: 'warn', icon: 'clock' },
  unusual: { word: 'Unusual', tone: 'warn', icon: 'question' },
};

export const problemOf = (problem, blocked) => (blocked ? BLOCKED : PROBLEMS[problem]) ?? { word: problem, tone: 'bad', icon: 'alert' };

export function ProblemState({ problem, blocked = false }) {
  return html`<${Shown} ...${problemOf(problem, blocked)} />`;
}

export const TRIGGERS = {
  schedule: 'on schedule', manual: 'manually', parent: 'after its parent', backfill: 'by a backfill', create: 'when the job was created', file: 'by a file', link: 'by a link',
};
