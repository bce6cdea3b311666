// The difference between two definitions: {field: {old, new}}.
import { html } from '../lib.js';
import { lazy } from './lazy.js';

const TextDifference = lazy(() => import('./text-difference.js'), 'TextDifference');

const text = (value) => (value === undefined ? '' : typeof value === 'string' ? value || '""' : JSON.stringify(value, null, 1));
const isTable = (value) => value !== null && typeof value === 'object';
const keysOf = (old, fresh) => [...new Set([...Object.keys(old), ...Object.keys(fresh)])];

/** [path, old, new] of each difference, as deep as both sides have the same shape. Lists must have the same length. The order of keys doesn't count. */
function deepest(path, old, fresh) {
  if ((old ?? null) === (fresh ?? null)) return [];
  const alike = isTable(old) && isTable(fresh) && Array.isArray(old) === Array.isArray(fresh) && !(Array.isArray(old) && old.length !== fresh.length);
  return alike ? keysOf(old, fresh).flatMap((key) => deepest(`${path}.${key}`, old[key], fresh[key])) : [[path, old, fresh]];
}

/** The fields in which two objects differ. */
export function differences(before, after) {
  const fields = keysOf(before, after).filter((field) => deepest(field, before[field], after[field]).length > 0);
  return Object.fromEntries(fields.map((field) => [field, { old: before[field], new: after[field] }]));
}

const rowsOf = (changes) => Object.entries(changes).flatMap(([field, { old, new: fresh }]) => deepest(field, old, fresh));

const WORDS = {
  displayname: 'title', timezone: 'time zone', tags: 'node tags', depends_on: 'parents', parent_job: 'parent', catchup: 'catch-up', notify: 'notifications',
  disabled: 'whether it is enabled', expected: 'expected duration', env: 'environment', cwd: 'working directory', su: 'user', mem_limit: 'memory limit', url: 'URL',
  cpu_limit: 'processor limit', max_processes: 'process limit', nice: 'nice value',
};
const AND = new Intl.ListFormat('en-GB');

/** What has changed, in words: "command and time zone". '' if nothing has. */
export function changedFields(changes) {
  const fields = rowsOf(changes).map(([path]) => path.replace(/^executor_config\./, '').split('.')[0]);
  return AND.format(new Set(fields.map((field) => WORDS[field] ?? field.replaceAll('_', ' '))));
}

/** Whether a difference is hard to see without marks. */
const isLong = (...values) => values.every((value) => typeof value === 'string') && values.some((value) => value.includes('\n') || value.length > 80);

/** `titles` name the two sides. */
export function Difference({ changes, titles = ['Before', 'After'] }) {
  return html`<div class="scroll"><table class="table difference">
    <thead><tr>${['Field', ...titles].map((title) => html`<th scope="col">${title}</th>`)}</tr></thead>
    <tbody>${rowsOf(changes).map(([path, old, fresh]) => html`<tr key=${path}>
      <th scope="row"><code>${path}</code></th>
      ${isLong(old, fresh) ? html`<td colspan="2"><${TextDifference} before=${old} after=${fresh} /></td>`
        : html`<td><pre class="before">${text(old)}</pre></td><td><pre class="after">${text(fresh)}</pre></td>`}</tr>`)}</tbody>
  </table></div>`;
}
