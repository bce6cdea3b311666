// The runs of the period as a chart. Its legend and its bars open the runs that they count.
import { html } from '../../lib.js';
import { boundsOf } from '../../core/period.js';
import { go, href } from '../../core/router.js';
import { span } from '../../core/time.js';
import { Bars, QUIET, RESULTS } from '../../charts/bars.js';
import { Card } from '../../parts/page.js';

const LATE = '1m';
const LATE_SECONDS = 60;

export function RunsChart({ report, time }) {
  const { buckets, total, complete } = report;
  const { since, until } = boundsOf(time);
  const started = buckets.late.some((value) => value !== null);
  const latest = Math.max(...buckets.late.map((value) => value ?? 0));
  return html`<${Card} title="Runs" aside="drag to choose a period">
    <${Bars} buckets=${buckets} since=${since ?? Date.parse(report.since)} until=${until} onPeriod=${(chosen) => go([], { time: chosen })} />
    <div class="legend">
      ${RESULTS.map(({ name, tone, word, states }) => html`<a key=${name} href=${href(['runs'], { status: states, time })}>
        <svg viewBox="0 0 10 10" aria-hidden="true"><rect class="fill-${tone}" width="10" height="10" rx="2" /></svg>${total[name].toLocaleString('en')} ${word}</a>`)}
      <span class="grow"></span>
      ${!complete && html`<span>There were too many runs to examine each: some older failures and start delays are missing.</span>`}
      ${latest >= LATE_SECONDS ? html`<a href=${href(['runs'], { late: LATE, time })}>Late starts: up to ${span(latest * 1000)}</a>`
        : started && html`<span>${latest < QUIET ? 'Every run started on time' : `Longest start delay: ${span(latest * 1000)}`}</span>`}
    </div>
  <//>`;
}
