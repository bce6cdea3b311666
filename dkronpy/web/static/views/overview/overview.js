// The overview: what is still broken, what happened in a period, what runs and what comes next.
import { html, useEffect } from '../../lib.js';
import { may } from '../../core/access.js';
import { get } from '../../core/api.js';
import { connection, overview, useEvents } from '../../core/live.js';
import { useLoad, useThrottled } from '../../core/load.js';
import { boundsOf, limitsOf, period } from '../../core/period.js';
import { lazy } from '../../parts/lazy.js';
import { Failure, Heading } from '../../parts/page.js';
import { Pause } from '../../parts/pause.js';
import { PeriodFilter } from '../../parts/period.js';
import { RunsChart } from './chart.js';
import { Health } from './health.js';
import { Running, Upcoming } from './now.js';
import { Tiles } from './tiles.js';
import { Broken, Recovered, Silences, Unsettled } from './troubles.js';

const FirstJob = lazy(() => import('../start/first-job.js'), 'FirstJob');
const NORMAL = '24h';
const EVERY = 5000; // ms between two requests while things change
const SHARED = 5100; // ms after which the server no longer gives an answer from before a change

export function Overview() {
  const state = overview.value;
  const time = period() || NORMAL;
  const { data, error, reload } = useLoad((signal) => (state ? get('period', limitsOf(time), { signal }) : Promise.resolve(null)), [time, state === null]); // first the verdict
  const found = state && data && (boundsOf(time).until ? data : { ...data, broken_count: state.jobs.in_outage }); // the state is newer
  const soon = useThrottled(reload, EVERY);
  useEvents([], [], (name) => name === 'overview' && soon());
  useEffect(() => {
    const timer = setTimeout(reload, SHARED);
    return () => clearTimeout(timer);
  }, [state, time]);
  const lost = connection.value === 'lost';
  if (state?.jobs.total === 0) {
    return html`<${Heading} title="Overview" /><div class="stack"><${Health} state=${state} /><${Silences} silences=${state.silences} /><${FirstJob} /></div>`;
  }
  return html`
    <${Heading} title="Overview">
      <${PeriodFilter} normal="Last 24 hours" />
      ${state && may('admin') && !state.pause.paused && html`<${Pause} />`}
    <//>
    ${error && !lost && html`<${Failure} error=${error} />`}
    ${state && html`<div class="stack">
      <${Health} state=${state} />
      ${found && html`
        <${Tiles} state=${state} found=${found} time=${time} />
        <div class="overview-lists">
          <div class="stack">
            <${Broken} found=${found} state=${state} />
            <${Silences} silences=${state.silences} />
            <${Unsettled} found=${found} runs=${state.runs} />
            <${Recovered} found=${found} />
          </div>
          ${!lost && html`<${Running} state=${state} />`}
        </div>
        <${RunsChart} found=${found} time=${time} />`}
      ${!lost && (found || error) && html`<${Upcoming} state=${state} />`}
    </div>`}`;
}
