// The states of chains and their steps, as words, icons and colours.
import { counted } from '../core/words.js';
import { BLOCKED, problemOf, STATES } from './state.js';

/**
 * @typedef {{word: string, tone: string, icon: string}} Look
 * @typedef {{job_name: string, state: string}} StepState
 * @typedef {{run_id: string, time: string, state: string, started_at: string | null, finished_at: string | null, steps: Record<string, string>, needs_approval: string[]}} Outcome
 * @typedef {{steps: string[], runs: Outcome[], older: string | null}} History As `GET chain-runs` has it for each chain.
 */

const MAX_NAMED_STEPS = 2;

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
 * The state to show for a chain. The server calls every chain running that has not ended, also one that only waits.
 * @param {string} state @param {StepState[]} steps With the state `approval` for those that wait for one.
 */
export function shownState(state, steps) {
  const has = (/** @type {string} */ wanted) => steps.some((step) => step.state === wanted);
  if (state === 'incomplete' && steps[0]?.state === 'skipped') return 'skipped';
  if (has('running')) return state;
  return has('approval') ? 'approval' : state === 'running' && has('waiting') ? 'waiting' : state;
}

/** A run from a chain's history, with the states to show. @param {Outcome} run */
export function shownOutcome(run) {
  const steps = Object.entries(run.steps).map(([name, state]) => ({ job_name: name, state: run.needs_approval.includes(name) ? 'approval' : state }));
  return { ...run, steps, state: shownState(run.state, steps) };
}

/** The run that says how a chain stands: one in progress, or else the newest that was not skipped. @param {History} history */
export function tellingOutcome({ runs }) {
  const shown = runs.map(shownOutcome);
  return shown.find(({ state }) => ['running', 'approval', 'waiting'].includes(state)) ?? shown.find(({ state }) => state !== 'skipped') ?? shown.at(0);
}

/** How a chain stands. @param {{disabled: boolean}} first Its first step. @param {History} history @returns {Look} */
export function chainLook(first, history) {
  const outcome = tellingOutcome(history);
  if (first.disabled && (!outcome || outcome.finished_at)) return { word: 'Disabled', tone: 'quiet', icon: 'power' };
  return outcome ? lookOf(outcome) : { word: 'Never ran', tone: 'quiet', icon: 'clock' };
}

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
