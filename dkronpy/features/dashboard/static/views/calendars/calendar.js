// A calendar: the days of the coming year that it excludes, and the jobs that use it.
import { html } from '../../lib.js';
import { may } from '../../core/access.js';
import { ask, get } from '../../core/api.js';
import { useEvents } from '../../core/live.js';
import { useLoad, useThrottled } from '../../core/load.js';
import { go, href } from '../../core/router.js';
import { confirmDeletion, jobsWith } from '../../parts/deleting.js';
import { attempt } from '../../parts/dialog.js';
import { byDay, eventsOf, inWords } from '../../parts/excluded.js';
import { Icon } from '../../parts/icons.js';
import { Card, Empty, Facts, Failure, Heading } from '../../parts/page.js';
import { usersOf } from './calendars.js';

const MONTHS = 12;
const MOST = 1000;
const JOBS = 100;
const monthName = new Intl.DateTimeFormat('en-GB', { timeZone: 'UTC', month: 'long', year: 'numeric' });

export function Calendar({ name }) {
  const path = `calendars/${encodeURIComponent(name)}`;
  const { data, error, reload } = useLoad((signal) => Promise.all([
    get(path, {}, { signal }), get(`${path}/times`, { count: MOST }, { signal }), usersOf(name, JOBS, signal),
  ]), [name]);
  const soon = useThrottled(reload, 1000);
  useEvents(['calendar', 'job'], [], (event, { name: of, change }) => {
    if (event === 'calendar' && of === name && change === 'deleted') go(['calendars']);
    else if (event === 'ready' || (event === 'calendar' && of === name) || (event === 'job' && change !== 'changed')) soon();
  });
  const remove = async () => {
    if (!(await confirmDeletion('calendar', name, 'Jobs will run at the times that it excludes.', () => jobsWith({ calendar: name })))) return;
    if (await attempt(() => ask('DELETE', path), `${name} was deleted.`)) go(['calendars']);
  };
  const [calendar, next, users] = data ?? [];
  return html`<${Heading} title=${name} crumbs=${html`<a href=${href(['calendars'])}>Calendars</a>`} aside=${calendar?.description && html`<p class="muted">${calendar.description}</p>`}>
      ${may('edit-all') && data && html`<a class="button" href=${href(['calendar', name])}><${Icon} name="pencil" />Edit</a>
        <button type="button" class="button" onClick=${remove}><${Icon} name="trash" />Delete</button>`}
    <//>
    ${error && html`<${Failure} error=${error} />`}
    ${data && html`<div class="stack">
      <${Card} title="The coming year" aside=${calendar.timezone || `the days of each job’s time zone, shown in ${next.timezone}`}><${Year} times=${next.times} /><//>
      <div class="halves">
        <${Card} flush title="Excluded times"><${Times} times=${next.times} /><//>
        <div class="stack"><${Card} title="Applies to"><${Users} all=${calendar.all_jobs} users=${users} /><//><${Card} title="Definition"><${Facts} facts=${sources(calendar)} /><//></div>
      </div></div>`}`;
}

const sources = ({ days, holidays, icalendar, blackouts }) => [
  ['Public holidays', holidays.join(', ')],
  ['Days', days.length > 8 ? `${days.slice(0, 8).join(', ')} and ${days.length - 8} more` : days.join(', ')],
  ['iCalendar file', icalendar && eventsOf(icalendar)],
  ['Hours', blackouts.map((one) => (one.schedule ? `${one.schedule} for ${one.duration}` : `${one.start} to ${one.end}`)).join('; ')],
];

/** A table of small months, for the eye. The list beside it says the same in words. */
function Year({ times }) {
  const days = byDay(times);
  const now = new Date();
  const months = Array.from({ length: MONTHS }, (_, index) => new Date(Date.UTC(now.getFullYear(), now.getMonth() + index, 1)));
  return html`<div class="year" role="img" aria-label="${Object.keys(days).length} days of the coming year are excluded, at least in part">
    ${months.map((month) => html`<${Month} key=${month.getTime()} month=${month} days=${days} />`)}</div>`;
}

function Month({ month, days }) {
  const length = new Date(Date.UTC(month.getUTCFullYear(), month.getUTCMonth() + 1, 0)).getUTCDate();
  const before = (month.getUTCDay() + 6) % 7; // Monday comes first
  const key = month.toISOString().slice(0, 8);
  return html`<div class="month"><strong>${monthName.format(month)}</strong>
    ${Array.from({ length: before }, (_, index) => html`<span key="before ${index}"></span>`)}
    ${Array.from({ length }, (_, index) => {
      const day = days[key + String(index + 1).padStart(2, '0')];
      return html`<span key=${index} class=${day ? (day.whole ? 'out' : 'part-out') : ''} title=${day?.told || undefined}>${index + 1}</span>`;
    })}</div>`;
}

function Times({ times }) {
  if (!times.length) return html`<${Empty}>It excludes nothing within a year.<//>`;
  return html`<ul class="list">${times.map((time) => html`<li key=${time.start}><span>${inWords(time)}</span><span class="muted">${time.summary}</span></li>`)}</ul>`;
}

function Users({ all, users: { jobs, total } }) {
  if (all) return html`<p>All jobs, whether they name it or not.</p>`;
  if (!total) return html`<p class="muted">No job uses it. Choose it in a job’s form, under “Exclusions”.</p>`;
  return html`<p class="row">${jobs.map((job) => html`<a key=${job.name} class="pill" href=${href(['jobs', job.name])}>${job.name}</a>`)}
    ${total > jobs.length && html`<span class="muted">and ${total - jobs.length} more</span>`}</p>`;
}
