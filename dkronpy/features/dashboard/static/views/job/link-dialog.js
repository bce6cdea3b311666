// The dialog that makes a signed link, which runs a job without a token.
import { html, useState } from '../../lib.js';
import { jobPath, post } from '../../core/api.js';
import { Dialog } from '../../parts/dialog.js';
import { ShownOnce } from '../../parts/shown-once.js';
import { Field } from '../editor/field.js';
import { useDraft, useSaving } from '../editor/form.js';

/** @typedef {{name: string, parameters: {name: string, default: unknown}[]}} Job */

const LENGTHS = { '24h': '1 day', '30d': '30 days', '365d': 'a year' };
const BLANK = { description: '', valid_for: '30d', once: false, parameters: {} };

/** @param {{job: Job, onClose: () => void}} props */
export function LinkDialog({ job, onClose }) {
  const [url, setUrl] = useState('');
  const form = useDraft(BLANK, false);
  const { save } = useSaving(form);
  const submit = (/** @type {Event} */ event) => {
    event.preventDefault();
    return save(() => post(jobPath(job.name, 'links'), form.draft).then(({ path }) => setUrl(new URL(`..${path}`, document.baseURI).href)));
  };
  const field = (/** @type {object} */ about) => html`<${Field} form=${form} field=${{ wide: true, kind: 'text', ...about }} />`;
  return html`<${Dialog} title="Link that runs ${job.name}" onClose=${onClose}>${url
    ? html`<p>A POST request to this address runs the job. Copy it now: it won’t be shown again.</p><${ShownOnce} text=${url} onDone=${onClose} />`
    : html`<form class="stack" onSubmit=${submit} novalidate>
      <p>Whoever has the link can run the job, without a token. It ends with your own access.</p>
      ${form.faults('').map((/** @type {string} */ text) => html`<div key=${text} class="error-box" role="alert">${text}</div>`)}
      <div class="fields">
        ${field({ path: 'description', label: 'What it is for', empty: '' })}
        ${job.parameters.map(({ name, default: usual }) => field({ path: `parameters.${name}`, label: name, required: usual === null, placeholder: String(usual ?? '') }))}
        ${field({ path: 'valid_for', label: 'Valid for', kind: 'choice', choices: LENGTHS })}
        ${field({ path: 'once', label: 'It works only once', kind: 'flag' })}
      </div>
      <div class="actions"><button type="button" class="button" onClick=${onClose}>Cancel</button>
        <button type="submit" class="button primary">Create</button></div>
    </form>`}<//>`;
}
