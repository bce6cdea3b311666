// Runs a job and leads to the output.
import { jobPath, postOnce } from '../core/api.js';
import { go } from '../core/router.js';
import { attempt, openDialog } from './dialog.js';
import { lazy } from './lazy.js';
import { previewRerun, requestRerun, rerunPath, showRun } from './run-requests.js';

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

// ---- Running again, for the time of an earlier run

export const RerunDialog = lazy(() => import('./rerun-dialog.js'), 'RerunDialog');

const requested = new Set(); // so that a double click makes one request

/** Repeat a run, and show the new one unless the page is to `stay`. A dialog comes first for a chain, and if there is a choice of nodes, or something that the user has to know. */
export async function runAgain({ job_name: job, run_id: run }, { stay = false } = {}) {
  const path = rerunPath(job, run);
  if (requested.has(path)) return;
  requested.add(path);
  const isPlain = await previewRerun(job, run).then((plan) => !plan.other_nodes.length && !plan.warnings.length && !plan.repeated_steps.length, () => false); // the dialog shows the error
  if (isPlain) await attempt(() => requestRerun(job, run).then((answer) => stay || showRun(job, {}, answer)));
  else openDialog(RerunDialog, { job, run, stay });
  requested.delete(path);
}
