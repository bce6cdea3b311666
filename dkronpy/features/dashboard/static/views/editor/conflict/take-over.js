// The warning before a job that a directory defines is saved.
import { html } from '../../../lib.js';

/** @param {{source?: string}} props */
export function TakeOver({ source }) {
  return source && html`<p class="tone-warn">This job comes from ${source} on the servers. Saving detaches the job: the directory no longer changes it.</p>`;
}
