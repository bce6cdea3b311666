// The summary of a job that is a chain: its steps, and its history with one outcome for each run.
import { html } from '../../lib.js';
import { get } from '../../core/api.js';
import { useLoad } from '../../core/load.js';
import { href, route, setQuery } from '../../core/router.js';
import { show } from '../../core/time.js';
import { lookOf, outcomeWords, RunState, shownOutcome, tellingOutcome } from '../../parts/chain-state.js';
import { Card, Empty, Failure } from '../../parts/page.js';
import { elapsed } from '../../parts/runs.js';
import { JobDependencies } from '../job/dependencies.js';
import { CONDITIONS, JobFacts, JobHistory, NextFires, Notes } from '../job/summary.js';
import { JobWaiting } from '../job/waiting.js';

/** @import {History} from '../../parts/chain-state.js' */
/** @typedef {any} Job As `GET jobs` has it. */

/** @param {{job: Job, beat: number, allows: (need: string) => boolean, history?: History}} props `history` has its latest runs. */
export function ChainSummary({ job, beat, allows, history }) {
  const run = history && tellingOutcome(history);
  return html`<div class="stack">
    ${run && run.state !== 'success' && html`<${Attention} run=${run} />`}
    <${JobDependencies} title="Order of the steps" job=${{ name: job.steps[0] }} beat=${beat} looks=${stepLooks(run?.steps ?? [])} />
    <${JobDependencies} job=${job} beat=${beat} />
    <div class="halves">
      <div class="stack"><${Notes} job=${job} /><${Card} title="Summary"><${JobFacts} job=${job} /><//></div>
      <div class="stack"><${JobWaiting} job=${job} beat=${beat} allows=${allows} /><${Steps} job=${job} beat=${beat} /><${NextFires} job=${job} /></div>
    </div>
    <${Runs} job=${job} beat=${beat} />
    <${JobHistory} job=${job} beat=${beat} />
  </div>`;
}

/** @param {{job_name: string, run_id: string}} run */
const pageOf = (run) => href(['jobs', run.job_name, 'chain', run.run_id]);

/** @param {import('../../parts/chain-state.js').StepState[]} steps */
function stepLooks(steps) {
  return new Map(steps.map((step) => {
    const { tone, word } = lookOf(step);
    return [step.job_name, { tone, words: word.toLowerCase(), blocked: step.state === 'blocked' }];
  }));
}

/** The run that is in progress or went wrong. @param {{run: ReturnType<typeof shownOutcome>}} props */
function Attention({ run }) {
  return html`<div class="card row chain-note" data-state=${run.state} role="status">
    <${RunState} ...${run} /><span class="path">${outcomeWords(run)}</span>
    <a class="button ${run.state === 'approval' ? 'primary' : ''}" href=${pageOf(run)}>${run.state === 'approval' ? 'Approve or reject…' : 'Show this run'}</a>
  </div>`;
}

/** @param {{job: Job, beat: number}} props */
function Steps({ job, beat }) {
  const { data, error } = useLoad((/** @type {AbortSignal} */ signal) => get('jobs', { chain: job.name, scripts: 'false' }, { signal }), [job.name, beat]);
  /** @type {Job[]} */
  const steps = data ?? [];
  const placeOf = (/** @type {Job} */ step) => [...job.steps, step.name].indexOf(step.name);
  const about = (/** @type {Job} */ step) => [
    CONDITIONS[/** @type {keyof typeof CONDITIONS} */ (step.on)].replace(/^, /, ''), step.approval && `needs the approval of ${step.approval.role}`, step.disabled && 'disabled',
    step.retired && 'removed, but an open run still has it',
  ].filter(Boolean).join('; ');
  return html`<${Card} title="Steps" flush>${error && html`<${Failure} error=${error} />`}<ul class="list">${steps.toSorted((a, b) => placeOf(a) - placeOf(b)).map((step) => html`<li key=${step.name}>
    <span class="what"><a class="opens" href=${href(['jobs', step.name])}>${step.name}</a> <span class="muted small">${about(step)}</span></span></li>`)}</ul><//>`;
}

/** @param {{job: Job, beat: number}} props */
function Runs({ job, beat }) {
  const { until } = route.value.query;
  const { data, error } = useLoad((/** @type {AbortSignal} */ signal) => get('chain-runs', { job: job.name, until }, { signal }), [job.name, until, beat]);
  if (!data?.[job.name]) return error && html`<${Failure} error=${error} />`;
  /** @type {History} */
  const { runs, older } = data[job.name];
  return html`<${Card} title="Runs" flush>${runs.length ? html`<div class="scroll"><table class="table as-cards runs">
    <thead><tr><th scope="col">State</th><th scope="col">Due</th><th scope="col" class="number took">Duration</th><th scope="col" class="rest">Steps</th></tr></thead>
    <tbody>${runs.map(shownOutcome).map((run) => html`<tr key=${run.run_id}>
      <td class="is"><${RunState} ...${run} /></td>
      <td class="nowrap due"><a class="opens" href=${pageOf(run)}>${show(run.time, 'full', job.timezone)}</a></td>
      <td class="nowrap number took">${run.started_at && elapsed(run)}</td>
      <td class="rest path">${outcomeWords(run)}</td>
    </tr>`)}</tbody></table></div>` : html`<${Empty}>No runs yet.<//>`}
    ${(until || older) && html`<nav class="pager" aria-label="Pages"><span class="grow"></span>
      <button type="button" class="button" disabled=${!until} onClick=${() => setQuery({ until: '' })}>Newest</button>
      <button type="button" class="button" disabled=${!older} onClick=${() => setQuery({ until: older })}>Older</button></nav>`}
  <//>`;
}
