// A job's executions, grouped by run, and its backfill.
import { html, useState } from '../../lib.js';
import { ask, get, jobPath } from '../../core/api.js';
import { useLoad } from '../../core/load.js';
import { period } from '../../core/period.js';
import { route } from '../../core/router.js';
import { isChain } from '../../parts/chain-state.js';
import { attempt } from '../../parts/dialog.js';
import { lazy } from '../../parts/lazy.js';
import { PeriodFilter } from '../../parts/period.js';
import { PickHint, PickTwo } from '../../parts/pick-runs.js';
import { DelayFilter, StateFilter } from '../../parts/run-filters.js';
import { startsHere } from '../../parts/run-job.js';
import { RunPages } from '../../parts/run-pages.js';

const BackfillDialog = lazy(() => import('./backfill.js'), 'BackfillDialog');

export function JobRuns({ job, beat, allows }) {
  const { status = '', late = '' } = route.value.query;
  const [asking, setAsking] = useState(false);
  const scheduled = (job.schedule || job.schedules.length > 0) && !job.first_step && startsHere(job);
  return html`<div class="filters"><${PeriodFilter} /><${StateFilter} /><${DelayFilter} /><span class="grow"></span>
      <div class="row">${!isChain(job) && html`<${PickTwo} />`}
        ${allows('run') && scheduled && html`<button type="button" class="button" onClick=${() => setAsking(true)}>Backfill…</button>`}</div></div>
    <${Backfill} job=${job} beat=${beat} mayRun=${allows('run')} />
    <${PickHint} zone=${job.timezone} />
    <${RunPages} path=${jobPath(job.name, 'executions')} query=${{ skipped: true, status, late, time: period() }} beat=${beat} zone=${job.timezone} />
    ${asking && html`<${BackfillDialog} job=${job} onClose=${() => setAsking(false)} />`}`;
}

/** The progress of the job's current backfill. */
function Backfill({ job, beat, mayRun }) {
  const { data } = useLoad((signal) => get('backfills', {}, { signal }), [job.name, beat]);
  const backfill = data?.find((one) => one.job_name === job.name);
  if (!backfill || !['running', 'cancelling'].includes(backfill.state)) return null;
  const cancel = () => attempt(() => ask('DELETE', jobPath(job.name, 'backfill')), 'Backfill cancelled.');
  return html`<div class="notice" role="status"><span class="grow">Backfill: ${backfill.started} of ${backfill.total} started, ${backfill.in_flight} in progress.</span>
    ${mayRun && backfill.state === 'running' && html`<button type="button" class="button" onClick=${cancel}>Stop</button>`}</div>`;
}
