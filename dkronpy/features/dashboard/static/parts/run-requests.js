// Requests for runs, which buttons and dialogs share.
import { jobPath, post, postOnce } from '../core/api.js';
import { go } from '../core/router.js';
import { show } from '../core/time.js';
import { toast } from './dialog.js';

/** Show a run by the answer to its request, or say when it starts.
 * @param {string} name @param {{at?: string}} request @param {{run: {run_id: string}, dependent_jobs?: string[], chain?: string, steps?: string[], repeated_steps?: string[]}} answer */
export function showRun(name, { at }, { run, dependent_jobs: dependents, chain, steps, repeated_steps: repeated }) {
  if (at) toast(`${name} will run on ${show(at)}.`);
  else go(['jobs', name, dependents?.length || chain || steps?.length || repeated?.length ? 'chain' : 'runs', run.run_id]);
}

/** The route that runs a job again, for the time of an earlier run. Without a `run`, that is the job's newest failure. @param {string} job @param {string | null} [run] */
export const rerunPath = (job, run) => (run ? jobPath(job, 'runs', run, 'rerun') : jobPath(job, 'rerun'));

/** @param {string} job @param {string | null} [run] */
export const previewRerun = (job, run, body = {}) => post(rerunPath(job, run), { ...body, dry_run: true });

/** @param {string} job @param {string | null} [run] */
export const requestRerun = (job, run, body = {}) => postOnce(rerunPath(job, run), body);
