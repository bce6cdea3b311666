// The concurrency groups: their limits, what runs in them and what waits.
import { html, useState } from '../lib.js';
import { may } from '../core/access.js';
import { ask, get } from '../core/api.js';
import { useEvents } from '../core/live.js';
import { useLoad, useThrottled } from '../core/load.js';
import { href } from '../core/router.js';
import { counted } from '../core/words.js';
import { confirmDeletion, jobsWith } from '../parts/deleting.js';
import { attempt, Dialog } from '../parts/dialog.js';
import { Icon } from '../parts/icons.js';
import { Card, Empty, Failure } from '../parts/page.js';
import { TabbedHeading } from '../parts/tabbed.js';
import { Field } from './editor/field.js';
import { put, useDraft, useSaving } from './editor/form.js';

const SHOWN = 8;
const HEARD = ['execution', 'job', 'group'];

const pathOf = (name) => `groups/${encodeURIComponent(name)}`;

export function Groups() {
  const { data, error, reload } = useLoad((signal) => get('groups', {}, { signal }), []);
  const [editing, setEditing] = useState(null);
  const soon = useThrottled(reload, 1000);
  useEvents(HEARD, [], (name) => (name === 'ready' || HEARD.includes(name)) && soon());
  // The list has no entity tags, and may be out of date.
  const edit = (name) => attempt(async () => {
    const response = await ask('GET', pathOf(name));
    setEditing({ ...(await response.json()), tag: response.headers.get('ETag') });
  });
  const close = () => {
    setEditing(null);
    reload();
  };
  return html`<${TabbedHeading} name="groups" about="Concurrency groups limit how many runs of their jobs are in progress at once.">
      ${may('edit-all') && html`<button type="button" class="button primary" onClick=${() => setEditing({ name: '', max: 1, per_node: false, description: '' })}><${Icon} name="plus" />New group</button>`}
    <//>
    ${error && html`<${Failure} error=${error} />`}
    ${data && html`<${Card} flush title="">${data.length === 0 ? html`<${Empty}>No concurrency groups yet.<//>` : html`<div class="scroll"><table class="table as-cards">
      <thead><tr><th scope="col">Group</th><th scope="col">In use</th><th scope="col">Running</th><th scope="col">Waiting</th>
        ${may('edit-all') && html`<th scope="col"><span class="unseen">Edit</span></th>`}</tr></thead>
      <tbody>${data.map((group) => html`<tr key=${group.name}>
        <td class="first"><a class="name opens" title="Jobs of this group" href=${href(['jobs'], { group: group.name })}>${group.name}</a>${group.description && html`<div class="muted small">${group.description}</div>`}</td>
        <td class="nowrap wide" data-label="In use">${group.per_node ? `${counted(group.running_count, 'run')}, at most ${group.max} on each node` : `${group.running_count} of ${group.max}`}</td>
        <td data-label="Running"><${Users} uses=${group.running} count=${group.running_count} /></td>
        <td data-label="Waiting"><${Users} uses=${group.waiting} count=${group.waiting_count} /></td>
        ${may('edit-all') && html`<td class="acts"><div class="row"><button type="button" class="button" aria-label="Edit ${group.name}" onClick=${() => edit(group.name)}><${Icon} name="pencil" />Edit</button></div></td>`}
      </tr>`)}</tbody></table></div>`}<//>`}
    ${editing && html`<${GroupDialog} group=${editing} onClose=${close} />`}`;
}

/** `count` includes the runs of jobs that the user may not see, which are not in `uses`. */
function Users({ uses, count }) {
  if (!count) return html`<span class="muted">–</span>`;
  const names = [...new Set(uses.map((use) => use.job))];
  const hidden = count - uses.length;
  return html`<span class="row">${names.slice(0, SHOWN).map((name) => html`<a key=${name} class="pill" href=${href(['jobs', name])}>${name}</a>`)}
    ${names.length > SHOWN && html`<span class="muted">and ${names.length - SHOWN} more</span>`}
    ${hidden > 0 && html`<span class="muted">${hidden} of other teams</span>`}</span>`;
}

function GroupDialog({ group, onClose }) {
  const { name, max, per_node: perNode, description, source } = group;
  const form = useDraft({ name, max, per_node: perNode, description }, Boolean(name));
  const { save } = useSaving(form);
  const query = source ? { take: 'true' } : {};
  const submit = (event) => {
    event.preventDefault();
    if (!form.draft.name.trim()) return form.refuse([{ field: 'name', message: 'is missing' }]);
    if (form.draft.max === undefined) return form.refuse([{ field: 'max', message: 'needs a whole number' }]);
    return save(() => put('groups', group.defined ? group : null, form.draft, query).then(onClose));
  };
  const forget = async () => {
    if (!(await confirmDeletion('group', name, 'No job uses it.', () => jobsWith({ group: name })))) return;
    if (await attempt(() => ask('DELETE', pathOf(name), { query, headers: { 'If-Match': group.tag } }), `Deleted ${name}.`)) onClose();
  };
  return html`<${Dialog} title=${name ? `Group ${name}` : 'New group'} onClose=${onClose}>
    <form class="stack" onSubmit=${submit} novalidate>
      ${form.faults('').map((text) => html`<div key=${text} class="error-box" role="alert">${text}</div>`)}
      <div class="fields">
        <${Field} form=${form} field=${{ path: 'name', id: 'group-name', label: 'Name', kind: 'text', wide: true, required: true, onlyNew: true, empty: '' }} />
        <${Field} form=${form} field=${{ path: 'max', id: 'group-places', label: 'Limit', kind: 'number', wide: true, required: true, help: 'How many runs of the group’s jobs may be in progress at once.' }} />
        <${Field} form=${form} field=${{ path: 'per_node', id: 'group-per-node', label: 'Count on each node', kind: 'flag', help: 'Otherwise the limit is for the whole cluster, and a run on many nodes counts once.' }} />
        <${Field} form=${form} field=${{ path: 'description', id: 'group-description', label: 'Description', kind: 'text', wide: true, empty: '' }} />
      </div>
      ${source && html`<p class="tone-warn">This group comes from ${source} on the servers. Saving detaches it: the directory no longer changes it.</p>`}
      <div class="actions">
        ${group.defined && html`<button type="button" class="button danger" onClick=${forget}>Delete</button>`}
        <button type="button" class="button" onClick=${onClose}>Cancel</button>
        <button type="submit" class="button primary">Save</button>
      </div>
    </form>
  <//>`;
}
