// The secrets of jobs. Their values are written here and never shown.
import { html, useState } from '../lib.js';
import { ask, get } from '../core/api.js';
import { useEvents } from '../core/live.js';
import { useLoad, useThrottled } from '../core/load.js';
import { byPerson } from '../core/person.js';
import { href } from '../core/router.js';
import { relative, show } from '../core/time.js';
import { confirmDeletion, namedJobs } from '../parts/deleting.js';
import { attempt, Dialog } from '../parts/dialog.js';
import { Icon } from '../parts/icons.js';
import { Card, Empty, Failure } from '../parts/page.js';
import { TabbedHeading } from '../parts/tabbed.js';
import { Field } from './editor/field.js';
import { put, useDraft, useSaving } from './editor/form.js';

const SHOWN = 8;
const BLANK = { name: '', description: '' };

export function Secrets() {
  const { data, error, reload } = useLoad((signal) => get('secrets', {}, { signal }), []);
  const [editing, setEditing] = useState(null);
  const soon = useThrottled(reload, 1000);
  useEvents(['activity', 'job'], [], (name, { change }) => (name === 'ready' || name === 'activity' || (name === 'job' && change !== 'changed')) && soon());
  const remove = async ({ name }) => {
    const findJobs = async () => namedJobs((await get('secrets')).find((secret) => secret.name === name)?.jobs ?? []);
    if (!(await confirmDeletion('secret', name, 'Its value can’t be brought back.', findJobs))) return;
    if (await attempt(() => ask('DELETE', `secrets/${encodeURIComponent(name)}`), `${name} was deleted.`)) reload();
  };
  const done = () => {
    setEditing(null);
    reload();
  };
  return html`<${TabbedHeading} name="secrets" about="Secrets are passwords and keys that jobs get in their environment. Nobody can read them here.">
      <button type="button" class="button primary" onClick=${() => setEditing(BLANK)}><${Icon} name="plus" />New secret</button>
    <//>
    ${error && html`<${Failure} error=${error} />`}
    ${data && html`<${Card} flush title="">${data.length === 0
      ? html`<${Empty}>No secrets yet.<//>`
      : html`<div class="scroll"><table class="table as-cards">
        <thead><tr>${['Secret', 'Used by', 'Set'].map((title) => html`<th key=${title} scope="col">${title}</th>`)}<th scope="col"><span class="unseen">Actions</span></th></tr></thead>
        <tbody>${data.map((secret) => html`<${Row} key=${secret.name} secret=${secret} onChange=${() => setEditing({ name: secret.name, description: secret.description })} onDelete=${() => remove(secret)} />`)}</tbody>
      </table></div>`}<//>`}
    ${editing && html`<${SecretDialog} secret=${editing} onDone=${done} onClose=${() => setEditing(null)} />`}`;
}

function Row({ secret: { name, description, jobs, updated_at: at, updated_by: by }, onChange, onDelete }) {
  return html`<tr>
    <td class="first"><span class="name">${name}</span>${description && html`<div class="muted small path">${description}</div>`}</td>
    <td class="wide"><span class="row">${jobs.length === 0 && html`<span class="muted">no job</span>`}
      ${jobs.slice(0, SHOWN).map((job) => html`<a key=${job} class="pill" href=${href(['jobs', job])}>${job}</a>`)}
      ${jobs.length > SHOWN && html`<span class="muted">and ${jobs.length - SHOWN} more</span>`}</span></td>
    <td class="muted" title=${show(at)}>${relative(at)}${byPerson(by)}</td>
    <td class="acts"><div class="row"><button type="button" class="button" aria-label="Change ${name}" onClick=${onChange}>Change…</button>
      <button type="button" class="button plain remove" aria-label="Delete ${name}" title="Delete" onClick=${onDelete}><${Icon} name="trash" /></button></div></td>
  </tr>`;
}

/** Creates or changes a secret. One without a name is new. */
function SecretDialog({ secret, onDone, onClose }) {
  const form = useDraft(secret, Boolean(secret.name));
  const { save } = useSaving(form);
  const submit = (event) => {
    event.preventDefault();
    return save(() => put('secrets', secret.name ? secret : null, form.draft).then(onDone));
  };
  const told = /^[^\n]+\n+$/.test(form.draft.value ?? '') ? 'It ends with a line break, which is part of the value.' : secret.name ? 'Leave this empty to keep the stored one.' : 'It is never shown again.';
  return html`<${Dialog} title=${secret.name ? `Change ${secret.name}` : 'New secret'} onClose=${onClose}>
    <form class="stack" onSubmit=${submit} novalidate>
      ${form.faults('').map((text) => html`<div key=${text} class="error-box" role="alert">${text}</div>`)}
      <div class="fields">
        ${!secret.name && html`<${Field} form=${form} field=${{ path: 'name', label: 'Name', kind: 'text', wide: true, required: true, help: 'Such as team-a-db. Those whose roles let them edit jobs with this name may use and change it.' }} />`}
        <${Field} form=${form} field=${{ path: 'value', label: secret.name ? 'New value' : 'Value', kind: 'lines', rows: 3, required: !secret.name, help: told }} />
        <${Field} form=${form} field=${{ path: 'description', label: 'Description', kind: 'text', wide: true, empty: '' }} />
      </div>
      <div class="actions"><button type="button" class="button" onClick=${onClose}>Cancel</button>
        <button type="submit" class="button primary">${secret.name ? 'Save' : 'Create'}</button></div>
    </form>
  <//>`;
}
