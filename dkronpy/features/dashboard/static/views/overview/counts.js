// The figures of the period and of the cluster in one line. Each opens the list that it counts.
import { html } from '../../lib.js';
import { connection } from '../../core/live.js';
import { boundsOf } from '../../core/period.js';
import { href } from '../../core/router.js';
import { show } from '../../core/time.js';
import { RESULTS } from '../../charts/bars.js';
import { IN_PROGRESS } from '../../parts/state.js';

const statesOf = (result) => RESULTS.find(({ name }) => name === result).states;

/** `report` is the period's; null until it is known. */
export function Counts({ state, report, time }) {
  if (!report) return html`<p class="counts"></p>`;
  const { running, dispatched, queued } = state.in_flight;
  const { total, disabled, shadow } = state.jobs;
  const { since, until } = boundsOf(time);
  const runs = (result, word) => html`<${Count} figure=${report.total[result]} word=${word} to=${href(['runs'], { status: statesOf(result), time })} />`;
  const jobs = [total === 1 ? 'job' : 'jobs', disabled && `${disabled} disabled`, shadow && `${shadow} in shadow`].filter(Boolean).join(', ');
  return html`<p class="counts">
    ${since && until && html`<span class="muted">${show(since, 'short')} – ${show(until, 'short')}</span>`}
    ${runs('failed', 'failed')} ${runs('missed', 'missed')} ${runs('success', 'succeeded')}
    ${connection.value !== 'lost' && html`<${Count} figure=${running + dispatched + queued} word="in progress" to=${href(['runs'], { status: IN_PROGRESS })} />`}
    <${Count} figure=${total} word=${jobs} to=${href(['jobs'])} />
  </p>`;
}

function Count({ figure, word, to }) {
  return html`<a href=${to}><strong>${figure.toLocaleString('en')}</strong> ${word}</a>`;
}
