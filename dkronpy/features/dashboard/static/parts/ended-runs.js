// An approval only holds for one definition, so an edit ends the runs that wait for one. This tells the user beforehand.
import { html } from '../lib.js';
import { get, post } from '../core/api.js';
import { useLoad } from '../core/load.js';
import { counted } from '../core/words.js';

/** @typedef {{name: string, approval?: object | null, chain?: string}} Job */

/** The ids of the runs that saving would end. @param {Job} before @param {Job} after @param {AbortSignal} [signal] @returns {Promise<string[]>} */
export async function runsEndedBy(before, after, signal) {
  if (!before.approval && !before.chain && !after.approval) return [];
  try {
    const [answer] = await post('apply', { jobs: [after], dry_run: true }, { query: { preview: true }, signal });
    return answer.ended_runs ?? [];
  } catch (/** @type {any} */ error) {
    if (![400, 403].includes(error.status)) throw error;
    // A job that could not be created like this may still be edited, or at least disabled.
    return (await get('approvals', { job: before.name }, { signal })).map((/** @type {{run_id: string}} */ request) => request.run_id);
  }
}

/** @param {number} count */
export const endingWords = (count) => `This ends ${counted(count, 'waiting run')}, because an approval only holds for the job as it was. Undoing the change doesn’t bring ${count === 1 ? 'it' : 'them'} back.`;

/** @param {{before: Job, after: Job}} props */
export function EndedRuns({ before, after }) {
  const { data } = useLoad((/** @type {AbortSignal} */ signal) => runsEndedBy(before, after, signal), [JSON.stringify(after)]);
  const words = data?.length ? endingWords(data.length) : !data && before.approval && 'An edit may end the runs that wait for approval.';
  return words && html`<p class="tone-warn" role="status">${words}</p>`;
}
