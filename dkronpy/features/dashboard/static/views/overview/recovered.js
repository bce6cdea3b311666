// The jobs that failed in the period and are not broken now.
import { html } from '../../lib.js';
import { may } from '../../core/access.js';
import { period } from '../../core/period.js';
import { counted } from '../../core/words.js';
import { Icon } from '../../parts/icons.js';
import { Card } from '../../parts/page.js';
import { reasonOf, State } from '../../parts/state.js';
import { Again, fullTime, JobName, when } from './row.js';

function What({ one }) {
  const why = one.last_line || reasonOf(one.run);
  return html`<span class="what"><${JobName} one=${one} />${why && html`<span class="cause">${why}</span>`}</span>`;
}

/** The jobs whose last run failed without an outage, because another system ran it, for example. */
export function Unsettled({ report, runs }) {
  const jobs = report.recovered.filter((one) => !one.recovered);
  if (!jobs.length) return null;
  return html`<${Card} title="Failed, and no success since" flush><ul class="list troubles">
    ${jobs.map((one) => html`<li key=${one.job}>
      <${State} run=${one.run} />
      <${What} one=${one} />
      <span class="since" title=${fullTime(one.run.fire_time, one.job)}>${when(one.run.fire_time, one.job)}</span>
      <span class="buttons"><${Again} one=${one} runs=${runs} allowed=${may('run')} /></span>
    </li>`)}
  </ul><//>`;
}

/** They are folded away, unless the user has asked what happened in a period. */
export function Recovered({ report }) {
  const jobs = report.recovered.filter((one) => one.recovered);
  if (!jobs.length) return null;
  return html`<details key=${period()} class="card flush recovered" open=${period() !== ''}>
    <summary><h2>Recovered</h2> <span class="muted">${counted(jobs.length, 'job failed and works again', 'jobs failed and work again')}</span></summary>
    <ul class="list troubles">${jobs.map((one) => html`<li key=${one.job}>
      <span class="state tone-quiet"><${Icon} name="check" />Recovered</span>
      <${What} one=${one} />
      <span class="since" title=${fullTime(one.recovered, one.job)}>failed ${when(one.run.fire_time, one.job)}<br />recovered ${when(one.recovered, one.job)}</span>
    </li>`)}</ul>
  </details>`;
}
