// An approval only holds for one definition, so an edit ends the runs that wait for one. This tells the user beforehand.
import { html } from '../lib.js';
import { post } from '../core/api.js';
import { useLoad } from '../core/load.js';
import { counted } from '../core/words.js';

/** @typedef {{name: string, approval?: object | null, chain?: string}} Job */

/** The ids of the runs that saving would end. @param {Job} before @param {Job} after @param {AbortSignal} [signal] @returns {Promise<string[]>} */
export async function runsEndedBy(before, after, signal) {
  if (!before.approval && !before.chain && !after.approval) return [];
  const [answer] = await post('apply', { jobs: [after], dry_run: true }, { query: { preview: true }, signal });
  return answer.ended_runs ?? [];
}

/** @param {number} count */
export const endingWords = (count) => `This ends ${counted(count, 'waiting run')}, because an approval only holds for the job as it was. Undoing the change doesn’t bring ${count === 1 ? 'it' : 'them'} back.`;

/** A definition that the server refuses ends nothing, and saving it says why. @param {{before: Job, after: Job}} props */
export function EndedRuns({ before, after }) {
  const { data, error } = useLoad((/** @type {AbortSignal} */ signal) => runsEndedBy(before, after, signal), [JSON.stringify(after)]);
  const words = data?.length ? endingWords(data.length) : !data && !error?.errors?.length && before.approval && 'An edit may end the runs that wait for approval.';
  return words && html`<p class="tone-warn" role="status">${words}</p>`;
}
