// The period whose data a view shows. It is part of the address: ?time=24h, FROM..TO, or night, yesterday or weekend
// with the time zone of whoever chose it, as in night@Europe/Berlin.
import { route, setQuery } from './router.js';
import { VIEWER } from './time.js';
import { momentOf, wallClock } from './wall-clock.js';

const MINUTE = 60_000;
const HOUR = 60 * MINUTE;
const DAY = 24 * HOUR;
const EVENING = '18:00';
const MORNING = '08:00';
const FRIDAY = 5;

/** The periods to choose from, besides one from a time to another. */
export const PERIODS = { '1h': 'Last hour', '24h': 'Last 24 hours', night: 'Last night', yesterday: 'Yesterday', weekend: 'Weekend', '7d': 'Last 7 days' };

/** The periods that depend on a clock. `at(days, time)` is the moment of a time of day, `days` from today. */
const ON_A_CLOCK = {
  night: (at) => ({ since: at(-1, EVENING), until: at(0, MORNING) }),
  yesterday: (at) => ({ since: at(-1, '00:00'), until: at(0, '00:00') }),
  weekend: (at, weekday, now) => { // from Friday evening to Monday morning: the last one that has begun
    const back = (weekday - FRIDAY + 7) % 7;
    const friday = at(-back, EVENING) <= now ? -back : -7;
    return { since: at(friday, EVENING), until: at(friday + 3, MORNING) };
  },
};

/** {name, zone} of a period as the address names it. */
export function partsOf(text) {
  const [name, zone = VIEWER] = text.split('@');
  return { name, zone };
}

/** {since, until} in ms of a period as the address names it; null where it is open, and for a text that names none. */
export function boundsOf(text, now = Date.now()) {
  const recent = /^(\d{1,4})([hd])$/.exec(text);
  if (recent) return { since: Math.floor(now / MINUTE) * MINUTE - Number(recent[1]) * (recent[2] === 'd' ? 24 : 1) * HOUR, until: null };
  const { name, zone } = partsOf(text);
  if (Object.hasOwn(ON_A_CLOCK, name)) {
    const today = Date.parse(wallClock(now, zone).slice(0, 10));
    const at = (days, time) => momentOf(`${new Date(today + days * DAY).toISOString().slice(0, 10)}T${time}`, zone);
    return ON_A_CLOCK[name](at, new Date(today).getUTCDay(), now);
  }
  const [since, until] = text.split('..').map((part) => Date.parse(part));
  return { since: since || null, until: until || null };
}

/** The name of the period between two times (ms). */
export const between = (since, until) => [since, until].map((time) => (time ? new Date(time).toISOString().replace(/(:00)?\.000Z$/, 'Z') : '')).join('..');

/** The period in the address, or ''. */
export const period = () => route.value.query.time ?? '';

/** Show another period. Lists start again at their first page. */
export const setPeriod = (text) => setQuery({ time: Object.hasOwn(ON_A_CLOCK, text) ? `${text}@${VIEWER}` : text, page: '' });

/** `since` and `until` as the API takes them, for a period as the address names it. */
export function limitsOf(text) {
  const { since, until } = boundsOf(text);
  return { since: since && new Date(since).toISOString(), until: until && new Date(until - 1).toISOString() };
}
