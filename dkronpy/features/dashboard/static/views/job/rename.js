// The dialog that renames a job, and then shows what has to be adapted to the new name.
import { html, useState } from '../../lib.js';
import { jobPath, post } from '../../core/api.js';
import { replace } from '../../core/router.js';
import { Dialog, toast } from '../../parts/dialog.js';
import { Failure } from '../../parts/page.js';

/** @param {{ job: string, onClose: () => void }} props */
export function RenameDialog({ job, onClose }) {
  const [name, setName] = useState(job);
  const [busy, setBusy] = useState(false);
  const [fault, setFault] = useState(/** @type {unknown} */ (null));
  const [notices, setNotices] = useState(/** @type {string[]} */ ([]));
  const openJob = () => replace(['jobs', name]);
  /** @param {SubmitEvent} event */
  const submit = async (event) => {
    event.preventDefault();
    setBusy(true);
    try {
      const renamed = await post(`${jobPath(job)}/rename`, { name });
      toast(`${job} is now called ${name}.`);
      if (renamed.notices.length > 0) setNotices(renamed.notices);
      else openJob();
    } catch (error) {
      setFault(error);
      setBusy(false);
    }
  };
  if (notices.length > 0) {
    return html`<${Dialog} title="What changes for ${name}" onClose=${openJob}>
      <ul>${notices.map((/** @type {string} */ notice) => html`<li key=${notice}>${notice}</li>`)}</ul>
      <div class="actions"><button type="button" class="button primary" onClick=${openJob}>Open the job</button></div>
    <//>`;
  }
  return html`<${Dialog} title="Rename ${job}" onClose=${onClose}>
    <form class="stack" onSubmit=${submit}>
      ${fault && html`<${Failure} error=${fault} />`}
      <div><label for="new-name">New name</label>
        <input id="new-name" class="input" required autofocus autocomplete="off" readonly=${busy} value=${name}
          onInput=${(/** @type {{ currentTarget: HTMLInputElement }} */ event) => setName(event.currentTarget.value)} /></div>
      <p class="muted">The job keeps its runs, dependents and silences. Files and scripts that name it need the new name.</p>
      <div class="actions">
        <button type="button" class="button" onClick=${onClose}>Cancel</button>
        <button type="submit" class="button primary" disabled=${busy || name === job}>Rename</button></div>
    </form>
  <//>`;
}
