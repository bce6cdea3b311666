// What is running, with the time that it should still take, and the next fires.
import { html } from '../../lib.js';
import { href } from '../../core/router.js';
import { ms, now, relative } from '../../core/time.js';
import { FireMarks } from '../../charts/upcoming.js';
import { Card, Empty } from '../../parts/page.js';
import { elapsed, runHref, timeLeft } from '../../parts/runs.js';
import { IN_PROGRESS, reasonOf, State } from '../../parts/state.js';

const SHOWN = 8;

export function Running({ state: { runs, in_flight: { running, dispatched, queued } } }) {
  const counts = [running && `${running} running`, dispatched && `${dispatched} starting`, queued && `${queued} waiting`].filter(Boolean).join(' · ');
  return html`<${Card} title="Running now" flush aside=${counts}>
    ${runs.length ? html`<ul class="list">${runs.slice(0, SHOWN).map((run) => html`<${Run} key=${run.job_name + run.id} run=${run} />`)}
      ${running + dispatched + queued > SHOWN && html`<li><a href=${href(['runs'], { status: IN_PROGRESS })}>All in progress</a></li>`}</ul>`
      : html`<${Empty}>Nothing is running.<//>`}
  <//>`;
}

function Run({ run }) {
  const left = timeLeft(run, run.usual_seconds);
  const share = left && (now.value - ms(run.started_at)) / 1000 / run.usual_seconds;
  return html`<li>
    <span class="what"><a class="opens" href=${runHref(run)}>${run.job_name}</a>
      <span class="cause">${run.started_at ? `${run.node_name || 'chain'}, for ${elapsed(run)}` : [run.node_name, reasonOf(run)].filter(Boolean).join(', ')}</span></span>
    ${left ? html`<span class="left">${left}
        <span class="left-bar" aria-hidden="true"><span class=${share > 1 ? 'over' : ''} style=${{ width: `${Math.min(share, 1) * 100}%` }}></span></span></span>`
      : html`<${State} run=${run} />`}
  </li>`;
}

export function Upcoming({ state: { upcoming, complete, pause } }) {
  if (pause.paused) return html`<${Card} title="Next runs"><${Empty}>Scheduling is paused: no scheduled run starts until you resume it.<//><//>`;
  const coming = upcoming.filter((fire) => ms(fire.time) > now.value - 1000);
  return html`<${Card} title="Next runs" aside="next per job">
    ${coming.length === 0 ? html`<${Empty}>${complete && !upcoming.length ? 'No runs are scheduled.' : 'loading…'}<//>` : html`
      <${FireMarks} fires=${coming} />
      <ol class="upcoming">
        ${coming.slice(0, SHOWN).map(({ job, time }) => html`<li key=${job}>
          <a href=${href(['jobs', job])}>${job}</a> <span class="muted nowrap">${relative(time)}</span></li>`)}
      </ol>`}
  <//>`;
}
