// The form for a channel. The server never returns secrets: the form says which ones are set, and sends only new ones.
import { html, useEffect, useRef } from '../../lib.js';
import { ask, get } from '../../core/api.js';
import { useLoad } from '../../core/load.js';
import { go, href } from '../../core/router.js';
import { who } from '../../core/session.js';
import { KINDS } from '../../parts/channel-kinds.js';
import { confirmDeletion, jobsWith } from '../../parts/deleting.js';
import { attempt } from '../../parts/dialog.js';
import { channelPath, testChannel } from '../../parts/notifications.js';
import { Card, Failure, Heading } from '../../parts/page.js';
import { readVersion, useMergedSaving } from './conflict/saving.js';
import { Escalation } from './escalation.js';
import { Blackouts, daily } from './exclusions.js';
import { Faults, leadTo } from './faults.js';
import { Completions, Field } from './field.js';
import { without } from './fields.js';
import { put, useDraft } from './form.js';
import { Options } from './options.js';
import { Rows } from './rows.js';
import { Secret } from './secret.js';

const BLANK = { name: '', description: '', cluster: false, rules: [], quiet: [], limit: 20 };
const RULE = { jobs: [], tags: {}, metadata: {}, groups: [], owner: '' };
const RECEIVES = { '': 'only what is chosen below', urgent: 'urgent jobs and alarms', all: 'all jobs and alarms' };
const NONE = {};
const HINTS = { items: 'One per line.', pairs: 'NAME=value, one per line.' };

/** The fields that the server adds. It also adds `type`, which the draft keeps. */
const TOLD = ['target', 'secrets', 'fault', 'unused', 'updated_at', 'updated_by'];

const CHANNEL = {
  noun: 'channel',
  definitionOf: (channel) => without(channel, TOLD),
  units: [{
    name: 'where it sends to', kind: (channel) => channel.notifier || channel.type, secret: true,
    paths: ['type', ...Object.values(KINDS).flatMap(({ inputs }) => inputs.map(({ path }) => path.split('.')[0]))],
  }],
};

/** The fields of a kind before anything is entered. */
const emptyOf = (kind) => (KINDS[kind].inputs[0].path === kind ? {} : { [kind]: {} });

/** `name`: the channel to edit; without one, a new channel. A link may choose its `kind`. */
export function ChannelEditor({ name, kind }) {
  const chosen = !name && Object.hasOwn(KINDS, kind ?? '') ? kind : '';
  const { data, error } = useLoad((signal) => Promise.all([name && readVersion(CHANNEL, name, signal), get('channels', {}, { signal })]), [name]);
  const [opened, all] = data ?? [];
  return html`<${Heading} title=${name ? `Channel ${name}` : 'New channel'} crumbs=${html`<a href=${href(['notifications'])}>Notifications</a>`} />
    ${error && html`<${Failure} error=${error} />`}
    ${data && html`<${Form} key=${name} name=${name} opened=${opened || null} start=${opened?.record ?? blank(chosen || 'mail', all)} chosen=${chosen}
      others=${all.map((one) => one.name).filter((one) => one !== name)} />`}`;
}

/** A new channel. It is a default one if there is no other, and the very first one already has a name. */
function blank(kind, others) {
  return { ...BLANK, ...emptyOf(kind), name: others.length ? '' : 'ops', default: !others.some((one) => one.default), type: kind, secrets: [] };
}

/** The other channels that escalate to a channel, or else the jobs that name it. */
async function findUsers(channel) {
  const names = (await get('channels')).filter(({ escalate }) => escalate?.to.includes(channel)).map(({ name }) => name);
  return names.length ? { noun: 'channel', names, fix: 'Change the escalation there first.' } : jobsWith({ channel });
}

