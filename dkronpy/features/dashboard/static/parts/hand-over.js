// Acknowledging a failure, and handing it over with a note and a text to send.
import { html, useState } from '../lib.js';
import { jobPath, post } from '../core/api.js';
import { overview } from '../core/live.js';
import { givenName, myName } from '../core/person.js';
import { linkTo } from '../core/router.js';
import { Copy } from './copy.js';
import { attempt, Dialog, openDialog, toast } from './dialog.js';
import { Lengths, NameField, RequestDialog } from './silence-dialog.js';

const LENGTHS = { '4h': '4 hours', '1d': '1 day', '3d': '3 days' };

const acknowledge = (job, body = {}) => post(jobPath(job, 'acknowledgement'), { name: givenName.value, ...body });
const youHave = (job) => `You have acknowledged ${job}. Reminders stop.`;

/** Acknowledge a job's failure, or take it over. Somebody without a name is asked for it first. */
export function take(job) {
  if (myName()) return attempt(() => acknowledge(job), youHave(job));
  openDialog(TakeDialog, { job });
  return undefined;
}

function TakeDialog({ job, onClose }) {
  const send = async () => {
    await acknowledge(job);
    toast(youHave(job));
    onClose();
  };
  return html`<${RequestDialog} title="Acknowledge ${job}" action="Acknowledge" send=${send} onClose=${onClose}>
    <p>Your colleagues see that you work on it. This browser remembers your name.</p>
    <${NameField} autofocus />
  <//>`;
}

/** `silence` says that the user has the failure. `trouble` describes that in a line, if it is known. */
export function HandOverDialog({ silence, trouble, onClose }) {
  const [job] = silence.jobs;
  const [to, setTo] = useState('');
  const [note, setNote] = useState(silence.reason);
  const [length, setLength] = useState('4h');
  const people = new Set(overview.value.silences.flatMap((one) => [one.created_by, one.handed_over_by]));
  const colleagues = [...people].filter((name) => !['', 'api', myName()].includes(name));
  const send = async () => {
    const { created_by: holder, handed_over_by: passed, reason } = await acknowledge(job, { to, reason: note.trim(), for: length });
    const lines = [passed ? `${holder}, I have handed ${job} over to you.` : `Can you take over ${job}?`, trouble, reason && `Note: ${reason}`, linkTo(['jobs', job])];
    openDialog(TextDialog, { title: passed ? `${holder} has ${job} now` : `You keep ${job} until somebody takes it over`, text: lines.filter(Boolean).join('\n') });
  };
  return html`<${RequestDialog} title="Hand over ${job}" action=${to.trim() ? 'Hand over' : 'Save the note'} send=${send} onClose=${onClose}>
    <div class="stack-small"><label for="hand-over-to">To</label>
      <input id="hand-over-to" class="input" autofocus autocomplete="off" maxlength="60" list="colleagues" aria-describedby="hand-over-help"
        value=${to} onInput=${(event) => setTo(event.target.value)} />
      <datalist id="colleagues">${colleagues.map((name) => html`<option key=${name} value=${name} />`)}</datalist>
      <p id="hand-over-help" class="muted small">Without a name, you keep it until a colleague takes it over.</p></div>
    <div class="stack-small"><label for="hand-over-note">Note</label>
      <textarea id="hand-over-note" class="input words" rows="3" maxlength="1000" dir="auto" placeholder="What you have tried, and what is left"
        value=${note} onInput=${(event) => setNote(event.target.value)}></textarea></div>
    <${Lengths} legend="If it stays broken, tell everybody again after" lengths=${LENGTHS} chosen=${length} onChoose=${setLength} />
    <${NameField} />
  <//>`;
}

/** A text for a chat or a mail. */
export function TextDialog({ title, text, onClose }) {
  return html`<${Dialog} title=${title} onClose=${onClose}>
    <p>Copy this into a chat or a mail: dkronpy doesn’t send it.</p>
    <pre class="to-send whole" tabindex="0">${text}</pre>
    <div class="actions"><${Copy} text=${text} /><button type="button" class="button" onClick=${onClose}>Close</button></div>
  <//>`;
}
