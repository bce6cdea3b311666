// Picks two runs from a job's list to compare them. The address has `pick=first` until the first is picked, and then its id.
import { html } from '../lib.js';
import { href, route, setQuery } from '../core/router.js';
import { show } from '../core/time.js';
import { hasBegun } from './state.js';

const FIRST = 'first';

/** The address that compares an execution with another one. */
export const compareHref = (job, id, other) => href(['jobs', job, 'compare', id], { with: other });

/** The address at which to pick the run to compare with the execution `id`, or both runs. */
export const pickHref = (job, id = FIRST) => href(['jobs', job], { tab: 'runs', pick: id });

export function PickTwo() {
  const { pick } = route.value.query;
  return html`<button type="button" class="button" aria-pressed=${Boolean(pick)} onClick=${() => setQuery({ pick: pick ? '' : FIRST })}>Compare two…</button>`;
}

export function PickHint({ zone }) {
  const { pick } = route.value.query;
  const due = Number(/^\d{1,19}(?=-)/.exec(pick)?.[0]) / 1e6;
  return html`<div role="status">${pick && html`<p class="pick-hint">${due ? `Pick the run to compare with that of ${show(due, 'full', zone)}.` : 'Pick the first of two runs.'}</p>`}</div>`;
}

/** The button in a run's row. The earlier run comes first in the comparison. */
export function Pick({ run }) {
  const { pick } = route.value.query;
  if (!pick || !hasBegun(run)) return null;
  const picked = pick === run.id;
  if (pick === FIRST || picked) return html`<button type="button" class="button pick" aria-pressed=${picked} onClick=${() => setQuery({ pick: picked ? FIRST : run.id })}>${picked ? 'Picked' : 'Pick'}</button>`;
  const [earlier, later] = [pick, run.id].sort((a, b) => a.localeCompare(b, 'en', { numeric: true }));
  return html`<a class="button pick" href=${compareHref(run.job_name, later, earlier)}>Compare</a>`;
}
