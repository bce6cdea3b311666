// The period that the timeline shows, and the axis of time. The address has the period as ?range=day&from=TIME.
import { html } from '../../lib.js';
import { roundTimes } from '../../charts/ticks.js';
import { route, setQuery } from '../../core/router.js';
import { localTime, ms, now } from '../../core/time.js';
import { Icon } from '../../parts/icons.js';

export const MINUTE = 60_000;
export const HOUR = 60 * MINUTE;
export const DAY = 24 * HOUR;
const LABEL = 96; // px that a label of the axis needs

/** A period begins at a `round` time, and a bar moves by a `step`. */
const RANGES = {
  hour: { title: 'Hour', length: HOUR, round: 5 * MINUTE, step: MINUTE },
  day: { title: 'Day', length: DAY, round: HOUR, step: 5 * MINUTE },
  week: { title: 'Week', length: 7 * DAY, round: HOUR, step: 30 * MINUTE },
  month: { title: 'Month', length: 31 * DAY, round: HOUR, step: HOUR },
};

export const iso = (time) => new Date(time).toISOString().replace('.000', '');

/** A time (ms), rounded to a `step` on the viewer's clock. `round` is a function of `Math`. */
export function snapped(time, step, round = Math.round) {
  const offset = Date.parse(`${localTime(time)}Z`) - Math.floor(time / 1000) * 1000;
  return round((time + offset) / step) * step - offset;
}

/** The start of a period that has this time after its first quarter. It doesn't depend on the viewer's zone, so a link shows everybody the same. */
const startFor = (time, range) => Math.floor((time - RANGES[range].length / 4) / RANGES[range].round) * RANGES[range].round;

/** {range, start, end, length, step} of the period in the address. Without `from`, it follows the present. */
export function shownPeriod() {
  const { query } = route.value;
  const range = Object.hasOwn(RANGES, query.range) ? query.range : 'day';
  const start = Date.parse(query.from) || startFor(now.peek(), range);
  return { ...RANGES[range], range, start, end: start + RANGES[range].length };
}

/** The parameters of the address that bring a time into view. */
export function revealing(time) {
  const { range, start, end } = shownPeriod();
  return time >= start && time < end ? {} : { from: iso(startFor(time, range)) };
}

/** Show the next shorter period around a time. Returns false if there is none. */
export function zoomIn(time) {
  const ranges = Object.keys(RANGES);
  const range = ranges[ranges.indexOf(shownPeriod().range) - 1];
  if (range) setQuery({ range, from: iso(startFor(time, range)) });
  return Boolean(range);
}

export function PeriodButtons() {
  const { range, start, length } = shownPeriod();
  const { from } = route.value.query;
  const choose = (other) => setQuery({ range: other, from: from && iso(startFor(start + length / 4, other)) });
  const step = (label, icon, by) => html`<button type="button" class="button" aria-label=${label} title=${label}
    onClick=${() => setQuery({ from: iso(start + by) })}><${Icon} name=${icon} /></button>`;
  return html`<div class="tl-buttons" role="group" aria-label="Length of the period">
      ${Object.entries(RANGES).map(([name, { title }]) => html`<button key=${name} type="button" class="button" aria-pressed=${name === range} onClick=${() => choose(name)}>${title}</button>`)}
    </div>
    <div class="tl-buttons" role="group" aria-label="Period">
      ${step('Earlier', 'left', -length)}<button type="button" class="button" onClick=${() => setQuery({ from: '' })}>Now</button>${step('Later', 'right', length)}
    </div>`;
}

/** Places times between `from` and `to` on a track that is `width` px wide. */
export function scaleOf({ from, to }, width) {
  const [start, end] = [ms(from), ms(to)];
  const part = (time) => Math.min(Math.max((ms(time) - start) / (end - start), 0), 1);
  return {
    start,
    end,
    part,
    perPixel: (end - start) / width,
    ticks: roundTimes(start, end, Math.max(width / LABEL, 4.5)),
    box: (first, last) => ({ left: `${part(first) * 100}%`, width: `${(part(last) - part(first)) * 100}%` }),
    meets: (first, last) => ms(last) >= start && ms(first) < end,
  };
}

export function AxisLabels({ scale }) {
  const fits = ({ time, text }) => (scale.end - time) / scale.perPixel > text.length * 7;
  return html`${scale.ticks.filter(fits).map(({ time, text }) => html`<span key=${time} class=${text.includes(':') ? '' : 'date'} style=${{ left: `${scale.part(time) * 100}%` }}>${text}</span>`)}`;
}

/** The lines behind the bars, the shade of the past, and the line of the present. */
export function Grid({ scale }) {
  const present = `${(scale.part(now.value) * 100).toFixed(2)}%`;
  return html`<div class="tl-grid" aria-hidden="true">
    <div class="tl-past" style=${{ width: present }}></div>
    ${scale.ticks.map(({ time }) => html`<i key=${time} style=${{ left: `${scale.part(time) * 100}%` }}></i>`)}
    ${scale.meets(now.value, now.value) && html`<div class="tl-now" style=${{ left: present }}></div>`}
  </div>`;
}
