// "Try it": runs the draft once without saving it, and shows the node, the output and the result.
import { html, useEffect, useRef, useState } from '../../../lib.js';
import { get, jobPath, post } from '../../../core/api.js';
import { useLoad } from '../../../core/load.js';
import { attempt, toast } from '../../../parts/dialog.js';
import { Icon } from '../../../parts/icons.js';
import { lazy } from '../../../parts/lazy.js';
import { Failure } from '../../../parts/page.js';
import { elapsed } from '../../../parts/runs.js';
import { exitOf, isOpen, reasonOf, State } from '../../../parts/state.js';
import { Faults } from '../faults.js';
import { listAt } from '../fields.js';

const OutputPanel = lazy(() => import('../../../output/panel.js'), 'OutputPanel');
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

/** No other page shows a trial, so nobody could stop one that is left behind. @param {Run} run */
const abandon = (run) => attempt(async () => (await kill(run)) && toast('The trial run was stopped.'));

/** What decides the result of a trial. @param {any} draft */
const essenceOf = ({ executor, executor_config: config, tags, parameters }) => JSON.stringify([executor, config, tags, parameters]);

/** The newest trial of a draft. `asked` is null, or has its `run` or the `errors` that prevented it. @param {any} draft */
export function useTrial(draft) {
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
      const started = await post('trials', { ...draft, name: draft.name || 'untitled', values: given });
      if (latest.left) abandon(started);
      else setAsked({ run: started, essence: essenceOf(draft) });
    } catch (/** @type {any} */ fault) {
      setAsked({ errors: fault.errors?.length ? fault.errors : [{ field: '', message: fault.message }] });
    }
  };
  return {
    asked, execution, error, running, parameters, values, setValues, start, refresh,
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

/** `onElsewhere` is as for `Faults`. @param {{trial: TrialState, onElsewhere: () => void}} props */
export function Trial({ trial, onElsewhere }) {
  const { asked, execution, error, running } = trial;
  const box = useRef(null);
  useEffect(() => void box.current.scrollIntoView({ block: 'nearest' }), [asked]);
  // Enter in an input would save the job.
  const keepEnter = (/** @type {KeyboardEvent} */ event) => void (event.key === 'Enter' && event.target instanceof HTMLInputElement && event.preventDefault());
  return html`<section ref=${box} class="card trial stack-small" aria-label="Trial run" onKeyDown=${keepEnter}>
    <div class="row"><h2 class="grow">Trial run</h2><${TryButton} trial=${trial} label="Try again" />
      ${!running && html`<button type="button" class="button plain" aria-label="Close the trial run" onClick=${trial.close}><${Icon} name="cross" /></button>`}</div>
    ${asked.errors && html`<${Faults} title="Not started." errors=${asked.errors} attempt=${asked} onElsewhere=${onElsewhere} />`}
    ${trial.parameters.map(({ name, default: usual }) => html`<label key=${name} class="field"><code>${name}</code>
      <input class="input" data-path="parameters.${name}" placeholder=${String(usual ?? 'required')} value=${trial.values[name] ?? ''}
        onInput=${(/** @type {{target: HTMLInputElement}} */ { target }) => trial.setValues({ ...trial.values, [name]: target.value })} /></label>`)}
    ${error && html`<${Failure} error=${error} />`}
    ${asked.run && html`<p class="row" role="status">${execution ? html`<${State} run=${execution} /><span class="muted">${resultOf(execution)}</span>` : 'Starting…'}</p>`}
    ${execution?.attempt > 0 && html`<${OutputPanel} key=${execution.id} path=${jobPath(execution.job_name, 'executions', execution.id)} run=${execution} onEnd=${trial.refresh} />`}
    ${asked.run && html`<p class="small ${trial.outdated ? 'tone-warn' : 'muted'}">${trial.outdated ? 'You have changed the job since this run began.'
      : running ? 'Saving or leaving the form stops this run.' : 'The job was not saved, and nobody was notified.'}</p>`}
  </section>`;
}

/** @param {any} execution */
function resultOf(execution) {
  const { node_name: node, started_at: started, finished_at: finished, state } = execution;
  return [node && `on ${node}`, started && finished && elapsed(execution), exitOf(execution), state !== 'killed' && reasonOf(execution)].filter(Boolean).join(' · ');
}
