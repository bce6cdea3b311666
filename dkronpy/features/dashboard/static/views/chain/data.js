// One run of a chain: loading it, and its states in words.
import { useEffect } from '../../lib.js';
import { get, jobPath } from '../../core/api.js';
import { useLoad } from '../../core/load.js';
import { visible } from '../../core/visible.js';
import { counted } from '../../core/words.js';
import { BLOCKED, STATES } from '../../parts/state.js';

/**
 * @typedef {{id: string, job_name: string, run_id: string, attempt: number, node_name: string, state: string, chain_time: string | null, last_line: string,
 *   started_at: string | null, fire_time: string | null, external_id: string}} Execution
 * @typedef {{run_id: string, state: string, started_at: string | null, finished_at: string | null, executions: Execution[]}} Run
 * @typedef {{job_name: string, parents: Record<string, string>, state: string, detail: string, blocked_by: string[], waiting_for: string[], runs: Run[], earlier_runs: Run[]}} Step
 * @typedef {{state: string, ended: boolean, truncated: boolean, steps: Step[]}} Chain
 * @typedef {{word: string, tone: string, icon: string}} Look
 */

const RUNNING_POLL_MS = 2000;
const WAITING_POLL_MS = 15_000;
const MAX_NAMED_STEPS = 2;

/**
 * Load the chain of a run, and again until it has ended, because a step that only waits causes no events.
 * @param {string} job
 * @param {string} run
 * @returns {{data: Chain | null, error: Error | null, refresh: () => void}}
 */
export function useChain(job, run) {
  const loaded = useLoad((/** @type {AbortSignal} */ signal) => get(jobPath(job, 'runs', run, 'chain'), { last_line: true }, { signal }), [job, run]);
  useEffect(() => {
    if (!loaded.data || loaded.data.ended || !visible.value) return undefined;
    const timer = setTimeout(loaded.refresh, loaded.data.state === 'waiting' ? WAITING_POLL_MS : RUNNING_POLL_MS);
    return () => clearTimeout(timer);
  }, [loaded.data, visible.value]);
  return loaded;
}

/** @type {Record<string, Look>} */
const LOOKS = {
  ...STATES,
  waiting: STATES.queued,
  waiting_for_parent: { ...STATES.queued, tone: 'warn' },
  blocked: { ...BLOCKED, tone: 'warn' },
  skipped: { ...STATES.skipped, tone: 'warn' },
  not_needed: { ...STATES.skipped, word: 'Not needed' },
  added_later: { word: 'Added later', tone: 'quiet', icon: 'plus' },
  unknown: { word: 'No record', tone: 'quiet', icon: 'question' },
  incomplete: { word: 'Incomplete', tone: 'warn', icon: 'alert' },
};

/** @param {Chain | Step | Run} subject */
export const lookOf = ({ state }) => LOOKS[state] ?? { ...LOOKS.unknown, word: state };

/** The states that a summary mentions, with the words for one step and for several. */
const REMARKS = [
  ['failed', 'failed', 'failed'],
  ['running', 'is running', 'are running'],
  ['skipped', 'was skipped', 'were skipped'],
  ['blocked', 'is blocked', 'are blocked'],
  ['waiting_for_parent', 'waits for another job', 'wait for other jobs'],
  ['unknown', 'has no record', 'have no record'],
];

/**
 * How a chain went: `1 of 3 steps succeeded; transform failed; load is blocked.`
 * @param {Chain} chain
 */
export function summaryOf({ steps }) {
  /** @param {string} state */
  const named = (state) => steps.filter((step) => step.state === state).map((step) => step.job_name);
  const needed = steps.length - named('not_needed').length - named('added_later').length;
  const remarks = REMARKS.flatMap(([state, one, several]) => {
    const names = named(state);
    const subject = names.length > MAX_NAMED_STEPS ? counted(names.length, 'step') : names.join(' and ');
    return names.length ? [`${subject} ${names.length > 1 ? several : one}`] : [];
  });
  return `${[`${named('success').length} of ${counted(needed, 'step')} succeeded`, ...remarks].join('; ')}.`;
}

/**
 * The run from which a step has its state.
 * @param {Step} step
 */
export const mainRun = (step) => step.runs.find((run) => run.state === step.state);

/**
 * The execution that best explains a step's state: among each node's last attempt, one that did not succeed.
 * @param {Step} step
 */
export function mainExecution(step) {
  const executions = mainRun(step)?.executions ?? [];
  const last = [...new Map(executions.map((one) => [one.node_name, one])).values()];
  return last.findLast((one) => (one.state === 'success') === (step.state === 'success'));
}

/**
 * Why a step has no run, as a sentence; '' if it has one.
 * @param {Step} step
 */
export const detailOf = ({ detail }) => detail && `${detail.replace(/^(it|its) /, (word) => `I${word.slice(1)}`)}.`;
