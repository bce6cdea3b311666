// The page of a stored chain: its steps, and its history with one outcome for each run.
import { html, useState } from '../../lib.js';
import { useAccess } from '../../core/access.js';
import { get } from '../../core/api.js';
import { useEvents } from '../../core/live.js';
import { useLoad, useThrottled } from '../../core/load.js';
import { go, href, route, setQuery } from '../../core/router.js';
import { relative, show } from '../../core/time.js';
import { chainLook, lookOf, shownOutcome, summaryOf, tellingOutcome } from '../../parts/chain-state.js';
import { Icon } from '../../parts/icons.js';
import { turn } from '../../parts/job-actions.js';
import { ScheduleText } from '../../parts/jobs-table.js';
import { Menu } from '../../parts/menu.js';
import { Card, Empty, Facts, Failure, Heading } from '../../parts/page.js';
import { runJob, startsHere } from '../../parts/run-job.js';
import { elapsed } from '../../parts/runs.js';
import { Shown } from '../../parts/state.js';
import { JobDependencies } from '../job/dependencies.js';
import { RunDialog } from '../job/run-dialog.js';
import { approvalWords, CONDITIONS, OVERLAPS } from '../job/summary.js';
import { actOn } from '../jobs/bulk.js';

/** @import {History} from '../../parts/chain-state.js' */
/** @typedef {any} Job As `GET jobs` has it. */

const MAX_WATCHED_JOBS = 25; // more names may not fit into an address, so the page then hears of all jobs

/** @param {string} name @param {string | undefined} until @param {AbortSignal} signal */
async function fetchChain(name, until, signal) {
  /** @type {Job[]} */
  const steps = await get('jobs', { chain: name, scripts: 'false' }, { signal });
  const first = steps.find((step) => step.first_step);
  const read = async (/** @type {object} */ query) => first && (await get('chain-runs', { job: first.name, ...query }, { signal }))[first.name];
  const [latest, older] = await Promise.all([read({}), until && read({ until })]);
  return { steps, first, latest, shown: older || latest };
}

/** @param {{name: string}} props */
export function StoredChain({ name }) {
  const { until } = route.value.query;
  const { data, error, refresh } = useLoad((/** @type {AbortSignal} */ signal) => fetchChain(name, until, signal), [name, until]);
  const [beat, setBeat] = useState(0);
  const soon = useThrottled(() => {
    refresh();
    setBeat((/** @type {number} */ old) => old + 1);
  }, 1000);
  /** @type {string[]} */
  const names = data?.steps.map((/** @type {Job} */ step) => step.name) ?? [];
  useEvents(['job', 'execution'], names.length > MAX_WATCHED_JOBS ? [] : names, (/** @type {string} */ kind) => ['ready', 'job', 'execution'].includes(kind) && soon());
  const { steps = [], first, latest, shown } = data ?? {};
  return html`<${Heading} title=${name} crumbs=${html`<a href=${href(['jobs'])}>Jobs</a>`} aside=${latest && html`<div class="row small"><${Shown} ...${chainLook(first, latest)} /></div>`}>
      ${latest && html`<${Actions} first=${first} steps=${steps} />`}
    <//>
    ${error && html`<${Failure} error=${error} />`}
    ${data && !latest && html`<${Card} title=""><${Empty}>There is no chain of this name, or your roles don’t show its first step.<//><//>`}
    ${latest && html`<div class="stack">
      <${Attention} first=${first} history=${latest} />
      <${JobDependencies} job=${first} beat=${beat} looks=${stepLooks(latest)} />
      <div class="halves"><${Summary} first=${first} /><${Steps} steps=${steps} order=${Object.keys(latest.runs[0]?.steps ?? {})} /></div>
      <${Runs} first=${first} history=${shown} />
    </div>`}`;
}

/** How the steps stand in the run that the heading tells of. @param {History} history */
function stepLooks(history) {
  return new Map(tellingOutcome(history)?.steps.map((step) => {
    const { tone, word } = lookOf(step);
    return [step.job_name, { tone, words: word.toLowerCase(), blocked: step.state === 'blocked' }];
  }));
}

/** @param {{first: Job, steps: Job[]}} props */
function Actions({ first, steps }) {
  const allows = useAccess(first.name);
  if (!allows) return null;
  const names = steps.map((step) => step.name);
  const ask = (/** @type {boolean} */ open) => setQuery({ dialog: open ? 'run' : '' });
  const remove = async () => (await actOn('Delete', names))?.length === 0 && go(['jobs']);
  return html`
    ${allows('run') && startsHere(first) && html`
      <button type="button" class="button primary" onClick=${() => (first.parameters.some((/** @type {{default: unknown}} */ one) => one.default === null) ? ask(true) : runJob(first.name))}>
        <${Icon} name="play" />Run now</button>
      <button type="button" class="button" onClick=${() => ask(true)}>Run with options…</button>
      ${route.value.query.dialog === 'run' && html`<${RunDialog} job=${first} onClose=${() => ask(false)} onDone=${() => undefined} />`}`}
    ${allows('run') && steps.some((step) => step.running) && html`<button type="button" class="button"
      onClick=${() => actOn('End', steps.filter((step) => step.running).map((step) => step.name))}><${Icon} name="stop" />End</button>`}
    ${allows('edit') && html`<${Menu} label="More">
      <button type="button" onClick=${() => turn(first)}><${Icon} name="power" />${first.disabled ? 'Enable' : 'Disable'}</button>
      <button type="button" class="tone-bad" onClick=${remove}><${Icon} name="trash" />Delete all steps…</button>
    <//>`}`;
}

/** The run that is in progress or went wrong. @param {{first: Job, history: History}} props */
function Attention({ first, history }) {
  const run = tellingOutcome(history);
  return run && run.state !== 'success' && html`<div class="card row chain-note" data-state=${run.state} role="status">
    <${Shown} ...${lookOf(run)} /><span class="path">${summaryOf(run)}</span>
    <a class="button ${run.state === 'approval' ? 'primary' : ''}" href=${href(['jobs', first.name, 'chain', run.run_id])}>${run.state === 'approval' ? 'Approve or reject…' : 'Show this run'}</a>
  </div>`;
}

/** @param {{first: Job}} props */
function Summary({ first }) {
  return html`<${Card} title="Summary"><${Facts} facts=${[
    ['Schedule', html`<${ScheduleText} job=${first} />`],
    ['Time zone', first.timezone],
    ['Next run', first.next && `${show(first.next, 'full', first.timezone)}, ${relative(first.next)}`],
    ['Overlap', OVERLAPS[/** @type {keyof typeof OVERLAPS} */ (first.concurrency || 'allow')]],
    ['Approval', approvalWords(first)],
    ['Parameters', first.parameters.map((/** @type {{name: string}} */ one) => one.name).join(', ')],
    ['Owner', first.owner],
  ]} /><//>`;
}

