// The states of chains and their steps, as words, icons and colours.
import { html } from '../lib.js';
import { get } from '../core/api.js';
import { counted } from '../core/words.js';
import { BLOCKED, hasBegun, isOpen, JobStatus, problemOf, reasonOf, Shown, State, STATES } from './state.js';

/**
 * @typedef {{word: string, tone: string, icon: string}} Look
 * @typedef {{job_name: string, state: string}} StepState
 * @typedef {{run_id: string, job_name: string, time: string, state: string, outcome: string, reason: string, error: string, started_at: string | null,
 *   finished_at: string | null, steps: Record<string, string>, needs_approval: string[]}} Outcome
 * @typedef {{steps: string[], runs: Outcome[], older: string | null}} History As `GET chain-runs` has it for each chain.
 */

const MAX_NAMED_STEPS = 2;
const LATEST_RUNS = 5; // enough to find the open run behind some that were skipped because of it

/** @type {Record<string, Look>} */
const LOOKS = {
  ...STATES,
  waiting: STATES.queued,
  approval: problemOf('approval', false),
  waiting_for_parent: { ...STATES.queued, tone: 'warn' },
  blocked: { ...BLOCKED, tone: 'warn' },
  skipped: { ...STATES.skipped, tone: 'warn' },
  not_needed: { ...STATES.skipped, word: 'Not needed' },
  added_later: { word: 'Added later', tone: 'quiet', icon: 'plus' },
  unknown: { word: 'No record', tone: 'quiet', icon: 'question' },
  incomplete: { word: 'Incomplete', tone: 'warn', icon: 'alert' },
};

/** @param {{state: string}} subject A chain, a step, or a run of one. */
export const lookOf = ({ state }) => LOOKS[state] ?? { ...LOOKS.unknown, word: state };

/**
 * The state to show for a chain. The server also calls one running that only waits for an approval or its turn.
 * @param {string} state @param {StepState[]} steps With the state `approval` for those that wait for one.
 */
export function shownState(state, steps) {
  const has = (/** @type {string} */ wanted) => steps.some((step) => step.state === wanted);
  if (state === 'incomplete' && steps[0]?.state === 'skipped') return 'skipped';
  if (has('running')) return state;
  return has('approval') ? 'approval' : state === 'running' && has('waiting') ? 'waiting' : state;
}

/** @param {{steps?: string[]}} job */
export const isChain = ({ steps }) => Array.isArray(steps) && steps.length > 0;

/** The latest runs of those jobs that are chains, by name. @param {any[]} jobs @param {AbortSignal} signal @returns {Promise<Record<string, History>>} */
export async function fetchLatestRuns(jobs, signal) {
  const names = jobs.filter(isChain).map(({ name }) => name);
  return names.length ? get('chain-runs', { job: names, limit: LATEST_RUNS }, { signal }) : {};
}

/** A run from a chain's history, with the states to show, and with what `State` needs of its `execution`. @param {Outcome} run */
export function shownOutcome(run) {
  const steps = Object.entries(run.steps).map(([name, state]) => ({ job_name: name, state: run.needs_approval.includes(name) ? 'approval' : state }));
  const execution = { state: run.outcome, reason: run.reason, error: run.error, attempt: run.started_at ? 1 : 0 };
  const open = run.needs_approval.includes(run.job_name) ? 'approval' : run.outcome === 'queued' ? 'waiting' : shownState(run.state, steps);
  return { ...run, steps, execution, state: isOpen(run.outcome) ? open : run.outcome };
}

/** The run that says how a chain stands: the one in progress, or else one that waits, or else the newest that was not skipped. @param {History} history */
export function tellingOutcome({ runs }) {
  const run = runs.find(({ outcome }) => outcome === 'running') ?? runs.findLast(({ outcome }) => isOpen(outcome)) ?? runs.find(({ outcome }) => outcome !== 'skipped');
  return run && shownOutcome(run);
}

/** A job's status. That of a chain also says if its open run only waits. @param {{job: any, history?: History}} props */
export function ChainOrJobStatus({ job, history }) {
  const run = history && job.running > 0 ? tellingOutcome(history) : undefined;
  return run && ['approval', 'waiting'].includes(run.state) ? html`<${Shown} ...${lookOf(run)} />` : html`<${JobStatus} job=${job} />`;
}

/** The outcome of a chain's run, or what it is doing. @param {{state: string, execution: {state: string}}} props */
export const RunState = ({ state, execution }) => (isOpen(execution.state) ? html`<${Shown} ...${lookOf({ state })} />` : html`<${State} run=${execution} />`);

/** The states that a summary mentions, with the words for one step and for several. */
const REMARKS = [
  ['failed', 'failed', 'failed'],
  ['running', 'is running', 'are running'],
  ['approval', 'needs approval', 'need approval'],
  ['skipped', 'was skipped', 'were skipped'],
  ['blocked', 'is blocked', 'are blocked'],
  ['waiting_for_parent', 'waits for another job', 'wait for other jobs'],
  ['unknown', 'has no record', 'have no record'],
];

/** What is worth saying of the steps, the worst first: `transform failed`, `load is blocked`. @param {StepState[]} steps */
export function remarksOn(steps) {
  return REMARKS.flatMap(([state, one, several]) => {
    const names = steps.filter((step) => step.state === state).map((step) => step.job_name);
    const subject = names.length > MAX_NAMED_STEPS ? counted(names.length, 'step') : names.join(' and ');
    return names.length ? [`${subject} ${names.length > 1 ? several : one}`] : [];
  });
}

/** How a chain went: `1 of 3 steps succeeded; transform failed; load is blocked.` @param {{steps: StepState[]}} chain */
export function summaryOf({ steps }) {
  const needed = steps.filter(({ state }) => !['not_needed', 'added_later'].includes(state));
  const succeeded = needed.filter(({ state }) => state === 'success');
  return `${[`${succeeded.length} of ${counted(needed.length, 'step')} succeeded`, ...remarksOn(steps)].join('; ')}.`;
}

/** Why a chain's run has its outcome, and how its steps went. @param {{steps: StepState[], execution: any}} run */
export function outcomeWords(run) {
  const reason = reasonOf(run.execution);
  if (!hasBegun(run.execution)) return `${run.execution.state === 'queued' ? `Waits ${reason}` : `Did not begin: ${reason}`}.`;
  return [summaryOf(run), reason && `Outcome: ${reason}.`].filter(Boolean).join(' ');
}