function Form({ name, opened, start, chosen, others }) {
  const form = { ...useDraft(CHANNEL.definitionOf(start), Boolean(name)), names: { channels: others } };
  const { draft } = form;
  const kind = draft.type;
  const tests = useRef(false);
  const { stored, save, dialog } = useMergedSaving(form, CHANNEL, opened, async (body, version) => {
    await put('channels', version, without(body, ['type']));
    if (tests.current) testChannel(body.name); // tells its result on the next page
    return ['notifications'];
  });
  const channel = stored?.record ?? start;
  const notifiers = useLoad((signal) => get('notifiers', {}, { signal }), []).data ?? [];
  const kinds = Object.entries(KINDS).filter(([one, { inputs }]) => inputs[0].type !== 'notifier' || notifiers.length || kind === one);
  const { inputs = [], notice } = KINDS[kind] ?? {};
  useEffect(() => void (chosen && leadTo(inputs[0].path)), []);
  const kept = useRef({}); // what was entered for the other kinds
  const turn = (other) => {
    const own = inputs.map(({ path }) => path.split('.')[0]);
    kept.current[kind] = Object.fromEntries(own.map((field) => [field, draft[field]]));
    form.changeAll({ ...draft, ...Object.fromEntries(own.map((field) => [field, undefined])), ...(kept.current[other] ?? emptyOf(other)), type: other });
    own.forEach(form.forget);
  };
  const has = (secret) => channel.type === kind && (draft.notifier ?? '') === (channel.notifier ?? '') && channel.secrets.includes(secret);
  // A new channel may start as a default one, which would page people for every job.
  const receive = (receives) => {
    const implied = !name && channel.default && [receives, draft.receives].includes('urgent');
    form.changeAll({ ...draft, receives: receives || null, default: implied ? receives !== 'urgent' : draft.default });
    form.forget('receives');
  };
  const submit = (event) => {
    event.preventDefault();
    if (!draft[kind] && !has(kind)) return form.refuse([{ field: kind, message: 'is missing' }]);
    tests.current = event.submitter?.name === 'test';
    return save();
  };
  const remove = async () => {
    if (!(await confirmDeletion('channel', name, 'Messages that wait for it are not sent.', () => findUsers(name)))) return;
    if (!(await attempt(() => ask('DELETE', channelPath(name), { headers: { 'If-Match': stored.tag } }), `${name} was deleted.`))) return;
    form.release();
    go(['notifications']);
  };
  return html`<form class="editor" onSubmit=${submit} novalidate>
    <div class="stack">
      ${form.errors.length > 0 && html`<${Faults} errors=${form.errors} attempt=${form.attempt} onElsewhere=${() => undefined} />`}
      <${Card} title="General"><div class="fields">
        <${Field} form=${form} field=${{ path: 'name', label: 'Name', kind: 'text', onlyNew: true, required: true, help: 'Lower-case letters, digits, - and _. Jobs use it in notify.' }} />
        <${Field} form=${form} field=${{ path: 'description', label: 'Description', kind: 'text', empty: '' }} />
      </div><//>
      <${Card} title="Sends to">
        <fieldset class="modes"><legend class="unseen">Sends to</legend>
          ${kinds.map(([one, { offer }]) => html`<label key=${one} class="mode"><input type="radio" name="kind" value=${one}
            checked=${kind === one} onChange=${() => turn(one)} /><span>${offer}</span></label>`)}</fieldset>
        <div class="fields">
          ${who.value?.public_url === '' && html`<p class="field wide muted"><span>Messages have no link to the dashboard until the servers are started with <code class="nowrap">--public-url</code>.</span></p>`}
          ${inputs.map((input, place) => html`<${Entered} key=${input.path} form=${form} input=${input} first=${place === 0} has=${has} notifiers=${notifiers} />`)}
          ${notice && html`<p class="field wide tone-warn" role="status">${notice}.</p>`}
        </div>
      <//>
      <${Card} title="Notified about">
        <div class="fields">
          <${Field} form=${form} field=${{ path: 'receives', label: 'Receives', kind: 'choice', choices: RECEIVES, shown: draft.receives ?? '', write: receive, wide: true,
            help: 'Urgent or all: also if the jobs have other channels.' }} />
          <${Field} form=${form} field=${{ path: 'default', label: 'All jobs that neither name channels nor match a rule, and the cluster', kind: 'flag' }} />
          <${Field} form=${form} field=${{ path: 'cluster', label: 'Faults of the cluster, even if it is not a default channel', kind: 'flag' }} />
        </div>
        <div class="rows-part"><h3>Rules</h3>
          <${Rows} form=${form} path="rules" one="Rule" blank=${RULE} most=${50} row=${(path) => html`<${Rule} form=${form} path=${path} />`}
            help="Jobs that match any rule. Within a rule, every condition must hold; empty ones don’t count." /></div>
      <//>
      <${Card} title="When"><div class="stack">
        <div class="fields"><${Field} form=${form} field=${{ path: 'limit', label: 'Most messages in an hour', kind: 'number', help: 'For the jobs of each owner. Later ones are sent as one. Urgent ones and alarms never wait.' }} /></div>
        <div class="rows-part"><h3>Quiet times and the morning digest</h3>
          <${Blackouts} form=${form} path="quiet" one="Quiet time" blank=${daily('22:00', '08:00')}
            help="Only urgent jobs wake people. Everything else arrives as one digest when the quiet time ends." /></div>
      </div><//>
      <${Card} title="Escalation"><${Escalation} form=${form} path="escalate" escalate=${draft.escalate} write=${(escalate) => form.change('escalate', escalate)} /><//>
      <${Completions} names=${form.names} />
    </div>
    <div class="beside stack"><div class="row deciding">
      <button type="submit" class="button primary">Save</button>
      <button type="submit" name="test" class="button">Save and test</button>
      <a class="button" href=${href(['notifications'])}>Cancel</a>
      ${name && html`<span class="grow"></span><button type="button" class="button danger" onClick=${remove}>Delete</button>`}
    </div></div>
  </form>${dialog}`;
}

