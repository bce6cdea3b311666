// The axis of a chart over time: round times on the viewer's clock.
import { html } from '../lib.js';
import { show } from '../core/time.js';

const MINUTE = 60_000;
const DAY = 1440;
const STEPS = [1, 2, 5, 10, 15, 30, 60, 120, 180, 360, 720, DAY, 2 * DAY, 7 * DAY, 14 * DAY, 30 * DAY, 90 * DAY, 365 * DAY]; // minutes
const MOST = 9;
const ROOM = 0.63; // the part of the shortest step that a label takes
const ROOM_ON_PHONES = 0.2;

/** Hours between two times (ms), and the date at midnight. `begin` is the text at the beginning. A short axis needs fewer than the `most` ticks. */
export function Ticks({ since, until, begin = '', most = MOST }) {
  const length = until - since;
  const room = ROOM / most;
  const found = [...(begin ? [{ at: 0, text: begin }] : []), ...roundTimes(since, until, most).map(({ time, text }) => ({ at: (time - since) / length, text }))];
  const shown = found.filter(({ at }, index) => at <= 1 - room && (index === 0 || !begin || at >= room));
  return html`<div class="ticks" aria-hidden="true">${shown.map(({ at, text }) => html`<span key=${at} class=${at > 1 - ROOM_ON_PHONES ? 'last' : ''} style=${{ left: `${at * 100}%` }}>${text}</span>`)}</div>`;
}

/** {time, text} of round times between two others (ms): `most` of them, or fewer. */
export function roundTimes(since, until, most = MOST) {
  const step = STEPS.find((minutes) => (until - since) / (minutes * MINUTE) <= most) ?? STEPS.at(-1);
  const day = new Date(since);
  const found = [];
  for (let minutes = 0; ; minutes += step) {
    const time = new Date(day.getFullYear(), day.getMonth(), day.getDate(), 0, minutes).getTime(); // follows changes of the clock
    if (time >= until) return found;
    if (time >= since) found.push({ time, text: show(time, minutes % DAY ? 'minute' : 'day') });
  }
}
