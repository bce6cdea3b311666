// Formats times and durations. Times are RFC 3339 text or ms.
import { computed, effect, signal } from '../lib.js';
import { clock } from './prefs.js';
import { visible } from './visible.js';
import { momentOf, wallClock } from './wall-clock.js';
import { serverZone } from './zones.js';

/** The current time in ms, updated each second while the page is visible. */
export const now = signal(Date.now());

let ticking;
effect(() => {
  clearInterval(ticking);
  if (!visible.value) return;
  now.value = Date.now();
  ticking = setInterval(() => (now.value = Date.now()), 1000);
});

const SLOW = 10_000;
const NEAR = 90_000;
/** The current time, updated each 10 s: long lists would otherwise be drawn again each second. */
const slowly = computed(() => Math.floor(now.value / SLOW) * SLOW);

/** The viewer's time zone. */
export const VIEWER = Intl.DateTimeFormat().resolvedOptions().timeZone || 'UTC';
const HALF_A_YEAR = 182 * 86_400_000;
const formats = new Map();

function format(zone, style) {
  const key = `${zone} ${style}`;
  if (!formats.has(key)) formats.set(key, make(zone, style));
  return formats.get(key);
}

const STYLES = {
  full: { dateStyle: 'medium', timeStyle: 'medium' },
  time: { hour: '2-digit', minute: '2-digit', second: '2-digit' },
  minute: { hour: '2-digit', minute: '2-digit' },
  short: { weekday: 'short', day: 'numeric', month: 'short', hour: '2-digit', minute: '2-digit' },
  day: { weekday: 'short', day: 'numeric', month: 'short' },
  month: { month: 'short' },
};
/** Styles that name the zone if it isn't the viewer's. */
const NAMED = new Set(['full', 'short']);

const make = (zone, style) => new Intl.DateTimeFormat('en-GB', { ...STYLES[style], hourCycle: 'h23', timeZone: zone });

const known = new Map();

/** The zone, or UTC if this browser does not know it. */
function usable(zone) {
  if (!known.has(zone)) {
    try {
      make(zone, 'time');
      known.set(zone, zone);
    } catch {
      known.set(zone, 'UTC');
    }
  }
  return known.get(zone);
}

export const ms = (time) => (typeof time === 'number' ? time : Date.parse(time));

/** The zone of a job: its own, or the server's. */
export const homeOf = (job) => job.timezone || serverZone.value;

/** Whether clocks in this zone show the viewer's time, now and in half a year. */
export function isHere(zone) {
  return [Date.now(), Date.now() + HALF_A_YEAR].every((time) => wallClock(time, usable(zone)) === wallClock(time, VIEWER));
}

/** The zone in which times are shown: with "Job's time", that of the job. `jobZone` is '' for a job without a zone, and undefined for times of no job. */
export const zoneOf = (jobZone) => (clock.value === 'job' && jobZone !== undefined ? usable(jobZone || serverZone.value) : VIEWER);

/** `style`: full, short, time, minute, day or month. With "Job's time", the first two name the place whose clock it is. */
export function show(time, style = 'full', /** @type {string | undefined} */ jobZone = undefined) {
  if (time === null || time === undefined) return '–';
  const zone = zoneOf(jobZone);
  const place = clock.value === 'job' && jobZone !== undefined && NAMED.has(style) ? ` ${placeOf(zone)}` : '';
  return format(zone, style).format(ms(time)) + place;
}

/** America/New_York is New York. */
export const placeOf = (zone) => zone.split('/').at(-1).replaceAll('_', ' ');

/** ' in New York', to follow times on the clock of `zone`; '' if that and the job's clock, which is shown nearby, are both the viewer's. */
export const inZone = (zone, jobZone = zone) => (isHere(zone) && isHere(jobZone) ? '' : ` in ${placeOf(zone)}`);

/** YYYY-MM-DD on the zone's clock. */
export const dayKey = (time, jobZone) => wallClock(ms(time), zoneOf(jobZone)).slice(0, 10);

/** The time (ms) at which a day (YYYY-MM-DD) begins on the zone's clock. */
export const dayStart = (key, jobZone) => momentOf(`${key}T00:00`, zoneOf(jobZone));

/** Format a duration in ms with at most two units: 1 h 5 min. */
export function span(length) {
  if (length === null || length === undefined || Number.isNaN(length)) return '–';
  const sign = length < 0 ? '−' : '';
  const t = Math.abs(length);
  if (t < 1) return `${sign}${t === 0 ? 0 : '<1'} ms`;
  if (t < 1000) return `${sign}${Math.round(t)} ms`;
  if (t < 10_000) return `${sign}${(t / 1000).toFixed(1)} s`;
  const seconds = Math.round(t / 1000);
  if (seconds < 60) return `${sign}${seconds} s`;
  const two = (a, unit, b, small) => `${sign}${a} ${unit}${b ? ` ${b} ${small}` : ''}`;
  if (seconds < 3600) return two(Math.floor(seconds / 60), 'min', seconds % 60, 's');
  if (seconds < 86_400) return two(Math.floor(seconds / 3600), 'h', Math.floor((seconds % 3600) / 60), 'min');
  return two(Math.floor(seconds / 86_400), 'd', Math.floor((seconds % 86_400) / 3600), 'h');
}

/** Format a time relative to `now`: in 5 s, 3 min ago. */
export function relative(time) {
  if (time === null || time === undefined) return '–';
  const near = Math.abs(ms(time) - now.peek()) < NEAR; // others are only shown to the minute
  const away = ms(time) - (near ? now : slowly).value;
  const coarse = Math.abs(away) < 60_000 ? Math.round(away / 1000) * 1000 : Math.round(away / 60_000) * 60_000;
  if (Math.abs(coarse) < 1000) return 'now';
  const text = Math.abs(coarse) >= 3_600_000 ? span(Math.abs(coarse)) : span(Math.abs(coarse)).replace(/\.0 s/, ' s');
  return away > 0 ? `in ${text}` : `${text} ago`;
}

/** Format a time for `datetime-local`, on the viewer's clock: 19 characters with seconds, 16 without; '' for no time. */
export function localTime(time, length = 19) {
  const date = new Date(time ?? '');
  if (Number.isNaN(date.getTime())) return '';
  return new Date(date.getTime() - date.getTimezoneOffset() * 60_000).toISOString().slice(0, length);
}
