// One run of a chain: loading it, and finding what tells most about a step.
import { useEffect } from '../../lib.js';
import { get, jobPath } from '../../core/api.js';
import { useLoad } from '../../core/load.js';
import { visible } from '../../core/visible.js';
import { shownState } from '../../parts/chain-state.js';
import { hasBegun } from '../../parts/state.js';

/**
 * @typedef {{id: string, job_name: string, run_id: string, attempt: number, node_name: string, state: string, chain_time: string | null, last_line: string,
 *   started_at: string | null, fire_time: string | null, external_id: string, reason: string, error: string, ended_by: string, answer?: object | null}} Execution
 * @typedef {{run_id: string, state: string, started_at: string | null, finished_at: string | null, executions: Execution[]}} Run
 * @typedef {{job_name: string, parents: Record<string, string>, state: string, detail: string, blocked_by: string[], waiting_for: string[], runs: Run[], earlier_runs: Run[]}} Step
 * @typedef {{state: string, ended: boolean, truncated: boolean, steps: Step[], chains: Head[]}} Chain
 * @typedef {{job_name: string, runs: Run[]}} Head A job that has steps, with the tries of its run. The one that counts comes first.
 */

const RUNNING_POLL_MS = 2000;
const WAITING_POLL_MS = 15_000;

/**
 * Load the chain of a run, and again until it has ended, because a step that only waits causes no events.
 * @param {string} job
 * @param {string} run
 * @returns {{data: Chain | null, error: Error | null, refresh: () => void}}
 */
export function useChain(job, run) {
  const loaded = useLoad((/** @type {AbortSignal} */ signal) => get(jobPath(job, 'runs', run, 'chain'), { last_line: true }, { signal }).then(withApprovals), [job, run]);
  useEffect(() => {
    if (!loaded.data || loaded.data.ended || !visible.value) return undefined;
    const waitsLong = loaded.data.steps.some((/** @type {Step} */ { state }) => ['approval', 'waiting_for_parent'].includes(state)) && loaded.data.state !== 'running';
    const timer = setTimeout(loaded.refresh, waitsLong ? WAITING_POLL_MS : RUNNING_POLL_MS);
    return () => clearTimeout(timer);
  }, [loaded.data, visible.value]);
  return loaded;
}

/** @param {Execution} execution */
export const awaitsApproval = ({ state, reason, answer }) => state === 'queued' && reason === 'approval' && !answer;

/** The chain with the state `approval` for what waits for one. @param {Chain} chain @returns {Chain} */
function withApprovals(chain) {
  const mark = (/** @type {Run} */ run) => (run.executions.some(awaitsApproval) ? { ...run, state: 'approval' } : run);
  const steps = chain.steps.map((step) => {
    const runs = step.runs.map(mark);
    return { ...step, runs, state: step.state === 'waiting' && runs.some(({ state }) => state === 'approval') ? 'approval' : step.state };
  });
  return { ...chain, steps, state: shownState(chain.state, steps) };
}

/**
 * The run from which a step has its state.
 * @param {Step} step
 */
export const mainRun = (step) => step.runs.find((run) => run.state === step.state);

/**
 * The execution that best explains a step's state: among each node's last attempt, one that did not succeed. Nodes that never had their turn come last.
 * @param {Step} step
 */
export function mainExecution(step) {
  const executions = mainRun(step)?.executions ?? [];
  const last = [...new Map(executions.map((one) => [one.node_name, one])).values()];
  const fitting = last.filter((one) => (one.state === 'success') === (step.state === 'success'));
  return fitting.findLast(hasBegun) ?? fitting.at(-1);
}

/**
 * Why a step has no run, as a sentence; '' if it has one.
 * @param {Step} step
 */
export const detailOf = ({ detail }) => detail && `${detail.replace(/^(it|its) /, (word) => `I${word.slice(1)}`)}.`;
