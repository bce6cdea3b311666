// Asks before a record is deleted, or says what still needs it.
import { html } from '../lib.js';
import { ask } from '../core/api.js';
import { href } from '../core/router.js';
import { counted } from '../core/words.js';
import { attempt, confirm } from './dialog.js';

const MOST_NAMED = 20;

/**
 * @typedef {object} Users What keeps a record from being deleted.
 * @property {string} noun
 * @property {string[]} names
 * @property {number} [total] how many there are, if not all are named
 * @property {string} fix
 */

/** The jobs that pass a filter of the API. @param {Record<string, string>} filter @returns {Promise<Users>} */
export async function jobsWith(filter) {
  const response = await ask('GET', 'jobs', /** @type {any} */ ({ query: { ...filter, scripts: 'false', _end: MOST_NAMED } }));
  const names = (await response.json()).map((/** @type {{name: string}} */ job) => job.name);
  return { ...namedJobs(names), total: Number(response.headers.get('X-Total-Count')) };
}

/** @param {string[]} names @returns {Users} */
export const namedJobs = (names) => ({ noun: 'job', names, fix: 'Remove it there first.' });

/**
 * Resolves to true if nothing uses the record and the user confirms. `effect` says what deleting it does.
 * @param {string} noun @param {string} name @param {string} effect @param {() => Users | Promise<Users>} findUsers
 */
export async function confirmDeletion(noun, name, effect, findUsers) {
  /** @type {Users | undefined} */
  const users = await attempt(findUsers);
  if (!users) return false;
  const { names, total = names.length, fix } = users;
  if (!total) return confirm(`Delete the ${noun}`, `Delete ${name}? ${effect}`, { action: 'Delete', danger: true });
  const details = html`<${NameList} names=${names.slice(0, MOST_NAMED)} total=${total} linked=${users.noun === 'job'} />`;
  return confirm(`${name} can’t be deleted`, `It is used by ${counted(total, users.noun)}. ${fix}`, { action: '', refuse: 'Close', details });
}

/** What an action is about. With `linked`, the names are those of jobs and lead to them. @param {{names: string[], total?: number, linked?: boolean}} props */
export function NameList({ names, total = names.length, linked = false }) {
  return html`<p class="row name-list" tabindex="0">
    ${names.map((name) => (linked ? html`<a key=${name} class="pill" href=${href(['jobs', name])}>${name}</a>` : html`<span key=${name} class="pill">${name}</span>`))}
    ${total > names.length && html`<span class="muted">and ${(total - names.length).toLocaleString('en')} more</span>`}</p>`;
}
