// The runs of a period as stacked bars by result. A bar opens its runs; dragging across bars chooses their time.
import { html, useRef, useState } from '../lib.js';
import { between } from '../core/period.js';
import { href } from '../core/router.js';
import { ms, show, span } from '../core/time.js';
import { Ticks } from './ticks.js';

/** The results from the bottom up: {name, tone, word, states}. */
export const RESULTS = [
  { name: 'failed', tone: 'bad', word: 'failed', states: 'failed,timed_out,lost' },
  { name: 'missed', tone: 'warn', word: 'missed', states: 'missed' },
  { name: 'success', tone: 'good', word: 'succeeded', states: 'success' },
  { name: 'killed', tone: 'dark', word: 'killed', states: 'killed' },
  { name: 'skipped', tone: 'quiet', word: 'skipped', states: 'skipped' },
];
const HEIGHT = 100;
const LEAST = 4; // height of the smallest part: one failure among a thousand runs must be seen
const LATE = 24;
/** Nobody looks at shorter delays (seconds). */
export const QUIET = 1;

/** `buckets` as `/v1/period` returns them; `since` and `until` (ms) limit the period; `onPeriod` gets the name of the chosen time. */
export function Bars({ buckets, since, until, onPeriod }) {
  const [drag, setDrag] = useState(null);
  const moved = useRef(false);
  const width = buckets.seconds * 1000;
  const first = ms(buckets.start);
  const totals = buckets.success.map((_, index) => RESULTS.reduce((sum, { name }) => sum + buckets[name][index], 0));
  const most = Math.max(...totals, 1);
  const latest = Math.max(...buckets.late.map((value) => value ?? 0), 0);
  const limits = (from, to) => between(Math.max(first + from * width, since), Math.min(first + (to + 1) * width, until ?? Infinity));
  const at = (event) => {
    const box = event.currentTarget.getBoundingClientRect();
    return Math.min(Math.max(Math.floor(((event.clientX - box.left) / box.width) * totals.length), 0), totals.length - 1);
  };
  const press = (event) => {
    moved.current = false;
    if (event.button === 0) setDrag([at(event), at(event)]);
  };
  const move = (event) => {
    if (!drag || drag[1] === at(event)) return;
    moved.current = true;
    event.currentTarget.setPointerCapture(event.pointerId); // also beyond the chart
    setDrag([drag[0], at(event)]);
  };
  const release = () => {
    if (drag && moved.current) onPeriod(limits(Math.min(...drag), Math.max(...drag)));
    setDrag(null);
  };
  return html`<div class="bars-area">
    <svg class="bars" viewBox="0 0 ${totals.length * 10} ${HEIGHT}" preserveAspectRatio="none" aria-hidden="true" onPointerDown=${press} onPointerMove=${move}
        onPointerUp=${release} onPointerCancel=${() => setDrag(null)} onDragStart=${(event) => event.preventDefault()}
        onClickCapture=${(event) => moved.current && event.preventDefault()}>
      <line class="axis" x1="0" x2=${totals.length * 10} y1=${HEIGHT - 0.5} y2=${HEIGHT - 0.5} />
      ${totals.map((total, index) => html`<${Column} key=${index} buckets=${buckets} index=${index} total=${total} most=${most}
        time=${limits(index, index)} title=${`${show(first + index * width, 'short')}, ${span(width)}`} />`)}
      ${drag && moved.current && html`<rect class="chosen" x=${Math.min(...drag) * 10} width=${(Math.abs(drag[1] - drag[0]) + 1) * 10} y="0" height=${HEIGHT} />`}
    </svg>
    ${latest >= QUIET && html`<svg class="bars late" viewBox="0 0 ${totals.length * 10} ${LATE}" preserveAspectRatio="none" aria-hidden="true">
      ${buckets.late.map((value, index) => (value ? html`<rect key=${index} class="fill-busy" x=${index * 10 + 1} y="0" width="8"
        height=${Math.max((value / latest) * LATE, 1)}><title>${show(first + index * width, 'short')}: started up to ${span(value * 1000)} late</title></rect>` : null))}
    </svg>`}
    <${Ticks} since=${first} until=${first + totals.length * width} />
  </div>`;
}

function Column({ buckets, index, total, most, time, title }) {
  let top = HEIGHT;
  const parts = RESULTS.map(({ name, tone }) => {
    const count = buckets[name][index];
    const height = count && Math.max((count / most) * (HEIGHT - RESULTS.length * LEAST), LEAST);
    top -= height;
    return height ? html`<rect class="fill-${tone}" x=${index * 10 + 1} y=${top} width="8" height=${height} />` : null;
  });
  const area = html`<rect class="area" x=${index * 10} y="0" width="10" height=${HEIGHT}><title>${title}: ${told(buckets, index)}</title></rect>`;
  return total ? html`<a href=${href(['runs'], { time })} tabindex="-1">${parts}${area}</a>` : area;
}

function told(buckets, index) {
  return RESULTS.filter(({ name }) => buckets[name][index]).map(({ name, word }) => `${buckets[name][index].toLocaleString('en')} ${word}`).join(', ') || 'no runs';
}
