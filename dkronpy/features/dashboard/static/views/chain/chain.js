// The page of one run of a chain: all its steps, and the output of the chosen one.
import { html } from '../../lib.js';
import { useLayout } from '../../charts/graph-layout.js';
import { get, jobPath } from '../../core/api.js';
import { useEvents } from '../../core/live.js';
import { useLoad, useThrottled } from '../../core/load.js';
import { href, route, setQuery } from '../../core/router.js';
import { show } from '../../core/time.js';
import { zoneOfJob } from '../../core/zones.js';
import { lookOf, summaryOf } from '../../parts/chain-state.js';
import { Failure, Heading } from '../../parts/page.js';
import { Shown } from '../../parts/state.js';
import { Crumbs } from '../run/details.js';
import { useChain } from './data.js';
import { ChainGraph } from './graph.js';
import { ChosenStep } from './step.js';

/**
 * @typedef {import('./data.js').Step} Step
 * @typedef {{run_id?: string, rerun_of?: string, parents?: {run_id: string}[]}} RunEvent
 */

const CARD_HEIGHT = 84;
const REFRESH_PAUSE_MS = 300;
const MAX_WATCHED_JOBS = 25; // more names may not fit into an address, so the page then hears of all jobs

/** @param {{job: string, run: string}} props A run of any step. */
export function Chain({ job, run }) {
  const { data: chain, error, refresh } = useChain(job, run);
  const steps = chain?.steps ?? [];
  const runs = steps.flatMap((step) => [...step.runs, ...step.earlier_runs]);
  const soon = useThrottled(refresh, REFRESH_PAUSE_MS);
  const names = chain ? steps.map((step) => step.job_name) : [job];
  useEvents(['execution'], names.length > MAX_WATCHED_JOBS ? [] : names, (/** @type {string} */ kind, /** @type {RunEvent} */ event) => {
    const related = kind === 'execution' ? [event.run_id, event.rerun_of, ...(event.parents ?? []).map((parent) => parent.run_id)] : [];
    if (kind === 'ready' || runs.some((one) => related.includes(one.run_id))) soon();
  });
  const first = names[0];
  const time = runs.flatMap((one) => one.executions)[0]?.chain_time;
  const stored = useLoad((/** @type {AbortSignal} */ signal) => get(jobPath(job), {}, { signal }), [job]).data?.chain; // a deleted job has none
  if (!chain && !error) return null;
  const crumbs = stored ? html`<a href=${href(['jobs'])}>Jobs</a> / <a href=${href(['chains', stored])}>${stored}</a>` : html`<${Crumbs} job=${first} />`;
  return html`
    <${Heading} title="${stored ? `Run of ${stored}` : `Chain of ${first}`}${time ? `, ${show(time, 'full', zoneOfJob(first))}` : ''}" crumbs=${crumbs}
      aside=${chain && html`<div class="row chain-result" role="status"><${Shown} ...${lookOf(chain)} /><span class="muted path">${summaryOf(chain)}</span></div>`} />
    ${error && html`<${Failure} error=${error} />`}
    ${chain?.truncated && html`<p class="notice">Steps or later tries may be missing here, because there are too many runs to search.</p>`}
    ${chain && html`<${Steps} steps=${steps} onChange=${soon} />`}`;
}

/** @param {{steps: Step[], onChange: () => void}} props */
function Steps({ steps, onChange }) {
  const { frame, layout } = useLayout(steps, CARD_HEIGHT);
  const chosen = steps.find((step) => step.job_name === route.value.query.step) ?? mostTelling(steps);
  /** @param {Step} step */
  const choose = (step) => setQuery({ step: step.job_name, execution: '', line: '' });
  return html`<div class="chain" data-layout=${layout.kind} ref=${frame}>
    <${ChainGraph} steps=${steps} layout=${layout} chosen=${chosen} onChoose=${choose} />
    <${ChosenStep} key=${chosen.job_name} step=${chosen} steps=${steps} onChange=${onChange} />
  </div>`;
}

/**
 * The step that the page shows until the user chooses one.
 * @param {Step[]} steps
 */
function mostTelling(steps) {
  const notable = ['approval', 'failed', 'running', 'skipped', 'waiting_for_parent'].flatMap((state) => steps.filter((step) => step.state === state));
  return notable[0] ?? steps.findLast((step) => step.runs.length) ?? steps[0];
}
