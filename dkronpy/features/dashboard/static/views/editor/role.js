// The form for a role. Built-in roles are only shown.
import { html, useRef } from '../../lib.js';
import { ask, get } from '../../core/api.js';
import { useLoad } from '../../core/load.js';
import { go, href } from '../../core/router.js';
import { confirmDeletion } from '../../parts/deleting.js';
import { attempt } from '../../parts/dialog.js';
import { Card, Failure, Heading } from '../../parts/page.js';
import { inWords } from '../../parts/roles.js';
import { readVersion, useMergedSaving } from './conflict/saving.js';
import { Faults } from './faults.js';
import { Field } from './field.js';
import { without } from './fields.js';
import { put, useDraft } from './form.js';

const LEVELS = {
  viewer: ['Viewer', 'Sees jobs, their runs and why they ran.'],
  runner: ['Runner', 'Also sees output, runs jobs and ends runs.'],
  editor: ['Editor', 'Also creates, changes and deletes jobs. With a role for all jobs, also calendars, groups and channels.'],
  admin: ['Administrator', 'Also manages the cluster, roles and tokens, if the role is for all jobs, shows their output and has no limits.'],
};
const BLANK = { name: '', description: '', level: 'viewer', jobs: [], owners: [], metadata: {}, output: null, executors: [], users: [], tags: {}, channels: [], concurrency_groups: [], groups: [] };
const ROLE = { noun: 'role', definitionOf: (role) => without(role, ['built_in', 'updated_at', 'updated_by']) };
const PATTERNS = 'One per line. * stands for any text.';
const OWN_OR_SHARED = 'Empty: those of its team, and those of no team.';

const pathOf = (name) => `roles/${encodeURIComponent(name)}`;
const writes = (level) => level === 'editor' || level === 'admin';

async function findTokens(role) {
  const names = (await get('tokens')).filter(({ roles }) => roles.includes(role)).map(({ name }) => name);
  return { noun: 'token', names, fix: 'A role can only go after its tokens are revoked.' };
}

/** `name`: the role to edit; without one, a new role. */
export function RoleEditor({ name }) {
  const { data, error } = useLoad((signal) => (name ? readVersion(ROLE, name, signal) : Promise.resolve({ definition: BLANK })), [name]);
  return html`<${Heading} title=${name ? `Role ${name}` : 'New role'} crumbs=${html`<a href=${href(['access'])}>Access</a> / <a href=${href(['access', 'roles'])}>Roles</a>`} />
    ${error && html`<${Failure} error=${error} />`}
    ${data && (data.record?.built_in ? html`<${Card} title=""><p>${inWords(data.record)}. This role is built in and can’t be changed.</p><//>` : html`<${Form} key=${name} name=${name} opened=${data} />`)}`;
}