/** One of a kind's inputs. The `first` says where messages go. */
function Entered({ form, input, first, has, notifiers }) {
  const { path, label, type, choices, secret } = input;
  const chosen = notifiers.find(({ name }) => name === form.draft.notifier);
  if (type === 'notifier') return html`<${Notifier} form=${form} chosen=${chosen} notifiers=${notifiers} />`;
  if (type === 'options') return chosen && html`<${Options} form=${form} path=${path} options=${chosen.options} has=${has} />`;
  const help = [input.help && `${input.help[0].toUpperCase()}${input.help.slice(1)}.`, HINTS[type]].filter(Boolean).join(' ');
  if (secret) {
    const removed = type === 'pairs' ? NONE : '';
    return html`<${Secret} form=${form} path=${path} label=${label} help=${help} set=${has(path)} kind=${type === 'pairs' ? type : 'secret'}
      required=${first} wide=${first} removed=${first ? undefined : removed} />`;
  }
  const size = { rows: type === 'lines' ? 4 : 2, wide: first || undefined };
  return html`<${Field} form=${form} field=${{ path, label, help, kind: type === 'url' ? 'text' : type, choices, placeholder: input.default, required: first, ...size }} />`;
}

function Notifier({ form, chosen, notifiers }) {
  const { draft } = form;
  const choices = { '': 'choose…', ...Object.fromEntries(notifiers.map(({ name }) => [name, name])) };
  return html`
    <${Field} form=${form} field=${{ path: 'notifier', label: 'Notifier', kind: 'choice', choices, shown: draft.notifier ?? '', required: true, wide: true, help: chosen?.description,
      write: (notifier) => form.changeAll({ ...draft, notifier, notifier_config: undefined }) }} />
    ${draft.notifier && !chosen && html`<p class="field wide tone-warn" role="status">This server has no notifier ${draft.notifier}: install its package on every server.</p>`}`;
}

function Rule({ form, path }) {
  return html`
    <${Field} form=${form} field=${{ path: `${path}.jobs`, label: 'Jobs', kind: 'words', rows: 2, wide: true, help: 'Names, one per line. * stands for any text.' }} />
    <${Field} form=${form} field=${{ path: `${path}.tags`, label: 'Node tags', kind: 'pairs', rows: 2, help: 'key=value, one per line.' }} />
    <${Field} form=${form} field=${{ path: `${path}.metadata`, label: 'Metadata', kind: 'pairs', rows: 2, help: 'key=value, one per line.' }} />
    <${Field} form=${form} field=${{ path: `${path}.groups`, label: 'Concurrency groups', kind: 'items', rows: 2, help: 'One per line. The job must be in one of them.' }} />
    <${Field} form=${form} field=${{ path: `${path}.owner`, label: 'Owner', kind: 'text', empty: '' }} />`;
}
