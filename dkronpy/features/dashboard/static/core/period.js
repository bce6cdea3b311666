// The period whose data a view shows. It is part of the address: ?time=24h, night, yesterday, weekend or FROM..TO.
import { route, setQuery } from './router.js';

const MINUTE = 60_000;
const HOUR = 60 * MINUTE;
const EVENING = 18;
const MORNING = 8;
const FRIDAY = 5;

/** The periods to choose from, besides one from a time to another. */
export const PERIODS = { '1h': 'Last hour', '24h': 'Last 24 hours', night: 'Last night', yesterday: 'Yesterday', weekend: 'Weekend', '7d': 'Last 7 days' };

/** The time (ms) at which an hour of a day begins on the viewer's clock; `days` from the day of `now`. */
const clockTime = (now, days, hour) => {
  const date = new Date(now);
  return new Date(date.getFullYear(), date.getMonth(), date.getDate() + days, hour).getTime();
};

/** From Friday evening to Monday morning: the last weekend that has begun. */
function weekend(now) {
  const back = (new Date(now).getDay() - FRIDAY + 7) % 7;
  const friday = clockTime(now, -back, EVENING) <= now ? -back : -7;
  return { since: clockTime(now, friday, EVENING), until: clockTime(now, friday + 3, MORNING) };
}

/** {since, until} in ms of a period as the address names it; null where it is open, and for a text that names none. */
export function boundsOf(text, now = Date.now()) {
  const recent = /^(\d{1,4})([hd])$/.exec(text);
  if (recent) return { since: Math.floor(now / MINUTE) * MINUTE - Number(recent[1]) * (recent[2] === 'd' ? 24 : 1) * HOUR, until: null };
  if (text === 'night') return { since: clockTime(now, -1, EVENING), until: clockTime(now, 0, MORNING) };
  if (text === 'yesterday') return { since: clockTime(now, -1, 0), until: clockTime(now, 0, 0) };
  if (text === 'weekend') return weekend(now);
  const [since, until] = text.split('..').map((part) => Date.parse(part));
  return { since: since || null, until: until || null };
}

/** The name of the period between two times (ms). */
export const between = (since, until) => [since, until].map((time) => (time ? new Date(time).toISOString().replace(/(:00)?\.000Z$/, 'Z') : '')).join('..');

/** The period in the address, or ''. */
export const period = () => route.value.query.time ?? '';

/** Show another period. Lists start again at their first page. */
export const setPeriod = (text) => setQuery({ time: text, page: '' });

/** `since` and `until` as the API takes them, for a period as the address names it. */
export function limitsOf(text) {
  const { since, until } = boundsOf(text);
  return { since: since && new Date(since).toISOString(), until: until && new Date(until - 1).toISOString() };
}
