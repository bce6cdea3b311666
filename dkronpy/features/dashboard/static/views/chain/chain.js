// The page of one run of a chain: all its steps, and the output of the chosen one.
import { html } from '../../lib.js';
import { useLayout } from '../../charts/graph-layout.js';
import { useAccess } from '../../core/access.js';
import { get, jobPath } from '../../core/api.js';
import { useEvents } from '../../core/live.js';
import { useLoad, useThrottled } from '../../core/load.js';
import { personOf } from '../../core/person.js';
import { href, route, setQuery } from '../../core/router.js';
import { show } from '../../core/time.js';
import { zoneOfJob } from '../../core/zones.js';
import { lookOf, outcomeWords, RunState, summaryOf } from '../../parts/chain-state.js';
import { Icon } from '../../parts/icons.js';
import { Card, Failure, Heading } from '../../parts/page.js';
import { runAgain } from '../../parts/run-job.js';
import { RunList } from '../../parts/runs.js';
import { isOpen, Shown } from '../../parts/state.js';
import { isTroubled, TroubleCard } from '../../parts/trouble.js';
import { Crumbs, ExecutionDetails } from '../run/details.js';
import { EndButton } from '../run/execution.js';
import { useChain } from './data.js';
import { ChainGraph } from './graph.js';
import { ChosenStep } from './step.js';

/**
 * @typedef {import('./data.js').Execution} Execution
 * @typedef {import('./data.js').Step} Step
 * @typedef {{run_id?: string, rerun_of?: string, parents?: {run_id: string}[]}} RunEvent
 */

const CARD_HEIGHT = 84;
const REFRESH_PAUSE_MS = 300;
const MAX_WATCHED_JOBS = 25; // more names may not fit into an address, so the page then hears of all jobs

/** @param {{job: string, run: string}} props A run of the chain, or of any step. */
export function Chain({ job, run }) {
  const { data: chain, error, refresh } = useChain(job, run);
  const steps = chain?.steps ?? [];
  const heads = chain?.chains ?? [];
  const runs = [...steps.flatMap((step) => [...step.runs, ...step.earlier_runs]), ...heads.flatMap((head) => head.runs)];
  const soon = useThrottled(refresh, REFRESH_PAUSE_MS);
  const names = chain ? [...steps, ...heads].map((one) => one.job_name) : [job];
  useEvents(['execution', 'silence'], names.length > MAX_WATCHED_JOBS ? [] : names, (/** @type {string} */ kind, /** @type {RunEvent} */ event) => {
    const related = kind === 'execution' ? [event.run_id, event.rerun_of, ...(event.parents ?? []).map((parent) => parent.run_id)] : [];
    if (['ready', 'silence'].includes(kind) || runs.some((one) => related.includes(one.run_id))) soon();
  });
  const first = names[0];
  const time = runs.flatMap((one) => one.executions)[0]?.chain_time;
  const named = useJob(job, null);
  const stored = named?.steps.length ? job : named?.chain; // a deleted job has neither
  const head = useJob(stored, chain);
  const [execution, ...earlier] = heads.find((one) => one.job_name === stored)?.runs.flatMap((one) => one.executions) ?? [];
  if (!chain && !error) return null;
  const crumbs = stored ? html`<a href=${href(['jobs'])}>Jobs</a> / <a href=${href(['jobs', stored])}>${stored}</a>` : html`<${Crumbs} job=${first} />`;
  return html`
    <${Heading} title="${stored ? `Run of ${stored}` : `Chain of ${first}`}${time ? `, ${show(time, 'full', zoneOfJob(first))}` : ''}" crumbs=${crumbs}
        aside=${chain && html`<${Result} chain=${chain} execution=${execution} />`}>
      ${head && execution && html`<${Actions} head=${head} execution=${execution} />`}
    <//>
    ${head && isTroubled(head) && execution?.state !== 'success' && html`<${TroubleCard} job=${head} />`}
    ${error && html`<${Failure} error=${error} />`}
    ${chain?.truncated && html`<p class="notice">Steps or later tries may be missing here, because there are too many runs to search.</p>`}
    ${chain && html`<div class="stack">
      <${Steps} steps=${steps} onChange=${soon} />
      ${earlier.length > 0 && html`<${Card} title="Other tries" flush><${RunList} runs=${earlier} withJob=${false} /><//>`}
      ${head && execution && html`<${ExecutionDetails} run=${execution} job=${null} zone=${head.timezone} />`}
    </div>`}`;
}

/** The job of this name, which is read again whenever `version` changes. @param {string | undefined} name @param {unknown} version */
function useJob(name, version) {
  return useLoad(async (/** @type {AbortSignal} */ signal) => name && get(jobPath(name), {}, { signal }), [name, version]).data;
}

/** @param {{chain: import('./data.js').Chain, execution?: Execution}} props Only a job with steps has an `execution` with the outcome. */
function Result({ chain, execution }) {
  const words = execution ? `${outcomeWords({ ...chain, execution })}${execution.ended_by && ` Ended by ${personOf(execution.ended_by)}.`}` : summaryOf(chain);
  return html`<div class="row chain-result" role="status">
    ${execution ? html`<${RunState} state=${chain.state} execution=${execution} />` : html`<${Shown} ...${lookOf(chain)} />`}<span class="muted path">${words}</span></div>`;
}

/** @param {{head: {name: string, shadow: boolean}, execution: Execution}} props */
function Actions({ head, execution }) {
  const allows = useAccess(head.name);
  if (!allows?.('run') || head.shadow) return null;
  return isOpen(execution.state) ? html`<${EndButton} run=${execution} />`
    : html`<button type="button" class="button" onClick=${() => runAgain(execution)}><${Icon} name="play" />Run again</button>`;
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
