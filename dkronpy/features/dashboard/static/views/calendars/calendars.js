// The calendars: what each excludes next, and who uses it.
import { html } from '../../lib.js';
import { may } from '../../core/access.js';
import { ask, get } from '../../core/api.js';
import { useEvents } from '../../core/live.js';
import { useLoad, useThrottled } from '../../core/load.js';
import { href } from '../../core/router.js';
import { inWords } from '../../parts/excluded.js';
import { Icon } from '../../parts/icons.js';
import { Card, Empty, Failure } from '../../parts/page.js';
import { TabbedHeading } from '../../parts/tabbed.js';

const SHOWN = 3;

/** {jobs, total} of the jobs that name a calendar. */
export async function usersOf(name, most, signal) {
  const response = await ask('GET', 'jobs', { query: { calendar: name, _end: most }, signal });
  return { jobs: await response.json(), total: Number(response.headers.get('X-Total-Count')) };
}

async function fetchAll(signal) {
  const calendars = await get('calendars', {}, { signal });
  return Promise.all(calendars.map(async (calendar) => {
    const [next, users] = await Promise.all([
      get(`calendars/${encodeURIComponent(calendar.name)}/times`, { count: SHOWN }, { signal }), usersOf(calendar.name, SHOWN, signal),
    ]);
    return { ...calendar, times: next.times, users };
  }));
}

export function Calendars() {
  const { data, error, reload } = useLoad(fetchAll, []);
  const soon = useThrottled(reload, 1000);
  useEvents(['calendar', 'job'], [], (name, { change }) => (name === 'ready' || name === 'calendar' || (name === 'job' && change !== 'changed')) && soon());
  return html`<${TabbedHeading} name="calendars" about="Calendars say when jobs don’t run, such as on public holidays.">
      ${may('edit-all') && html`<a class="button primary" href=${href(['calendar'])}><${Icon} name="plus" />New calendar</a>`}
    <//>
    ${error && html`<${Failure} error=${error} />`}
    ${data && html`<${Card} flush title="">${data.length === 0
      ? html`<${Empty}>No calendars yet.<//>`
      : html`<div class="scroll"><table class="table as-cards">
        <thead><tr><th scope="col">Calendar</th><th scope="col">Next excluded</th><th scope="col">Used by</th></tr></thead>
        <tbody>${data.map((calendar) => html`<${Row} key=${calendar.name} calendar=${calendar} />`)}</tbody></table></div>`}<//>`}`;
}

function Row({ calendar: { name, description, all_jobs: all, times, users } }) {
  const more = users.total - users.jobs.length;
  return html`<tr>
    <td class="first"><a class="name opens" href=${href(['calendars', name])}>${name}</a>${description && html`<div class="muted small">${description}</div>`}</td>
    <td class="wide">${times.length ? times.map((time) => html`<div key=${time.start}>${inWords(time)} <span class="muted">${time.summary}</span></div>`)
      : html`<span class="muted">nothing within a year</span>`}</td>
    <td class="wide"><span class="row">${all && 'all jobs'}
      ${!all && !users.total && html`<span class="muted">no job</span>`}
      ${!all && users.jobs.map((job) => html`<a key=${job.name} class="pill" href=${href(['jobs', job.name])}>${job.name}</a>`)}
      ${!all && more > 0 && html`<span class="muted">and ${more} more</span>`}</span></td>
  </tr>`;
}
