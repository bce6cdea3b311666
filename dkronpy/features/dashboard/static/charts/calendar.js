// The days on which a job has run, coloured by result: in a row if they are few, or else by weeks. Each day opens its runs.
import { html } from '../lib.js';
import { between } from '../core/period.js';
import { href } from '../core/router.js';
import { dayStart, show } from '../core/time.js';

const DAY = 86_400_000;
const MOST = 365;
const IN_A_ROW = 91;

const dateOf = (midnight) => new Date(midnight).toISOString().slice(0, 10);

/** The dates from the first of these days to the last, but at most a year of them. */
function datesOf(days) {
  const midnights = Object.keys(days).map((date) => Date.parse(date));
  const last = Math.max(...midnights);
  const count = Math.min((last - Math.min(...midnights)) / DAY + 1, MOST);
  return Array.from({ length: count }, (_, index) => dateOf(last - (count - 1 - index) * DAY));
}

/** `days`: {YYYY-MM-DD: {good, bad, none}} on the clock of the job's `zone`; at least one. Only the pointer reaches the days: by keyboard, the job's runs can be filtered by time. */
export function Calendar({ job, days, zone }) {
  const dates = datesOf(days);
  const total = (result) => dates.reduce((sum, date) => sum + (days[date]?.[result] ?? 0), 0);
  const most = Math.max(...Object.values(days).map((day) => day.good + day.bad), 1);
  const named = (date, style) => show(dayStart(date, zone), style, zone);
  const weekly = dates.length > IN_A_ROW;
  const before = (new Date(dates[0]).getUTCDay() + 6) % 7; // days of the first week before the first date; weeks begin on Monday
  const placeOf = (index) => (weekly ? { gridColumn: Math.floor((before + index) / 7) + 1, gridRow: ((before + index) % 7) + 2 } : {});
  const month = (date, index) => date.endsWith('-01') && html`<span key=${date} class="month" style=${{ gridColumn: placeOf(index).gridColumn }}>${named(date, 'month')}</span>`;
  return html`<div class="stack-small">
    <h3>${[...new Set([dates[0], dates.at(-1)])].map((date) => named(date, 'day')).join(' to ')}</h3>
    <p class="unseen">Runs that succeeded: ${total('good')}; runs that did not: ${total('bad')}; runs that did not start: ${total('none')}.</p>
    <div class="calendar ${weekly ? 'weekly' : ''}" aria-hidden="true">
      ${weekly && dates.slice(0, -14).map(month)}
      ${dates.map((date, index) => html`<${Day} key="day ${date}" job=${job} date=${date} day=${days[date]} most=${most} zone=${zone} place=${placeOf(index)} />`)}
    </div></div>`;
}

function Day({ job, date, day, most, zone, place }) {
  if (!day) return html`<span class="day" style=${place}></span>`;
  const { good, bad, none } = day;
  const start = dayStart(date, zone);
  const end = dayStart(dateOf(Date.parse(date) + DAY), zone);
  const strength = good + bad ? 45 + (55 * (good + bad)) / most : 100;
  return html`<a class="day ${bad ? 'bad' : good ? 'good' : 'warn'}" style=${{ ...place, '--strength': `${strength}%` }} tabindex="-1"
    href=${href(['jobs', job], { tab: 'runs', time: between(start, end) })}
    title="${show(start, 'day', zone)}: ${good} succeeded, ${bad} did not${none ? `, ${none} did not run` : ''}"></a>`;
}
