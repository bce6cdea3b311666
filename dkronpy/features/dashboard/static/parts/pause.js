// Pauses all scheduling, with a reason, and resumes it.
import { html, useState } from '../lib.js';
import { post } from '../core/api.js';
import { href } from '../core/router.js';
import { show } from '../core/time.js';
import { counted } from '../core/words.js';
import { attempt, Dialog, openDialog } from './dialog.js';
import { Icon } from './icons.js';

export function Pause() {
  const [asking, setAsking] = useState(false);
  return html`<button type="button" class="button" onClick=${() => setAsking(true)}><${Icon} name="pause" /><span class="roomy">Pause scheduling</span></button>
    ${asking && html`<${PauseDialog} onClose=${() => setAsking(false)} />`}`;
}

export function PauseDialog({ onClose }) {
  const [reason, setReason] = useState('');
  const submit = async (event) => {
    event.preventDefault();
    if (await attempt(() => post('pause', { reason }), 'Scheduling paused.')) onClose();
  };
  return html`<${Dialog} title="Pause scheduling" onClose=${onClose}>
    <form class="stack" onSubmit=${submit}>
      <p>No scheduled run starts until you resume scheduling; those in between are recorded as skipped. Current runs continue.</p>
      <p>Urgent jobs report their skipped runs unless you silence them.</p>
      <div><label for="pause-reason">Reason</label>
        <input id="pause-reason" class="input" autofocus value=${reason} onInput=${(event) => setReason(event.target.value)} /></div>
      <div class="actions"><button type="button" class="button" onClick=${onClose}>Cancel</button>
        <button type="submit" class="button primary">Pause</button></div>
    </form>
  <//>`;
}

export async function resume() {
  const ended = await attempt(() => post('unpause'), 'Scheduling resumed.');
  if (ended?.skipped) openDialog(Skipped, { jobs: ended.skipped, total: ended.skipped_jobs });
}

/** The links open new tabs, because this list is only shown once. With `opener`, these inherit the sign-in. */
function Skipped({ jobs, total, onClose }) {
  return html`<${Dialog} title="The pause has skipped ${counted(total, 'job', 'jobs')}" onClose=${onClose}>
    <p>These runs are not caught up. Choose a job to run it now, in a new tab.</p>
    <ul class="stack-small">${jobs.map(({ job, due, urgent, last }) => html`<li key=${job}>
      <a href=${href(['jobs', job], { dialog: 'run' })} target="_blank" rel="opener">${job}</a> was due on ${show(due)}.
      <strong>${urgent && ' It is urgent.'}${last && ' It is never due again.'}</strong></li>`)}
      ${total > jobs.length && html`<li>${counted(total - jobs.length, 'more job', 'more jobs')}</li>`}
    </ul>
    <div class="actions"><button type="button" class="button" onClick=${onClose}>Close</button></div>
  <//>`;
}
