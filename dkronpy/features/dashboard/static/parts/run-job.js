// Runs a job and leads to the output.
import { jobPath, postOnce } from '../core/api.js';
import { go } from '../core/router.js';
import { show } from '../core/time.js';
import { attempt, toast } from './dialog.js';

/** Whether the cluster starts runs of a job. */
export const startsHere = (job) => job.executor !== 'external' && !job.shadow;

/** Run a job, and show the run's page. `body` is as the API takes it. A job with required parameters asks for them first. */
export function runJob(name, body = {}) {
  return attempt(async () => {
    try {
      showRun(name, body, await postOnce(jobPath(name, 'run'), body));
    } catch (error) {
      if (!error.errors?.some(({ field }) => field.startsWith('parameters.'))) throw error;
      go(['jobs', name], { dialog: 'run' });
    }
  });
}

/** Run the job of an execution again, with the variables that it was given. */
export const runAgain = ({ job_name: job, env }) => runJob(job, Object.keys(env).length ? { env } : {});

/** Show a run by the answer to its request, or say when it starts. */
export function showRun(name, { at }, { run }) {
  if (at) toast(`${name} will run on ${show(at)}.`);
  else go(['jobs', name, 'runs', run.run_id]);
}
