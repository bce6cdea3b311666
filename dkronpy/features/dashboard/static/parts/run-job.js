// Runs a job and leads to the output.
import { jobPath, post, postOnce } from '../core/api.js';
import { go } from '../core/router.js';
import { show } from '../core/time.js';
import { attempt, openDialog, toast } from './dialog.js';
import { lazy } from './lazy.js';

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

/** Show a run by the answer to its request, or say when it starts. */
export function showRun(name, { at }, { run, dependent_jobs: dependents }) {
  if (at) toast(`${name} will run on ${show(at)}.`);
  else go(['jobs', name, dependents?.length ? 'chain' : 'runs', run.run_id]);
}

// ---- Running again, for the time of an earlier run. Without a `run`, that is the job's newest failure.

export const RerunDialog = lazy(() => import('./rerun-dialog.js'), 'RerunDialog');

const rerunPath = (job, run) => (run ? jobPath(job, 'runs', run, 'rerun') : jobPath(job, 'rerun'));

export const previewRerun = (job, run) => post(rerunPath(job, run), { dry_run: true });

export const requestRerun = (job, run, body = {}) => postOnce(rerunPath(job, run), body);

const requested = new Set(); // so that a double click makes one request

/** Repeat a run, and show the new one unless the page is to `stay`. A dialog comes first if there is a choice of nodes, or something that the user has to know. */
export async function runAgain({ job_name: job, run_id: run }, { stay = false } = {}) {
  const path = rerunPath(job, run);
  if (requested.has(path)) return;
  requested.add(path);
  const isPlain = await previewRerun(job, run).then((plan) => !plan.other_nodes.length && !plan.warnings.length, () => false); // the dialog shows the error
  if (isPlain) await attempt(() => requestRerun(job, run).then((answer) => stay || showRun(job, {}, answer)));
  else openDialog(RerunDialog, { job, run, stay });
  requested.delete(path);
}
