// The people who are signed in, with a button that ends their session.
import { html, useState } from '../../lib.js';
import { ask, get } from '../../core/api.js';
import { useEvents } from '../../core/live.js';
import { useLoad, useThrottled } from '../../core/load.js';
import { relative, show } from '../../core/time.js';
import { attempt, confirm } from '../../parts/dialog.js';
import { Card, Empty, Failure } from '../../parts/page.js';
import { RoleNames } from '../../parts/roles.js';
import { Aftermath } from './links.js';

export function Sessions() {
  const { data, error, reload } = useLoad((signal) => get('sessions', {}, { signal }), []);
  const soon = useThrottled(reload, 1000);
  useEvents(['activity'], [], (name) => (name === 'ready' || name === 'activity') && soon());
  const end = async ({ id, name }) => {
    if (!(await confirm('End the session', `Sign out ${name}? They can sign in again if the identity provider lets them.`, { action: 'Sign out', danger: true }))) return;
    if (await attempt(() => ask('DELETE', `sessions/${encodeURIComponent(id)}`), `${name} was signed out.`)) reload();
  };
  const [gone, setGone] = useState(null);
  const offboard = async ({ name }) => {
    const text = `End all sessions and signed links of ${name}, and revoke a token of that name? Also remove them at the identity provider, or they can sign in again.`;
    if (!(await confirm(`Offboard ${name}`, text, { action: 'Offboard', danger: true }))) return;
    await attempt(async () => setGone(await (await ask('DELETE', `people/${encodeURIComponent(name)}`)).json()), `${name} was offboarded.`);
    reload();
  };
  return html`${gone && html`<${Aftermath} gone=${gone} />`}${error && html`<${Failure} error=${error} />`}
    ${data && html`<${Card} flush title="">${data.length === 0
      ? html`<${Empty}>Nobody is signed in through an identity provider. People who use a token are not listed here.<//>`
      : html`<div class="scroll"><table class="table as-cards">
        <thead><tr>${['Person', 'Roles', 'Signed in', 'Last seen'].map((title) => html`<th key=${title} scope="col">${title}</th>`)}<th scope="col"><span class="unseen">Sign out</span></th></tr></thead>
        <tbody>${data.map((session) => html`<tr key=${session.id}>
          <td class="first name path">${session.name}</td>
          <td class="wide"><${RoleNames} names=${session.roles} /></td>
          <td title=${show(session.created_at)}>${relative(session.created_at)}<span class="muted">, until ${show(session.expires_at, 'short')}</span></td>
          <td title=${session.used_at ? show(session.used_at) : ''}>${session.used_at && `seen ${relative(session.used_at)} from ${session.from}`}</td>
          <td class="acts"><div class="row"><button type="button" class="button" aria-label="Sign out ${session.name}" onClick=${() => end(session)}>Sign out</button>
            <button type="button" class="button plain" aria-label="Offboard ${session.name}" onClick=${() => offboard(session)}>Offboard…</button></div></td>
        </tr>`)}</tbody></table></div>`}<//>`}`;
}
