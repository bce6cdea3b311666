// The roles: what each allows, and who has it.
import { html } from '../../lib.js';
import { get } from '../../core/api.js';
import { useEvents } from '../../core/live.js';
import { useLoad, useThrottled } from '../../core/load.js';
import { href } from '../../core/router.js';
import { Icon } from '../../parts/icons.js';
import { Card, Failure } from '../../parts/page.js';
import { inWords } from '../../parts/roles.js';

export function Roles() {
  const { data, error, reload } = useLoad((signal) => Promise.all([get('roles', {}, { signal }), get('tokens', {}, { signal })]), []);
  const soon = useThrottled(reload, 1000);
  useEvents(['activity'], [], (name) => (name === 'ready' || name === 'activity') && soon());
  const [roles, tokens] = data ?? [];
  return html`<div class="filters"><p class="muted grow">A role says what its holders may do, and with which jobs. Who has several roles may do what any of them allows.</p>
      <a class="button primary" href=${href(['role'])}><${Icon} name="plus" />New role</a></div>
    ${error && html`<${Failure} error=${error} />`}
    ${data && html`<${Card} flush title=""><div class="scroll"><table class="table as-cards">
      <thead><tr>${['Role', 'Allows', 'Given to'].map((title) => html`<th key=${title} scope="col">${title}</th>`)}</tr></thead>
      <tbody>${roles.map((role) => html`<tr key=${role.name}>
        <td class="first"><a class="name opens" href=${href(['role', role.name])}>${role.name}</a>${role.description && html`<div class="muted small">${role.description}</div>`}</td>
        <td class="wide path">${inWords(role)}</td>
        <td class="wide path" data-label="Given to"><${Holders} groups=${role.groups} tokens=${tokens.filter((token) => token.roles.includes(role.name))} /></td>
      </tr>`)}</tbody></table></div><//>`}`;
}

function Holders({ groups, tokens }) {
  if (!groups.length && !tokens.length) return html`<span class="muted">–</span>`;
  return html`${groups.length > 0 && html`<div>${groups.length === 1 ? 'group' : 'groups'} ${groups.join(', ')}</div>`}
    ${tokens.length > 0 && html`<div>${tokens.length === 1 ? 'token' : 'tokens'} ${tokens.map(({ name }) => name).join(', ')}</div>`}`;
}
