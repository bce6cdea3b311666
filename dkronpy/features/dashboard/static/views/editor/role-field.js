// The choice of a role, or of none.
import { html } from '../../lib.js';
import { may } from '../../core/access.js';
import { get } from '../../core/api.js';
import { useLoad } from '../../core/load.js';
import { Field } from './field.js';

/** Only administrators see all roles, so others may also type a name. @param {{form: object, field: {none: string}}} props */
export function RoleField({ form, field }) {
  const { data } = useLoad((/** @type {AbortSignal} */ signal) => get('roles', {}, { signal }), []);
  /** @type {string[]} */
  const roles = (data ?? []).map((/** @type {{name: string}} */ role) => role.name);
  if (!may('admin')) return html`<${Field} form=${form} field=${{ ...field, placeholder: field.none }} /><datalist id="roles">${roles.map((name) => html`<option key=${name} value=${name} />`)}</datalist>`;
  return html`<${Field} form=${form} field=${{ ...field, kind: 'choice', choices: { '': field.none, ...Object.fromEntries(roles.map((name) => [name, name])) } }} />`;
}