function Form({ name, opened }) {
  const form = useDraft(opened.definition, Boolean(name));
  const { draft } = form;
  const { stored, save, dialog } = useMergedSaving(form, ROLE, name ? opened : null, (body, version) => put('roles', version, body).then(() => ['access', 'roles']));
  const submit = (event) => {
    event.preventDefault();
    return save();
  };
  // A level takes along only what the form shows for it. The limits come back with a level that writes.
  const kept = useRef({});
  const turn = (level) => {
    const { users, executors } = draft;
    if (writes(draft.level)) kept.current = { users, executors };
    const limits = !writes(level) ? { users: [], executors: [] } : kept.current;
    form.changeAll({ ...draft, ...limits, level });
  };
  const remove = async () => {
    if (!(await confirmDeletion('role', name, 'Who has it loses what it allows.', () => findTokens(name)))) return;
    if (!(await attempt(() => ask('DELETE', pathOf(name), { headers: { 'If-Match': stored.tag } }), `${name} was deleted.`))) return;
    form.release();
    go(['access', 'roles']);
  };
  return html`<form class="editor" onSubmit=${submit} novalidate>
    <div class="stack">
      ${form.errors.length > 0 && html`<${Faults} errors=${form.errors} attempt=${form.attempt} onElsewhere=${() => undefined} />`}
      <${Card} title="General"><div class="fields">
        <${Field} form=${form} field=${{ path: 'name', label: 'Name', kind: 'text', onlyNew: true, required: true, help: name ? '' : 'Lower-case letters, digits, - and _.' }} />
        <${Field} form=${form} field=${{ path: 'description', label: 'Description', kind: 'text', empty: '' }} />
      </div><//>
      <${Card} title="What it allows">
        <fieldset class="modes"><legend class="unseen">What it allows</legend>
          ${Object.entries(LEVELS).map(([level, [title]]) => html`<label key=${level} class="mode"><input type="radio" name="level" value=${level} data-path=${draft.level === level ? 'level' : undefined}
            checked=${draft.level === level} onChange=${() => turn(level)} /><span>${title}</span></label>`)}</fieldset>
        <p class="muted">${LEVELS[draft.level]?.[1]}</p>
        <div class="fields"><${Field} form=${form} field=${draft.level === 'viewer'
          ? { path: 'output', label: 'Also shows the output of runs', flag: { on: true, off: null } }
          : { path: 'output', label: 'Hides the output of runs', flag: { on: false, off: null } }} /></div>
      <//>
      <${Card} title="For which jobs" aside="all, unless you fill in something">
        <div class="fields">
          <${Field} form=${form} field=${{ path: 'jobs', label: 'Names', kind: 'words', rows: 2, wide: true, help: `Such as team-a-*. ${PATTERNS} Secrets, channels and concurrency groups with these names belong to the role’s team.` }} />
          <${Field} form=${form} field=${{ path: 'owners', label: 'Owners', kind: 'items', rows: 2, wide: true, help: `The job must have one of them. ${PATTERNS}` }} />
          <${Field} form=${form} field=${{ path: 'metadata', label: 'Metadata', kind: 'pairs', rows: 2, help: 'key=value, one per line. The job must have all of them.' }} />
        </div>
      <//>
      ${(writes(draft.level) || (draft.level === opened.definition.level && opened.definition.users.length + opened.definition.executors.length > 0)) && html`<${Card} title="Limits on jobs that it writes" aside="a role for some jobs must name its users">
        <div class="fields">
          <${Field} form=${form} field=${{ path: 'users', label: 'Users', kind: 'items', rows: 2, help: `As whom the jobs may run. * alone allows everybody, including root. ${PATTERNS}` }} />
          <${Field} form=${form} field=${{ path: 'executors', label: 'Executors', kind: 'words', rows: 2, help: 'What the jobs may use, such as shell, http, docker or external. One per line.' }} />
        </div>
      <//>`}
      <${Card} title="What its jobs may use" aside="a role for some jobs shows nothing else">
        <div class="fields">
          <${Field} form=${form} field=${{ path: 'tags', label: 'Node tags', kind: 'pairs', rows: 2, help: 'key=value, one per line. The jobs must have these tags, so they only run on such nodes.' }} />
          <${Field} form=${form} field=${{ path: 'channels', label: 'Channels', kind: 'words', rows: 2, help: `${OWN_OR_SHARED} ${PATTERNS}` }} />
          <${Field} form=${form} field=${{ path: 'concurrency_groups', label: 'Concurrency groups', kind: 'items', rows: 2, help: `${OWN_OR_SHARED} ${PATTERNS}` }} />
        </div>
      <//>
      <${Card} title="Who has it">
        <div class="fields"><${Field} form=${form} field=${{ path: 'groups', label: 'Groups of the identity provider', kind: 'items', rows: 2, wide: true, help: `Their members have this role once they sign in. ${PATTERNS} Tokens get their roles when they are created.` }} /></div>
      <//>
    </div>
    <div class="beside stack"><div class="row deciding">
      <button type="submit" class="button primary">Save</button>
      <a class="button" href=${href(['access', 'roles'])}>Cancel</a>
      ${name && html`<span class="grow"></span><button type="button" class="button danger" onClick=${remove}>Delete</button>`}
    </div><div><${Card} title="In words"><p class="in-words" role="status">${inWords(draft)}</p><//></div></div>
  </form>${dialog}`;
}
