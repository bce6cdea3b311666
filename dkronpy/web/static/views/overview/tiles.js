// Figures of the cluster and of the period. Each opens the list that it counts.
import { html } from '../../lib.js';
import { connection } from '../../core/live.js';
import { href } from '../../core/router.js';
import { RESULTS } from '../../charts/bars.js';
import { IN_PROGRESS } from '../../parts/state.js';

const statesOf = (result) => RESULTS.find(({ name }) => name === result).states;

export function Tiles({ state, found, time }) {
  const { running, dispatched, queued } = state.in_flight;
  const { disabled, shadow } = state.jobs;
  const runs = (result) => href(['runs'], { status: statesOf(result), time });
  return html`<div class="tiles">
    <${Tile} figure=${found.broken_count} label="still broken" tone="tone-bad" to=${state.jobs.in_outage === found.broken_count && href(['jobs'], { status: 'outage' })} />
    <${Tile} figure=${found.total.failed} label="failed" to=${runs('failed')} />
    <${Tile} figure=${found.total.missed} label="missed" to=${runs('missed')} />
    <${Tile} figure=${found.total.success} label="succeeded" to=${runs('success')} />
    ${connection.value !== 'lost' && html`<${Tile} figure=${running + dispatched + queued} label="in progress" to=${href(['runs'], { status: IN_PROGRESS })} />`}
    <${Tile} figure=${state.jobs.total} label=${['jobs', disabled && `${disabled} disabled`, shadow && `${shadow} in shadow`].filter(Boolean).join(', ')} to=${href(['jobs'])} />
  </div>`;
}

function Tile({ figure, label, tone = '', to }) {
  const inner = html`<span class="figure ${figure ? tone : ''}">${figure.toLocaleString('en')}</span><span class="label">${label}</span>`;
  return to ? html`<a class="card tile" href=${to}>${inner}</a>` : html`<div class="card tile">${inner}</div>`;
}
