// The dialog that silences jobs, a node or a channel by name, and what it shares with those that take a failure.
import { html, useState } from '../lib.js';
import { ask, get, postOnce } from '../core/api.js';
import { overview } from '../core/live.js';
import { byPerson, givenName, isSignedIn } from '../core/person.js';
import { ms, show } from '../core/time.js';
import { Dialog, openDialog, toast } from './dialog.js';

// ---- Shared parts

/** A form in a dialog. It shows the error if `send` fails. */
export function RequestDialog({ title, action, send, onClose, children }) {
  const [fault, setFault] = useState('');
  const submit = (event) => {
    event.preventDefault();
    setFault('');
    return send().catch((error) => setFault(error.message));
  };
  return html`<${Dialog} title=${title} onClose=${onClose}>
    <form class="stack" onSubmit=${submit} onInput=${() => setFault('')}>
      ${children}
      ${fault && html`<div class="error-box" role="alert">${fault}</div>`}
      <div class="actions"><button type="button" class="button" onClick=${onClose}>Cancel</button>
        <button type="submit" class="button primary">${action}</button></div>
    </form>
  <//>`;
}

/** `lengths` has the words for each value. */
export function Lengths({ legend, lengths, chosen, onChoose }) {
  return html`<fieldset class="modes"><legend>${legend}</legend>
    ${Object.entries(lengths).map(([one, words]) => html`<label key=${one} class="mode"><input type="radio" name="length" value=${one}
      checked=${chosen === one} onChange=${() => onChoose(one)} /><span>${words}</span></label>`)}</fieldset>`;
}

/** Asks for the user's name, unless they have signed in. */
export function NameField({ optional = false, autofocus = false }) {
  return !isSignedIn() && html`<div class="stack-small"><label for="own-name">Your name</label>
    <input id="own-name" class="input" required=${!optional} autofocus=${autofocus} autocomplete="name" maxlength="60" defaultValue=${givenName.peek()}
      onInput=${(event) => (givenName.value = event.target.value.trim().replace(/\s+/g, ' '))} /></div>`;
}

// ---- Silencing

const LENGTHS = { '1h': '1 hour', '2h': '2 hours', '8h': '8 hours', '1d': '1 day', '7d': '1 week' };
const EFFECTS = {
  jobs: 'Nobody hears of failures. Runs and checks go on.',
  nodes: 'Nobody hears of the node’s alarms, or of runs that fail only there. Runs and checks go on.',
  channels: 'This channel gets no messages. The others still do.',
};

/** The acknowledgements of these jobs. They hold messages back too. @param {any[]} silences @param {string[]} jobs */
const acknowledgementsOf = (silences, jobs) => silences.filter((one) => one.taken && jobs.includes(one.jobs[0]));

/** When people hear of these jobs again, and what becomes of their acknowledgements. @param {string[]} jobs */
function afterwards(jobs) {
  const silences = overview.value?.silences ?? [];
  const [taken, ...more] = acknowledgementsOf(silences, jobs);
  const others = silences.some((one) => one.active && !one.taken) ? ', unless another silence covers it' : '';
  const replaced = more.length ? ' It replaces acknowledgements that would last longer.'
    : taken ? ` If it ends before ${show(taken.until, 'short')}, it replaces the acknowledgement${byPerson(taken.created_by)}.` : '';
  return `When the silence ends, people hear what is still broken${others}.${replaced}`;
}

/** Withdraw the acknowledgements that would hold back the message at the end of a new silence. @param {{jobs: string[], until: string | null}} silence */
async function withdrawLonger({ jobs, until }) {
  if (!until) return;
  const longer = acknowledgementsOf(await get('silences'), jobs).filter((one) => ms(one.until) > ms(until));
  for (const { id } of longer) await ask('DELETE', `silences/${encodeURIComponent(id)}`);
}

export const askToSilence = (props) => openDialog(SilenceDialog, props);

/** `kind` says what the `names` are: jobs, nodes or channels. `troubled`: whether it is one job that is broken or flaps. */
export function SilenceDialog({ kind, names, troubled = false, onClose }) {
  const [length, setLength] = useState('2h');
  const [other, setOther] = useState('');
  const [reason, setReason] = useState('');
  const what = names.length > 1 ? `${names.length} ${kind}` : names[0];
  const lengths = { ...LENGTHS, ...(troubled && { success: 'Until it works again' }), other: 'Other' };
  const send = async () => {
    const end = length === 'success' ? {} : { for: length === 'other' ? other : length };
    await withdrawLonger(await postOnce('silences', { [kind]: names, reason, name: givenName.value, until_success: troubled, ...end }));
    toast(`Silenced ${what}.`);
    onClose();
  };
  return html`<${RequestDialog} title="Silence ${what}" action="Silence" send=${send} onClose=${onClose}>
    <p>${EFFECTS[kind]} ${afterwards(kind === 'jobs' ? names : [])}${troubled && ' The silence ends early if the job works again.'}</p>
    <${Lengths} legend="How long" lengths=${lengths} chosen=${length} onChoose=${setLength} />
    ${length === 'other' && html`<div class="stack-small"><label for="silence-for">For</label>
      <input id="silence-for" class="input" required placeholder="such as 30m or 3d" value=${other} onInput=${(event) => setOther(event.target.value)} /></div>`}
    <div class="stack-small"><label for="silence-reason">Reason</label>
      <input id="silence-reason" class="input" autofocus value=${reason} onInput=${(event) => setReason(event.target.value)} /></div>
    <${NameField} optional />
  <//>`;
}
