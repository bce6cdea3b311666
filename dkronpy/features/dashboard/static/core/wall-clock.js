// Converts between moments and what the clock of a time zone shows.
const DAY = 86_400_000;
const SECOND = 1000;
const formats = new Map();

function format(zone) {
  if (!formats.has(zone)) formats.set(zone, make(zone));
  return formats.get(zone);
}

function make(timeZone) {
  try {
    return new Intl.DateTimeFormat('sv-SE', { timeZone, dateStyle: 'short', timeStyle: 'medium' });
  } catch {
    return make('UTC'); // a zone this browser does not know; `core/time.js` shows its times in UTC, too
  }
}

/** What a zone's clock shows at a moment (ms): YYYY-MM-DDTHH:MM:SS. */
export const wallClock = (moment, zone) => format(zone).format(moment).replace(' ', 'T');

/** The first moment (ms) at which a zone's clock shows a time (YYYY-MM-DDTHH:MM) or has just skipped it. */
export function momentOf(time, zone) {
  const wanted = Date.parse(`${time}Z`);
  const shown = (moment) => Date.parse(`${wallClock(moment, zone)}Z`);
  // read with the offsets of the day before and the day after, because the clock may change in between
  const candidates = [wanted - DAY, wanted + DAY].map((near) => wanted - (shown(near) - near)).sort((a, b) => a - b);
  const exact = candidates.find((moment) => shown(moment) === wanted);
  if (exact !== undefined) return exact;
  let [before, after] = candidates;
  while (after - before > SECOND) {
    const middle = Math.floor((before + after) / 2 / SECOND) * SECOND;
    if (shown(middle) < wanted) before = middle;
    else after = middle;
  }
  return after;
}