/** @param {{steps: Job[], order: string[]}} props `order` is that of the last run, if there is one. */
function Steps({ steps, order }) {
  const placeOf = (/** @type {Job} */ step) => (step.first_step ? -1 : order.includes(step.name) ? order.indexOf(step.name) : order.length);
  const about = (/** @type {Job} */ step) => [
    CONDITIONS[/** @type {keyof typeof CONDITIONS} */ (step.on)].replace(/^, /, ''), step.approval && `needs the approval of ${step.approval.role}`, step.disabled && 'disabled',
  ].filter(Boolean).join('; ');
  return html`<${Card} title="Steps" flush><ul class="list">${steps.toSorted((a, b) => placeOf(a) - placeOf(b)).map((step) => html`<li key=${step.name}>
    <span class="what"><a class="opens" href=${href(['jobs', step.name])}>${step.name}</a> <span class="muted small">${about(step)}</span></span></li>`)}</ul><//>`;
}

/** @param {{first: Job, history: History}} props */
function Runs({ first, history: { runs, older } }) {
  const { until } = route.value.query;
  return html`<${Card} title="Runs" flush>${runs.length ? html`<div class="scroll"><table class="table as-cards runs">
    <thead><tr><th scope="col">State</th><th scope="col">Due</th><th scope="col" class="number took">Duration</th><th scope="col" class="rest">Steps</th></tr></thead>
    <tbody>${runs.map(shownOutcome).map((run) => html`<tr key=${run.run_id}>
      <td class="is"><${Shown} ...${lookOf(run)} /></td>
      <td class="nowrap due"><a class="opens" href=${href(['jobs', first.name, 'chain', run.run_id])}>${show(run.time, 'full', first.timezone)}</a></td>
      <td class="nowrap number took">${run.started_at && elapsed(run)}</td>
      <td class="rest path">${summaryOf(run)}</td>
    </tr>`)}</tbody></table></div>` : html`<${Empty}>No runs yet.<//>`}
    ${(until || older) && html`<nav class="pager" aria-label="Pages"><span class="grow"></span>
      <button type="button" class="button" disabled=${!until} onClick=${() => setQuery({ until: '' })}>Newest</button>
      <button type="button" class="button" disabled=${!older} onClick=${() => setQuery({ until: older })}>Older</button></nav>`}
  <//>`;
}
