// Who is told about a job, and of what. The server says it in words.
import { html, useState } from '../../lib.js';
import { post } from '../../core/api.js';
import { useLoad } from '../../core/load.js';
import { Icon } from '../../parts/icons.js';
import { channelChoices, Checks, Escalation } from './escalation.js';
import { Field } from './field.js';
import { useSettled } from './preview.js';

const MODES = { rules: 'As the channels’ rules say', these: 'These', nobody: 'Nobody' };
const EVENTS = { failure: 'it fails, doesn’t run or runs too long', recovery: 'it works again', unusual: 'a run succeeds but looks unusual' };
const DEFAULT = ['failure', 'recovery'];
const FIELDS = {
  level: {
    label: 'Level', kind: 'choice', wide: true,
    choices: { normal: 'normal: waits while a channel is quiet', urgent: 'urgent: wakes people' },
  },
  after: { label: 'First message after', kind: 'text', placeholder: 'the first failure', help: 'Failures in a row, such as 3, or a time, such as 20m.' },
  every: { label: 'Remind every', kind: 'text', placeholder: '1d', help: 'While it keeps failing. 0s: never.' },
  output: { label: 'Mail whatever a run prints, as cron does', kind: 'flag' },
};

/** The draft's `notify` as an object. A list of channels, or a channel alone, is short for one. */
function notifyOf({ notify }) {
  if (typeof notify === 'string') return { to: [notify] };
  return Array.isArray(notify) ? { to: notify } : notify ?? {};
}

export function Notify({ form }) {
  const { draft } = form;
  const notify = notifyOf(draft);
  const change = (changes) => form.change('notify', { ...notify, ...changes });
  const to = Array.isArray(notify.to) ? notify.to : null;
  const on = Array.isArray(notify.on) ? notify.on : DEFAULT;
  const [chosen, setChosen] = useState('nobody'); // what an empty list means: nobody, or nothing picked yet
  const mode = to === null ? 'rules' : to.length ? 'these' : chosen;
  const turn = (other) => {
    setChosen(other);
    change({ to: other === 'rules' ? null : [] });
  };
  const fault = [...form.faults('notify'), ...form.faults('notify.to', true), ...form.faults('notify.on', true)].join('; ');
  const pick = (list) => {
    setChosen('these');
    change({ to: list });
  };
  return html`<fieldset class="modes"><legend>Notify</legend>
      ${Object.entries(MODES).map(([name, title]) => html`<label key=${name} class="mode"><input type="radio" name="notify" value=${name} data-path=${mode === name ? 'notify' : undefined}
        checked=${mode === name} onChange=${() => turn(name)} /><span>${title}</span></label>`)}</fieldset>
    ${mode === 'these' && html`<div class="checks" role="group" aria-label="Channels">
      <${Checks} choices=${channelChoices(form, to)} list=${to} path="notify.to" write=${pick} /></div>`}
    ${fault && html`<p class="small error" role="alert">${fault}</p>`}
    ${mode !== 'nobody' && html`<fieldset class="checks"><legend>When</legend>
      <${Checks} choices=${EVENTS} list=${on} write=${(list) => change({ on: list })} /></fieldset>`}
    <div class="fields">
      ${mode !== 'nobody' && Object.entries(FIELDS).map(([name, field]) => html`<${Field} key=${name} form=${form}
        field=${{ ...field, path: `notify.${name}`, write: (value) => change({ [name]: value }) }} />`)}
      <${Field} form=${form} field=${{
        path: 'grace', label: 'Grace', kind: 'text', placeholder: '1m', help: draft.executor === 'external' ? 'How late a run may be reported.' : 'How late a run may start before that counts as a failure.',
      }} />
      <${Field} form=${form} field=${{ path: 'expected', label: 'Expected duration', kind: 'text', help: 'Longer runs are reported, such as 30m. 0s: when they take far longer than usual.' }} />
    </div>
    ${(mode !== 'nobody' || notify.escalate) && html`<${Escalation} form=${form} path="notify.escalate" escalate=${notify.escalate} write=${(escalate) => change({ escalate })} />`}
    <${InWords} draft=${draft} />`;
}

/** Says who would be told about the draft. The answer comes late, so it stands last and keeps its room: nothing moves under the pointer. */
function InWords({ draft: { name, notify, tags, metadata, concurrency_groups: groups, owner, owner_email: email } }) {
  const body = useSettled(JSON.stringify({ name, notify, tags, metadata, concurrency_groups: groups, owner, owner_email: email }));
  const { data, error } = useLoad((signal) => post('notifications/preview', JSON.parse(body), { signal }), [body]);
  return html`<p class="in-words bell ${error ? 'outdated' : ''}" role="status">${data && html`<${Icon} name=${data.recipients.length ? 'bell' : 'bell-off'} /><span>Notifies ${data.description}</span>`}</p>`;
}
