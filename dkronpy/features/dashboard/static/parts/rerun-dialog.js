// Says for which time and on which nodes a job would run again, and which steps a chain would keep. The user can choose the nodes.
import { html, useEffect, useState } from '../lib.js';
import { show } from '../core/time.js';
import { zoneOfJob } from '../core/zones.js';
import { Dialog } from './dialog.js';
import { Facts } from './page.js';
import { previewRerun, requestRerun, showRun } from './run-requests.js';

/** @typedef {{rerun_of: string, scheduled_time: string, nodes: string[], warnings: string[], kept_steps: string[], repeated_steps: string[], handlers_run: string[]}} Plan */
/** @typedef {{message: string, errors?: {field: string}[]}} Refusal */

const NAMED_NODES = 3;

/** @param {Refusal | null} refusal */
const isAboutNodes = (refusal) => refusal?.errors?.some(({ field }) => field === 'nodes') ?? false;

/**
 * Without `run`, the dialog is about the job's newest failure.
 * @param {{job: string, run?: string, stay?: boolean, onClose: () => void}} props
 */
export function RerunDialog({ job, run, stay = false, onClose }) {
  const [plan, setPlan] = useState(/** @type {Plan | null} */ (null));
  const [refusal, setRefusal] = useState(/** @type {Refusal | null} */ (null));
  const [parameters, setParameters] = useState(/** @type {Record<string, string>} */ ({}));
  const [busy, setBusy] = useState(false);
  const [question, setQuestion] = useState(''); // why the user has to choose between all nodes and the failed ones

  /** @param {Refusal} error */
  const refuse = (error) => {
    // The job's parameters may have changed since the run, so that the user has to give new values.
    const names = (error.errors ?? []).flatMap(({ field }) => /^(?:parameters|env)\.(.+)/.exec(field)?.[1] ?? []);
    setParameters({ ...Object.fromEntries(names.map((name) => [name, ''])), ...parameters });
    setRefusal(error);
    setBusy(false);
  };
  useEffect(() => {
    previewRerun(job, run).then(setPlan, (/** @type {Refusal} */ error) => {
      if (!isAboutNodes(error)) return refuse(error);
      return previewRerun(job, run, { nodes: 'failed' }).then((onFailed) => {
        setPlan(onFailed);
        setQuestion(error.message);
      }, refuse);
    });
  }, [job, run]);

  const isChain = Boolean(plan?.repeated_steps.length);
  /** @param {'all' | 'failed'} [nodes] */
  const start = (nodes) => {
    setBusy(true);
    // The `rerun_of` of a step is a run of its chain.
    requestRerun(job, run ?? (isChain ? null : plan?.rerun_of), { nodes, parameters }).then((answer) => {
      onClose();
      if (!stay) showRun(job, {}, answer);
    }, refuse);
  };
  const names = Object.keys(parameters);
  const nodes = plan?.nodes ?? [];
  const where = nodes.length > NAMED_NODES ? `${nodes.length} nodes` : nodes.join(', ');
  const offersAll = nodes.length > 0 || question || isAboutNodes(refusal);
  return html`<${Dialog} title="Run ${job} again" onClose=${onClose}>
    ${plan && html`<p>It runs for <strong>${show(plan.scheduled_time, 'full', zoneOfJob(job))}</strong>, with the variables of that run.
      ${!isChain && ' Any steps after it follow for the same time.'}</p>`}
    ${isChain && html`<${Facts} facts=${[['Repeats', plan.repeated_steps.join(', ')], ['Keeps', plan.kept_steps.join(', ') || 'no step'], ['Handlers that had run', plan.handlers_run.join(', ')]]} />`}
    ${question && html`<p class="notice">${question}.</p>`}
    ${plan?.warnings.map((/** @type {string} */ warning) => html`<p key=${warning} class="notice">Note: ${warning}.</p>`)}
    ${refusal && html`<div class="error-box" role="alert">${refusal.message}</div>`}
    ${names.map((name) => html`<label key=${name} class="stack-small">${name}<input class="input" value=${parameters[name]}
      onInput=${(/** @type {{target: HTMLInputElement}} */ { target }) => setParameters({ ...parameters, [name]: target.value })} /></label>`)}
    <div class="actions">
      <button type="button" class="button" onClick=${onClose}>Cancel</button>
      ${offersAll && html`<button type="button" class="button" disabled=${busy} onClick=${() => start('all')}>Run on all its nodes</button>`}
      ${question && html`<button type="button" class="button" disabled=${busy} onClick=${() => start('failed')}>Run on the failed nodes</button>`}
      ${!question && (plan || names.length > 0) && html`<button type="button" class="button primary" disabled=${busy} onClick=${() => start()}>Run again${where && ` on ${where}`}</button>`}
    </div>
  <//>`;
}
