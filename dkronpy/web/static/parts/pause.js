// Pauses all scheduling, with a reason.
import { html, useState } from '../lib.js';
import { post } from '../core/api.js';
import { attempt, Dialog } from './dialog.js';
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
      <p>No job fires until you resume scheduling; fires in between are recorded as skipped. Current runs continue.</p>
      <div><label for="pause-reason">Reason</label>
        <input id="pause-reason" class="input" autofocus value=${reason} onInput=${(event) => setReason(event.target.value)} /></div>
      <div class="actions"><button type="button" class="button" onClick=${onClose}>Cancel</button>
        <button type="submit" class="button primary">Pause</button></div>
    </form>
  <//>`;
}
