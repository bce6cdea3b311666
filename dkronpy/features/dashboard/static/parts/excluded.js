// The times that a calendar excludes, in words and by day. They are on the calendar's own clock.

const DAY = 86_400_000;
const named = new Intl.DateTimeFormat('en-GB', { timeZone: 'UTC', weekday: 'short', day: 'numeric', month: 'short' });

const at = (day) => Date.parse(`${day}T00:00:00Z`);
const keyOf = (time) => new Date(time).toISOString().slice(0, 10);

/** A day such as 2026-12-25 in words. Another year than this one is named. */
function words(day) {
  const year = day.slice(0, 4);
  return named.format(at(day)) + (year === String(new Date().getFullYear()) ? '' : ` ${year}`);
}

/** {first, last, from, to}: the days of a time, and its hours unless it begins and ends at midnight. */
function partsOf({ start, end }) {
  const [from, to] = [start.slice(11, 16), end.slice(11, 16)];
  const last = to === '00:00' ? keyOf(at(end.slice(0, 10)) - DAY) : end.slice(0, 10);
  return { first: start.slice(0, 10), last, whole: from === '00:00' && to === '00:00', from, to };
}

export function inWords(time) {
  const { first, last, whole, from, to } = partsOf(time);
  if (whole) return first === last ? words(first) : `${words(first)} – ${words(last)}`;
  return first === last ? `${words(first)}, ${from}–${to}` : `${words(first)}, ${from} – ${words(last)}, ${to}`;
}

/** {YYYY-MM-DD: {whole, told}} for each day on which any of the times lies; `told` says why or when. */
export function byDay(times) {
  const found = {};
  for (const time of times) {
    const { first, last, whole, from, to } = partsOf(time);
    for (let day = at(first); day <= at(last); day += DAY) {
      const key = keyOf(day);
      const inside = whole || (key !== first || from === '00:00') && (key !== last || to === '00:00');
      found[key] = { whole: inside || found[key]?.whole, told: time.summary || (inside ? '' : `${from}–${to}`) };
    }
  }
  return found;
}

/** How many events the text of an iCalendar file has, in words. */
export function eventsOf(text) {
  const count = text.split('BEGIN:VEVENT').length - 1;
  return count === 1 ? '1 event' : `${count} events`;
}
