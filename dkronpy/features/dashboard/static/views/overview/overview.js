// The overview: what is still broken, what happened in a period, what runs and what comes next.
import { html, useEffect } from '../../lib.js';
import { may } from '../../core/access.js';
import { get } from '../../core/api.js';
import { connection, overview, useEvents } from '../../core/live.js';
import { useLoad, useThrottled } from '../../core/load.js';
import { boundsOf, limitsOf, period } from '../../core/period.js';
import { href } from '../../core/router.js';
import { lazy } from '../../parts/lazy.js';
import { Card, Failure, Heading } from '../../parts/page.js';
import { Pause } from '../../parts/pause.js';
import { PeriodFilter } from '../../parts/period.js';
import { SilenceList } from '../../parts/silences.js';
import { Broken, shownOf } from './broken.js';
import { RunsChart } from './chart.js';
import { Counts } from './counts.js';
import { Health } from './health.js';
import { Running, Upcoming } from './now.js';
import { Recovered, Unsettled } from './recovered.js';

const Approvals = lazy(() => import('./approvals.js'), 'Approvals');
const FirstJob = lazy(() => import('../start/first-job.js'), 'FirstJob');
const FirstChannel = lazy(() => import('../start/first-channel.js'), 'FirstChannel');
const NORMAL = '24h';
const EVERY = 5000; // ms between two requests while things change
const SHARED = 5100; // ms after which the server no longer gives an answer from before a change

export function Overview() {
  const state = overview.value;
  const time = period() || NORMAL;
  const { data: report, error } = useReport(state, time);
  const lost = connection.value === 'lost';
  if (state?.jobs.total === 0) {
    return html`<${Heading} title="Overview" /><div class="stack"><${Health} state=${state} /><${Silences} silences=${state.silences} /><${FirstJob} /></div>`;
  }
  const broken = state && brokenOf(state, report, error);
  const inRows = new Set(shownOf(broken ?? []).map(({ silence }) => silence?.taken && silence.id));
  return html`
    <${Heading} title="Overview">
      <${PeriodFilter} normal="Last 24 hours" />
      ${state && may('admin') && !state.pause.paused && html`<${Pause} />`}
    <//>
    <${Counts} state=${state} report=${report} time=${time} />
    ${state && html`<div class="stack">
      <${Health} state=${state} />
      ${error && !lost && html`<${Failure} error=${error} />`}
      ${state.in_flight.queued > 0 && !lost && html`<${Approvals} />`}
      <${Broken} broken=${broken} count=${report && boundsOf(time).until ? report.broken_count : state.jobs.in_outage} state=${state} />
      ${report && html`<${Unsettled} report=${report} runs=${state.runs} /><${Recovered} report=${report} />`}
      ${broken && html`
        <${Silences} silences=${state.silences.filter(({ id }) => !inRows.has(id))} />
        ${!lost && html`<div class="halves even"><${Running} state=${state} /><${Upcoming} state=${state} /></div>`}`}
      ${report && html`<${RunsChart} report=${report} time=${time} />`}
      ${report && !lost && html`<${FirstChannel} />`}
    </div>`}`;
}

/** What happened in the period. It is asked for once the state is shown, and follows its changes. */
function useReport(state, time) {
  const silences = state?.silences.map(({ id }) => id).join(); // these change the rows at once
  const loading = useLoad((signal) => (state ? get('period', { ...limitsOf(time), worst_first: true }, { signal }) : Promise.resolve(null)), [time, silences]);
  const soon = useThrottled(loading.reload, EVERY);
  useEvents([], [], (name) => name === 'overview' && soon());
  useEffect(() => {
    const timer = setTimeout(loading.reload, SHARED);
    return () => clearTimeout(timer);
  }, [state, time]);
  return loading;
}

/** The worst broken jobs; null until they are known. The state is newer than the report, and is there without the history, too. */
function brokenOf({ outages }, report, error) {
  if (!report) return error && outages;
  return report.broken.map((one) => ({ ...one, ...outages.find(({ job, since }) => job === one.job && since === one.since) }));
}

/** What people don't hear of now. */
function Silences({ silences }) {
  const active = silences.filter((silence) => silence.active);
  if (!active.length) return null;
  return html`<${Card} title="Acknowledged and silenced" flush aside=${html`<a href=${href(['notifications'])}>all silences</a>`}><${SilenceList} silences=${active} /><//>`;
}
