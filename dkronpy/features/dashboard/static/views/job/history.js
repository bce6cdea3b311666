// Charts of a job's history: results by day, durations and start delays.
import { html, useMemo } from '../../lib.js';
import { get, jobPath } from '../../core/api.js';
import { useLoad } from '../../core/load.js';
import { clock } from '../../core/prefs.js';
import { href } from '../../core/router.js';
import { dayKey, span } from '../../core/time.js';
import { counted } from '../../core/words.js';
import { Card, Failure } from '../../parts/page.js';
import { isOpen } from '../../parts/state.js';
import { Calendar } from '../../charts/calendar.js';
import { Chart } from '../../charts/chart.js';

const KEPT = 2000;
const DRAWN = 500;
const GOOD = 'success';
const NOT_RUN = new Set(['skipped', 'missed']);

export function JobHistory({ job, beat }) {
  const { data, error } = useLoad((signal) => get(jobPath(job.name, 'history'), { limit: KEPT }, { signal }), [job.name, beat]);
  const days = useMemo(() => (data ? byDay(data, job.timezone) : null), [data, clock.value]);
  const points = useMemo(() => (data ? drawn(data, job.name) : null), [data]);
  if (error) return html`<${Failure} error=${error} />`;
  if (!data || data.id.length < 2 || !Object.keys(days).length) return null;
  const chart = (title, series, median) => html`<div class="stack-small"><h3>${title}, median ${span(median)}</h3>
    <${Chart} times=${points.times} series=${series} addresses=${points.addresses} zone=${job.timezone} told="${title} of the last ${points.times.length} runs, median ${span(median)}" /></div>`;
  return html`<${Card} title="History" aside="${data.more ? 'newest ' : ''}${counted(new Set(data.id.map((id) => id.split('-')[0])).size, 'run')}"><div class="stack">
    <${Calendar} job=${job.name} days=${days} zone=${job.timezone} />
    ${new Set(points.times).size > 1 && html`<div class=${points.median.late === null ? '' : 'halves'}>
      ${chart('Duration', points.took, points.median.took)}
      ${points.median.late !== null && chart('Start delay', points.late, points.median.late)}
    </div>`}
  </div><//>`;
}

function byDay(data, zone) {
  const days = {};
  data.state.forEach((state, index) => {
    if (isOpen(state)) return;
    const day = (days[dayKey(data.fire[index], zone)] ??= { good: 0, bad: 0, none: 0 });
    if (NOT_RUN.has(state)) day.none += data.count[index];
    else day[state === GOOD ? 'good' : 'bad'] += 1;
  });
  return days;
}

/** The newest finished runs, oldest first, as columns for the charts (ms). */
function drawn(data, name) {
  const ran = data.state.map((_, index) => index).filter((index) => data.started[index] && data.finished[index]).slice(0, DRAWN).reverse();
  const took = ran.map((index) => data.finished[index] - data.started[index]);
  const late = ran.map((index) => data.start_delay[index]);
  const only = (values, good) => values.map((value, at) => ((data.state[ran[at]] === GOOD) === good ? value : null));
  return {
    times: ran.map((index) => data.fire[index]),
    addresses: ran.map((index) => href(['jobs', name, 'executions', data.id[index]])),
    took: [{ label: 'Succeeded', tone: '--fill-good', points: only(took, true) }, { label: 'Failed', tone: '--fill-bad', points: only(took, false) }],
    late: [{ label: 'Start delay', tone: '--fill-busy', points: late }],
    median: { took: median(took), late: median(late.filter((delay) => delay !== null)) },
  };
}

function median(values) {
  return values.length ? [...values].sort((a, b) => a - b)[Math.floor(values.length / 2)] : null;
}
