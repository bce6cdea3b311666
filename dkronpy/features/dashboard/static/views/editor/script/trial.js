// "Try it": runs the draft once without saving it. trial-panel.js shows the run.
import { html, useEffect, useRef, useState } from '../../../lib.js';
import { faultsOf, get, jobPath, post } from '../../../core/api.js';
import { useLoad } from '../../../core/load.js';
import { attempt, toast } from '../../../parts/dialog.js';
import { Icon } from '../../../parts/icons.js';
import { isOpen } from '../../../parts/state.js';
import { listAt } from '../fields.js';

const POLL_MS = 500;

/** @typedef {{job_name: string, run_id: string}} Run */

/** The trial's execution; null until the leader has started it. @param {Run} run @param {AbortSignal} [signal] */
async function executionOf(run, signal) {
  const { executions } = await get(jobPath(run.job_name, 'runs', run.run_id), { output_size_limit: 0 }, { signal });
  return executions[0] ?? null;
}

/** Resolves to whether the trial was still going on. @param {Run} run */
async function kill(run) {
  let execution;
  while (!(execution = await executionOf(run))) await new Promise((wake) => setTimeout(wake, POLL_MS));
  try {
    await post(jobPath(run.job_name, 'executions', execution.id, 'kill'), {});
    return true;
  } catch (/** @type {any} */ error) {
    if (error.status !== 409) throw error;
    return false;
  }
}

/** Nobody watches a trial once its form is gone. @param {Run} run */
const abandon = (run) => attempt(async () => (await kill(run)) && toast('The trial run was stopped.'));

/** What decides the result of a trial. @param {any} draft */
const essenceOf = (draft) => JSON.stringify(['executor', 'executor_config', 'tags', 'parameters', 'parent_job', 'depends_on'].map((field) => draft[field]));

/**
 * The newest trial of a draft. `asked` is null, or has its `run` or the `errors` that prevented it.
 * @param {any} draft
 * @param {string} [inputsOf] the run of the job whose time and parents' results a trial gets
 */
export function useTrial(draft, inputsOf) {
  const [asked, setAsked] = useState(null);
  const [values, setValues] = useState({});
  const run = asked?.run;
  const { data, error, refresh } = useLoad(async (/** @type {AbortSignal} */ signal) => ({ run, execution: run && (await executionOf(run, signal)) }), [run]);
  const execution = data?.run === run ? data?.execution : null;
  const running = Boolean(run) && error?.status !== 404 && (!execution || isOpen(execution.state));
  useEffect(() => {
    const timer = running ? setInterval(refresh, POLL_MS) : undefined;
    return () => clearInterval(timer);
  }, [run, running]);
  const latest = Object.assign(useRef({ left: false }).current, { run, running });
  useEffect(() => () => {
    latest.left = true;
    if (latest.running) abandon(latest.run);
  }, []);
  const parameters = listAt(draft, 'parameters').filter((one) => one?.name);
  const start = async () => {
    const given = Object.fromEntries(parameters.filter(({ name }) => values[name]).map(({ name }) => [name, values[name]]));
    try {
      const started = await post('trials', { ...draft, name: draft.name || 'untitled', values: given, inputs_of: inputsOf });
      if (latest.left) abandon(started);
      else setAsked({ run: started, essence: essenceOf(draft) });
    } catch (/** @type {any} */ fault) {
      setAsked({ errors: faultsOf(fault) });
    }
  };
  return {
    asked, execution, error, running, parameters, values, setValues, start, refresh,
    zone: draft.timezone,
    outdated: Boolean(run) && asked.essence !== essenceOf(draft),
    stop: () => attempt(() => kill(run)),
    close: () => setAsked(null),
  };
}

/** @typedef {ReturnType<typeof useTrial>} TrialState */

/** @param {{trial: TrialState, label?: string}} props */
export function TryButton({ trial, label = 'Try it' }) {
  return trial.running
    ? html`<button type="button" class="button danger" onClick=${trial.stop}><${Icon} name="stop" />Stop</button>`
    : html`<button type="button" class="button" title="Really runs it, once and on one node, without saving the job." onClick=${trial.start}><${Icon} name="play" />${label}</button>`;
}
