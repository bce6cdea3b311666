// A schedule that is clicked together. It reads and writes the schedule's text.
import { html, useRef } from '../../lib.js';
import { FORMATS, Typed } from './typed.js';

const DAYS = { MON: 'Mon', TUE: 'Tue', WED: 'Wed', THU: 'Thu', FRI: 'Fri', SAT: 'Sat', SUN: 'Sun' };
const NAMES = Object.keys(DAYS);
/** By their numbers in a crontab, where Sunday is both 0 and 7. */
const CRON_DAYS = ['SUN', ...NAMES];
const WEEKDAYS = NAMES.slice(0, 5);
const OFTEN = {
  minutes: 'every … minutes', hours: 'every … hours', daily: 'every day', weekdays: 'Monday to Friday', days: 'on chosen days', monthly: 'every month',
};
const USUAL = { often: 'daily', count: 10, time: '03:00', days: ['MON'], day: '1' };

/** {often, and the values it needs} for a schedule's text; null if it can't be clicked together. */
function clicksOf(schedule) {
  const text = String(schedule ?? '').trim();
  const every = /^@every ([1-9]\d{0,3})([mh])$/i.exec(text);
  if (every) return { often: every[2].toLowerCase() === 'm' ? 'minutes' : 'hours', count: Number(every[1]) };
  if (/^@(daily|midnight)$/i.test(text)) return { often: 'daily', time: '00:00' };
  const fields = text.toUpperCase().split(/\s+/);
  if (fields.length === 6 && fields.shift() !== '0') return null;
  const [minute, hour, day, month, weekday] = fields;
  if (fields.length !== 5 || month !== '*') return null;
  const wild = day === '*' && weekday === '*';
  if (wild && hour === '*' && stepOf(minute)) return { often: 'minutes', count: stepOf(minute) };
  if (wild && minute === '0' && stepOf(hour)) return { often: 'hours', count: stepOf(hour) };
  if (!/^[0-5]?\d$/.test(minute) || !/^([01]?\d|2[0-3])$/.test(hour)) return null;
  const time = `${hour.padStart(2, '0')}:${minute.padStart(2, '0')}`;
  if (wild) return { often: 'daily', time };
  if (weekday === '*') return /^([1-9]|[12]\d|3[01]|L)$/.test(day) ? { often: 'monthly', time, day } : null;
  const days = day === '*' && daysOf(weekday);
  if (!days) return null;
  return days.join() === WEEKDAYS.join() ? { often: 'weekdays', time } : { often: 'days', time, days };
}

const stepOf = (field) => (field === '*' ? 1 : Number(/^\*\/([1-9]\d?)$/.exec(field)?.[1] ?? 0));

/** The names of the days in a field such as MON,WED or 1-5, from Monday on; null if it says more. */
function daysOf(field) {
  const found = new Set();
  for (const part of field.split(',')) {
    const ends = part.split('-');
    const [first, last = first] = ends.map((name) => (/^[0-7]$/.test(name) ? Number(name) : CRON_DAYS.indexOf(name)));
    const end = first > 0 && ends[1] === 'SUN' ? 7 : last;
    if (first < 0 || end < first || ends.length > 2) return null;
    for (const name of CRON_DAYS.slice(first, end + 1)) found.add(name);
  }
  return NAMES.filter((name) => found.has(name));
}

/** The text of a schedule. Crontab lines can't say every 7 minutes. */
function textOf({ often, count, time, days, day }) {
  if (often === 'minutes') return count < 60 && 60 % count === 0 ? `${count === 1 ? '*' : `*/${count}`} * * * *` : `@every ${count}m`;
  if (often === 'hours') return count < 24 && 24 % count === 0 ? `0 ${count === 1 ? '*' : `*/${count}`} * * *` : `@every ${count}h`;
  const [hour, minute] = time.split(':').map(Number);
  const on = { daily: '* * *', weekdays: '* * MON-FRI', days: `* * ${days.join()}`, monthly: `${day} * *` };
  return `${minute} ${hour} ${on[often]}`;
}

/** A crontab line with another time of day. The rest stays as it was written. */
function retimed(line, time) {
  const fields = line.trim().split(/\s+/);
  return fields.toSpliced(-5, 2, ...time.split(':').map(Number).toReversed()).join(' ');
}

/** Keeps the values of the other choices, so that switching back restores them. */
export function Clicks({ form }) {
  const found = form.draft.hash === 'dsari' ? null : clicksOf(form.draft.schedule);
  const kept = useRef(USUAL);
  kept.current = { ...kept.current, ...found };
  const now = kept.current;
  const turn = (changes) => form.change('schedule', textOf({ ...now, ...changes }));
  const pick = (name) => (event) => turn({ days: NAMES.filter((one) => (one === name ? event.target.checked : now.days.includes(one))) });
  const setTime = (time) => (form.draft.schedule.includes('@') ? turn({ time }) : form.change('schedule', retimed(form.draft.schedule, time)));
  const counted = found && ['minutes', 'hours'].includes(found.often);
  return html`<div class="clicks" role="group" aria-label="Choose a schedule">
    <select class="input" aria-label="How often" value=${found?.often ?? ''} onChange=${(event) => turn({ often: event.target.value })}>
      ${!found && html`<option value="" disabled>as written below</option>`}
      ${Object.entries(OFTEN).map(([often, words]) => html`<option key=${often} value=${often}>${words}</option>`)}
    </select>
    ${counted && html`<${Typed} format=${FORMATS.number} value=${now.count} onValue=${(count) => turn({ count })}
      shared=${{ required: true, min: 1, max: 9999, 'aria-label': found.often === 'minutes' ? 'Minutes' : 'Hours', 'data-part-of': 'schedule', 'data-needs': `1 to 9999 ${found.often}` }} />`}
    ${found?.often === 'days' && html`<span class="days">${NAMES.map((name) => html`<label key=${name} class="mode"><input type="checkbox"
      checked=${now.days.includes(name)} disabled=${now.days.length === 1 && now.days[0] === name} onChange=${pick(name)} /><span>${DAYS[name]}</span></label>`)}</span>`}
    ${found?.often === 'monthly' && html`<select class="input" aria-label="Day of the month" value=${now.day} onChange=${(event) => turn({ day: event.target.value })}>
      ${Array.from({ length: 31 }, (_, index) => html`<option key=${index} value=${index + 1}>on day ${index + 1}</option>`)}<option value="L">on the last day</option></select>`}
    ${found && !counted && html`<span class="row">at<${Typed} format=${FORMATS.hour} value=${now.time} onValue=${setTime} shared=${{ 'aria-label': 'Time', 'data-part-of': 'schedule' }} /></span>`}
  </div>`;
}
