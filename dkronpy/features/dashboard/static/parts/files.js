// The files that a run has left, and those that its parents have left for it.
import { html } from '../lib.js';
import { ask, get, jobPath, save } from '../core/api.js';
import { useLoad } from '../core/load.js';
import { attempt } from './dialog.js';
import { Icon } from './icons.js';
import { Card } from './page.js';

/**
 * @typedef {{ job_name: string, id: string, has_files: boolean, parents: object[] }} Execution
 * @typedef {{ job_name: string, execution_id: string, name: string, size: number, sha256: string }} RunFile
 */

const UNITS = ['B', 'kB', 'MB', 'GB', 'TB'];

/**
 * The user must be allowed to read the run's output. Without files, nothing is shown. A parent that has left none may still pass some on.
 * @param {{ run: Execution }} props
 */
export function RunFiles({ run }) {
  return html`
    ${run.has_files && html`<${FileList} title="Files" run=${run} parents=${false} />`}
    ${run.parents.length > 0 && html`<${FileList} title="Files from its parents" run=${run} parents />`}`;
}

/** @param {{ title: string, run: Execution, parents: boolean }} props */
function FileList({ title, run, parents }) {
  const path = `${jobPath(run.job_name, 'executions', run.id)}/files`;
  const { data, error } = useLoad((/** @type {AbortSignal} */ signal) => get(path, { parents }, { signal }), [path]);
  if (error) return html`<${Card} title=${title}><p class="muted">${error.status === 410 ? 'They are no longer kept.' : error.message}</p><//>`;
  return data?.length > 0 && html`<${Card} title=${title} flush>
    <ul class="list">${data.map((/** @type {RunFile} */ file) => html`<li key="${file.job_name}/${file.execution_id}/${file.name}">
      <span class="what" title="SHA-256 ${file.sha256}">${file.name}${parents && html` <span class="muted small">from ${file.job_name}</span>`}</span>
      <span class="muted small nowrap">${sizeOf(file.size)}</span>
      <button type="button" class="button" aria-label="Download ${file.name}" onClick=${() => attempt(() => download(file))}><${Icon} name="download" /></button>
    </li>`)}</ul>
  <//>`;
}

/** @param {number} bytes */
function sizeOf(bytes) {
  const power = Math.min(Math.floor(Math.log2(bytes || 1) / 10), UNITS.length - 1);
  return `${(bytes / 1024 ** power).toLocaleString('en', { maximumFractionDigits: 1 })} ${UNITS[power]}`;
}

/** @param {RunFile} file */
async function download({ job_name: job, execution_id: id, name }) {
  await save(await ask('GET', `${jobPath(job, 'executions', id)}/file`, { query: { name } }), name.split('/').at(-1));
}
