// Chooses the period that a view shows.
import { html, useState } from '../lib.js';
import { between, boundsOf, partsOf, period, PERIODS, setPeriod } from '../core/period.js';
import { isHere, localTime, placeOf } from '../core/time.js';

const OTHER = 'other';

/** `normal`: what the view shows if the address names no period. */
export function PeriodFilter({ normal = 'Any time' }) {
  const text = PERIODS[period()] === normal ? '' : period();
  const [asking, setAsking] = useState(false);
  const { name: chosen, zone } = partsOf(text);
  const own = Boolean(text) && !(chosen in PERIODS);
  const foreign = !own && text.includes('@') && !isHere(zone); // the link comes from another time zone
  const choose = (event) => {
    const other = event.target.value === OTHER;
    setAsking(other);
    if (!other) setPeriod(event.target.value);
  };
  return html`<select class="input" aria-label="Time" value=${asking || own ? OTHER : foreign ? text : chosen} onChange=${choose}>
      <option value="">${normal}</option>
      ${Object.entries(PERIODS).filter(([, word]) => word !== normal).map(([name, word]) => html`<option key=${name} value=${name}>${word}</option>`)}
      ${foreign && html`<option value=${text}>${PERIODS[chosen]} in ${placeOf(zone)}</option>`}
      <option value=${OTHER}>From … to …</option>
    </select>
    ${(asking || own) && html`<${FromTo} text=${text} />`}`;
}

function FromTo({ text }) {
  const { since, until } = boundsOf(text);
  const change = (start, end) => setPeriod(start || end ? between(start, end) : '');
  const read = (event) => Date.parse(event.target.value) || null;
  return html`<span class="row">
    <input class="input when" type="datetime-local" aria-label="From" value=${localTime(since, 16)} onChange=${(event) => change(read(event), until)} />
    <span class="muted" aria-hidden="true">–</span>
    <input class="input when" type="datetime-local" aria-label="To" value=${localTime(until, 16)} onChange=${(event) => change(since, read(event))} />
  </span>`;
}
