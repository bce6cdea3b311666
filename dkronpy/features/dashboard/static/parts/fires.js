// The next fires of a schedule, in the viewer's or the job's time zone, with notes about daylight saving.
import { html } from '../lib.js';
import { clock } from '../core/prefs.js';
import { homeOf, isHere, relative, show } from '../core/time.js';
import { whyAddress } from './why.js';

const DST = {
  after_gap: 'the clock skips this time; it runs right after the gap', first_of_two: 'this time occurs twice; it runs the first time', clock_changed: 'the clock has changed',
};

/** `fires` as the API returns them, of a job or, with `draft`, of one that is not saved. Each schedule may have its own time zone. */
export function Fires({ fires, job, draft = false }) {
  const zone = homeOf(job);
  const local = ({ local: text }) => (several ? `${text.slice(11, 16)} at UTC${text.slice(19)}` : `${text.slice(11, 16)} in ${zone}`);
  const several = job.schedules?.some?.((entry) => entry?.timezone && entry.timezone !== zone);
  const elsewhere = clock.value === 'viewer' && (several || !isHere(zone));
  return html`<ol class="stack-small">${fires.map((fire, index) => html`<li key=${fire.time} class="row">
    ${draft ? html`<span>${show(fire.time, 'full', zone)}</span>` : html`<a href=${whyAddress(job.name, fire.time)} title="Will it run?">${show(fire.time, 'full', zone)}</a>`}<span class="muted">${relative(fire.time)}</span>
    ${elsewhere && (index === 0 || local(fire) !== local(fires[index - 1])) && html`<span class="muted small">${local(fire)}</span>`}
    ${fire.dst && html`<span class="pill warn">${DST[fire.dst]}</span>`}</li>`)}</ol>`;
}
