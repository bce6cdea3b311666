// Tokens for programs: who has which roles, and until when. The text of a token is shown once, when it is made.
import { html, useEffect, useRef, useState } from '../../lib.js';
import { ask, get, post } from '../../core/api.js';
import { useEvents } from '../../core/live.js';
import { useLoad, useThrottled } from '../../core/load.js';
import { byPerson } from '../../core/person.js';
import { href } from '../../core/router.js';
import { who } from '../../core/session.js';
import { relative, show } from '../../core/time.js';
import { Copy } from '../../parts/copy.js';
import { attempt, confirm, Dialog } from '../../parts/dialog.js';
import { Icon } from '../../parts/icons.js';
import { Card, Empty, Failure } from '../../parts/page.js';
import { inWords, RoleNames } from '../../parts/roles.js';
import { Field } from '../editor/field.js';
import { useDraft, useSaving } from '../editor/form.js';
import { Aftermath } from './links.js';

const VALID = { '30d': '30 days', '90d': '90 days', '365d': 'a year', '': 'until it is revoked' };
const BLANK = { name: '', roles: [], expires_in: '90d' };

export function Tokens() {
  const { data, error, reload } = useLoad((signal) => get('tokens', {}, { signal }), []);
  const [asking, setAsking] = useState(false);
  const [made, setMade] = useState(null);
  const [gone, setGone] = useState(null);
  const soon = useThrottled(reload, 1000);
  useEvents(['activity'], [], (name) => (name === 'ready' || name === 'activity') && soon());
  const revoke = async ({ name, joins }) => {
    const text = `Revoke ${name}? ${joins ? 'No more machines can join with it. Those that have joined keep running jobs.' : 'Programs that use it are refused from now on, and its signed links end.'}`;
    const details = joins?.machines.length > 0 && html`<p>To shut one out, revoke it on its own page:</p><${Machines} names=${joins.machines} />`;
    if (!(await confirm('Revoke the token', text, { action: 'Revoke', danger: true, details }))) return;
    if (made?.name === name) setMade(null);
    if (await attempt(() => ask('DELETE', `tokens/${encodeURIComponent(name)}`).then((answer) => answer.json()).then(setGone), `${name} was revoked.`)) reload();
  };
  const done = (token) => {
    setAsking(false);
    setMade(token);
    reload();
  };
  return html`<div class="filters"><p class="muted grow">With a token, a program or a person can use the API, the command line and this dashboard.</p>
      ${who.value?.tokens && html`<button type="button" class="button primary" onClick=${() => setAsking(true)}><${Icon} name="plus" />New token</button>`}</div>
    <div class="stack">
      ${made && html`<${Made} key=${made.token} made=${made} onDone=${() => setMade(null)} />`}
      ${gone && html`<${Aftermath} gone=${gone} />`}
      ${error && html`<${Failure} error=${error} />`}
      ${data && html`<${Card} flush title="">${data.length ? html`<${Table} tokens=${data} onRevoke=${revoke} />`
        : html`<${Empty}>No tokens yet, besides those in the servers’ token file.<//>`}<//>`}
    </div>
    ${asking && html`<${NewToken} onDone=${done} onClose=${() => setAsking(false)} />`}`;
}

function Table({ tokens, onRevoke }) {
  return html`<div class="scroll"><table class="table as-cards">
    <thead><tr>${['Token', 'Roles, or purpose', 'Last used', 'Expires'].map((title) => html`<th key=${title} scope="col">${title}</th>`)}<th scope="col"><span class="unseen">Revoke</span></th></tr></thead>
    <tbody>${tokens.map((token) => html`<tr key=${token.name}>
      <td class="first"><span class="name">${token.name}</span><div class="muted small" title=${show(token.created_at)}>made ${relative(token.created_at)}${byPerson(token.created_by)}</div></td>
      <td class="wide">${token.joins ? html`<${Joining} ...${token.joins} />` : html`<${RoleNames} names=${token.roles} />`}</td>
      <td class=${token.used_at ? '' : 'muted'} title=${token.used_at ? show(token.used_at) : ''}>${token.used_at ? `used ${relative(token.used_at)} from ${token.used_from}` : 'never used'}</td>
      <td class=${token.expired ? 'tone-warn' : token.expires_at ? '' : 'muted'} title=${token.expires_at ? show(token.expires_at) : ''}>${token.expires_at
        ? `${token.expired ? 'expired' : 'expires'} ${relative(token.expires_at)}` : 'never expires'}</td>
      <td class="acts"><div class="row"><button type="button" class="button" aria-label="Revoke ${token.name}" onClick=${() => onRevoke(token)}>Revoke</button></div></td>
    </tr>`)}</tbody></table></div>`;
}

const JOINERS = { server: 'servers', agent: 'agents', outbound: 'machines that dial out' };
const MOST_MACHINES = 10;

/** What a join token is for. @param {{kind: keyof typeof JOINERS, node: string, tags: Record<string, string>, machines: string[]}} props */
function Joining({ kind, node, tags, machines }) {
  const given = Object.entries(tags).map((tag) => tag.join('=')).join(', ');
  return html`<div>Join token for ${node ? `the machine ${node}` : JOINERS[kind]}${given && `, with ${given}`}</div>
    ${machines.length > 0 && html`<${Machines} names=${machines} />`}`;
}

/** @param {{names: string[]}} props */
function Machines({ names }) {
  return html`<span class="row">${names.slice(0, MOST_MACHINES).map((name) => html`<a key=${name} class="pill" href=${href(['nodes', name])}>${name}</a>`)}
    ${names.length > MOST_MACHINES && html`<span class="muted small">and ${names.length - MOST_MACHINES} more</span>`}</span>`;
}

/** The only time that a token's text is shown. */
function Made({ made: { name, token }, onDone }) {
  const box = useRef(null);
  useEffect(() => box.current.focus(), []);
  return html`<section class="card stack-small" aria-label="New token" tabindex="-1" ref=${box}>
    <h2>Copy the token of ${name} now</h2>
    <p class="tone-warn">It won’t be shown again: the servers only keep a hash of it.</p>
    <div class="row"><code class="path whole">${token}</code><${Copy} text=${token} /><button type="button" class="button" onClick=${onDone}>Done</button></div>
  </section>`;
}

function NewToken({ onDone, onClose }) {
  const form = useDraft(BLANK, false);
  const { save } = useSaving(form);
  const roles = useLoad((signal) => get('roles', {}, { signal }), []);
  const submit = (event) => {
    event.preventDefault();
    const { expires_in: valid, ...draft } = form.draft;
    return save(() => post('tokens', valid ? { ...draft, expires_in: valid } : draft).then(onDone));
  };
  const { draft, change, faults } = form;
  const turn = (name) => (event) => change('roles', event.target.checked ? [...draft.roles, name] : draft.roles.filter((one) => one !== name));
  const fault = faults('roles', true).join('; ');
  return html`<${Dialog} title="New token" onClose=${onClose}>
    <form class="stack" onSubmit=${submit} novalidate>
      ${faults('').map((text) => html`<div key=${text} class="error-box" role="alert">${text}</div>`)}
      <div class="fields">
        <${Field} form=${form} field=${{ path: 'name', label: 'Name', kind: 'text', wide: true, required: true, help: 'Who or what uses it, such as deploy. It appears beside everything that is done with the token.' }} />
        <fieldset class="field wide" aria-describedby=${fault ? 'token-roles-fault' : undefined}><legend>Roles</legend>
          ${roles.error && html`<${Failure} error=${roles.error} />`}
          ${roles.data?.map((role) => html`<label key=${role.name} class="check"><input type="checkbox" checked=${draft.roles.includes(role.name)} onChange=${turn(role.name)} />
            <span>${role.name} <span class="muted small">${inWords(role)}</span></span></label>`)}
          ${fault && html`<p id="token-roles-fault" class="small error" role="alert">${fault}</p>`}</fieldset>
        <${Field} form=${form} field=${{ path: 'expires_in', label: 'Valid for', kind: 'choice', choices: VALID }} />
      </div>
      <div class="actions"><button type="button" class="button" onClick=${onClose}>Cancel</button>
        <button type="submit" class="button primary">Create</button></div>
    </form>
  <//>`;
}
