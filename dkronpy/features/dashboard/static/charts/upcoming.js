// The next fires on a timeline, above the same fires as a list.
import { html } from '../lib.js';
import { href } from '../core/router.js';
import { ms, now, show } from '../core/time.js';
import { zoneOfJob } from '../core/zones.js';
import { Ticks } from './ticks.js';

const NEAR = 3_600_000;
const ENOUGH = 3;
const TICKS = 5; // the card is half as wide as the page

export function FireMarks({ fires: all }) {
  const from = now.value;
  const near = all.filter(({ time }) => ms(time) < from + NEAR); // a distant fire would squeeze the others together
  const fires = near.length >= ENOUGH ? near : all;
  const width = Math.max(ms(fires.at(-1).time) - from, 1000);
  return html`<div>
    <div class="fire-marks" aria-hidden="true">
      ${fires.map(({ job, time }) => html`<a key=${job} href=${href(['jobs', job])} tabindex="-1"
        title="${job}: ${show(time, 'full', zoneOfJob(job))}" style=${{ left: `${Math.min(Math.max((ms(time) - from) / width, 0), 1) * 98 + 1}%` }}></a>`)}
    </div>
    <${Ticks} since=${from} until=${from + width} begin="now" most=${TICKS} />
  </div>`;
}
