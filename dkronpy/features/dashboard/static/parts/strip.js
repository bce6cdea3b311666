// A job's last runs as a row of bars that open them: colour and shape show the result, height the duration.
import { html } from '../lib.js';
import { href } from '../core/router.js';
import { show, span } from '../core/time.js';
import { toneOf, wordOf } from './state.js';

const WIDTH = 120;
const HEIGHT = 22;
const SLOTS = 15;

/** `ticks` are newest first; drawn oldest first, ending at the right. Only the pointer reaches the bars: by keyboard, the job's page leads to its runs. */
export function Strip({ job, ticks }) {
  if (!ticks) return html`<span class="strip"></span>`;
  const shown = ticks.slice(0, SLOTS);
  const longest = Math.max(...shown.map((tick) => tick.seconds ?? 0), 0.001);
  const worked = shown.findIndex((tick) => tick.state === 'success'); // failures before it are over
  const counts = {};
  for (const { state } of shown) counts[state] = (counts[state] ?? 0) + 1;
  const told = Object.entries(counts).map(([state, count]) => `${count} ${wordOf(state).toLowerCase()}`).join(', ');
  return html`<span class="unseen">${told ? `Last runs: ${told}` : 'No runs yet'}</span>
    <svg class="strip" viewBox="0 0 ${WIDTH} ${HEIGHT}" aria-hidden="true">
      ${shown.map((tick, index) => html`<${Bar} key=${tick.id} job=${job} tick=${tick} x=${WIDTH - ((index + 1) * WIDTH) / SLOTS} longest=${longest} over=${worked >= 0 && index > worked} />`)}
    </svg>`;
}

function Bar({ job, tick, x, longest, over }) {
  const tone = toneOf(tick.state);
  const width = WIDTH / SLOTS;
  const ran = tick.state !== 'skipped' && tick.state !== 'missed';
  const height = !ran ? 3 : tone === 'bad' ? HEIGHT : 6 + 13 * Math.sqrt((tick.seconds ?? longest) / longest);
  return html`<a href=${href(['jobs', job.name, 'executions', tick.id])} tabindex="-1">
    <title>${wordOf(tick.state)}${tick.seconds === null ? '' : ` after ${span(tick.seconds * 1000)}`}, ${show(tick.at, 'full', job.timezone)}</title>
    <rect class="around" x=${x} y="0" width=${width} height=${HEIGHT} />
    <rect class="fill-${tone} ${over ? 'over' : ''}" x=${x + 1} y=${HEIGHT - height - (ran ? 0 : 1)} width=${width - 2} height=${height} rx="1.5" />
  </a>`;
}
