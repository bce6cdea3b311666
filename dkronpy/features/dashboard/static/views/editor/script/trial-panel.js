// Shows a trial run: what it got, its node, its output and its result.
import { html, useEffect, useRef } from '../../../lib.js';
import { jobPath } from '../../../core/api.js';
import { show } from '../../../core/time.js';
import { zoneOfJob } from '../../../core/zones.js';
import { OutputPanel } from '../../../output/panel.js';
import { Icon } from '../../../parts/icons.js';
import { Failure } from '../../../parts/page.js';
import { elapsed, pastTimeOf } from '../../../parts/runs.js';
import { exitOf, reasonOf, State } from '../../../parts/state.js';
import { Faults } from '../faults.js';
import { TryButton } from './trial.js';

/** @import {TrialState} from './trial.js' */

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
    ${asked.run && html`<p class="row" role="status">${execution ? html`<${State} run=${execution} /><span class="muted">${resultOf(execution, trial.zone)}</span>` : 'Starting…'}</p>`}
    ${execution && html`<${Inputs} parents=${execution.parents} warnings=${asked.run.warnings} />`}
    ${execution?.attempt > 0 && html`<${OutputPanel} key=${execution.id} path=${jobPath(execution.job_name, 'executions', execution.id)} run=${execution} onEnd=${trial.refresh} />`}
    ${execution && execution.return_data !== null && html`<p class="small two-lines path">It returned <code>${JSON.stringify(execution.return_data)}</code></p>`}
    ${asked.run && html`<p class="small ${trial.outdated ? 'tone-warn' : 'muted'}">${footnoteOf(trial)}</p>`}
  </section>`;
}

/** @param {any} execution @param {string} zone */
function resultOf(execution, zone) {
  const { node_name: node, started_at: started, finished_at: finished, state } = execution;
  return [node && `on ${node}`, pastTimeOf(execution, zone), started && finished && elapsed(execution), exitOf(execution), state === 'skipped' ? execution.error || reasonOf(execution) : state !== 'killed' && reasonOf(execution)].filter(Boolean).join(' · ');
}

/**
 * Which runs of its parents the trial has, and why it lacks others. The form itself shows the other warnings.
 * @param {{parents: {job: string, finished_at: string}[], warnings: {field: string, message: string}[]}} props
 */
function Inputs({ parents, warnings }) {
  const runs = parents.map(({ job, finished_at: at }) => `${job} (${show(at, 'short', zoneOfJob(job))})`);
  return html`${runs.length > 0 && html`<p class="small muted">With the results of ${runs.join(', ')}.</p>`}
    ${warnings.filter(({ field }) => field === 'inputs_of').map(({ message }) => html`<p key=${message} class="small tone-warn">Note: ${message}.</p>`)}`;
}

/** @param {TrialState} trial */
function footnoteOf({ outdated, running }) {
  if (outdated) return 'You have changed the job since this run began.';
  return running ? 'Saving or leaving the form stops this run.' : 'The job was not saved, and nobody was notified.';
}
