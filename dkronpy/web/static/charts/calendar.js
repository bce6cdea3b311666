// A calendar of the last year, with days coloured by result. Each day opens its runs.
import { html } from '../lib.js';
import { between } from '../core/period.js';
import { href } from '../core/router.js';
import { dayKey, dayStart, show } from '../core/time.js';

const DAY = 86_400_000;
const WEEKS = 53;

const dateOf = (midnight) => new Date(midnight).toISOString().slice(0, 10);

/** `days`: {YYYY-MM-DD: {good, bad, none}} on the clock of the job's `zone`. Only the pointer reaches the days: by keyboard, the job's runs can be filtered by time. */
export function Calendar({ job, days, zone }) {
  const today = Date.parse(dayKey(Date.now(), zone));
  const weekday = (new Date(today).getUTCDay() + 6) % 7; // Monday is 0
  const first = today - ((WEEKS - 1) * 7 + weekday) * DAY;
  const keys = [];
  for (let day = first; day <= today; day += DAY) keys.push(dateOf(day));
  const totals = { good: 0, bad: 0, none: 0 };
  for (const day of Object.values(days)) for (const name of Object.keys(totals)) totals[name] += day[name];
  const most = Math.max(...Object.values(days).map((day) => day.good + day.bad), 1);
  const months = keys.map((key, index) => ({ key, week: Math.floor(index / 7) })).filter(({ key }, index) => index % 7 === 0 && Number(key.slice(8)) <= 7); // with the month's first Monday
  return html`<p class="unseen">In the last year, runs that succeeded: ${totals.good}; runs that did not: ${totals.bad}; fires that did not run: ${totals.none}.</p>
    <div class="scroll"><div class="calendar" aria-hidden="true">
      ${months.map(({ key, week }) => html`<span key=${key} class="month" style=${{ gridColumn: `${week + 1} / span 3` }}>${show(dayStart(key, zone), 'month', zone)}</span>`)}
      ${keys.map((key, index) => html`<${Day} key=${key} job=${job} date=${key} day=${days[key]} most=${most} zone=${zone}
        place=${{ gridColumn: Math.floor(index / 7) + 1, gridRow: (index % 7) + 2 }} />`)}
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
