// What can be done with a job by its name, for its row, its page and several jobs at once.
import { ask, get, jobPath, post } from '../core/api.js';
import { ms } from '../core/time.js';
import { counted } from '../core/words.js';
import { isChain } from './chain-state.js';
import { confirmDeletion } from './deleting.js';
import { attempt, confirm, toast } from './dialog.js';
import { endingWords, runsEndedBy } from './ended-runs.js';
import { IN_PROGRESS } from './state.js';

const MOST = 1000;

export const setDisabled = (name, disabled) => ask('PATCH', jobPath(name), { body: { disabled } });

/** Whether a job can be disabled by itself. A first step can only be disabled with its chain. */
export const canTurn = (job) => !job.first_step;

let lastQuestion = Promise.resolve(); // several jobs are deleted at once, but only one dialog can be open

/** Delete a job. If the server refuses because a chain still owes a clean-up, the user can force it. `take`: also if it comes from a directory. */
export async function deleteJob(name, take = false) {
  const send = (force) => ask('DELETE', jobPath(name), { query: { take: take || null, force } });
  try {
    return await send(null);
  } catch (error) {
    if (error.status !== 409 || !error.errors.some(({ field }) => field === 'steps')) throw error;
    const text = `It was not deleted, because ${error.errors[0].message}.`;
    lastQuestion = lastQuestion.then(() => confirm(`${name} has an open run`, text, { action: 'Delete anyway', danger: true }));
    if (!(await lastQuestion)) throw error;
    return send(true);
  }
}

/** @param {string} name */
export const undelete = (name) => ask('POST', `deleted-jobs/${encodeURIComponent(name)}/undelete`);

export const AFTER_DISABLING = 'Runs that are in progress or were started by hand continue: choose End to stop them. Other waiting runs are skipped.';

/** End all runs of a job, or the one with `runId`. What waits goes first, or it would start in place of the others. */
export async function endRuns(name, runId = '') {
  for (const status of ['queued', IN_PROGRESS]) {
    const runs = (await listRuns(name, status)).filter((run) => !runId || run.run_id === runId);
    await Promise.all([...Map.groupBy(runs, (run) => run.node_name).values()].map((ofNode) => endInTurn(name, ofNode)));
  }
}

async function listRuns(name, status) {
  const runs = [];
  let cursor = '';
  do {
    const response = await ask('GET', jobPath(name, 'executions'), { query: { status, output_size_limit: 0, limit: MOST, cursor } });
    runs.push(...(await response.json()));
    cursor = response.headers.get('X-Next-Cursor');
  } while (cursor);
  return runs;
}

const startOf = (run) => (run.started_at ? ms(run.started_at) : Number.MAX_SAFE_INTEGER);

/** End a node's runs, the latest start first. A call that waits for its host counts as started, and is sent once an earlier one ends. */
async function endInTurn(name, runs) {
  for (const run of runs.toSorted((a, b) => startOf(b) - startOf(a))) {
    await post(jobPath(name, 'executions', run.id, 'kill'), {}).catch((error) => {
      const hasMovedOn = run.attempt ? error.status === 409 && !run.external_id : [404, 409].includes(error.status);
      if (!hasMovedOn) throw error;
    });
  }
}

export function turn({ name, disabled, running, executor, approval, chain }) {
  const rest = !disabled && running && executor !== 'external' ? ` ${AFTER_DISABLING}` : '';
  const word = disabled ? 'Enable' : 'Disable';
  return attempt(async () => {
    const job = (approval || chain) && await get(jobPath(name)); // a list leaves out the script
    const ended = job ? await runsEndedBy(job, { ...job, disabled: !disabled }) : [];
    if (ended.length && !(await confirm(`${word} ${name}`, endingWords(ended.length), { action: word, danger: true }))) return;
    await setDisabled(name, !disabled);
    toast(`${name} is ${disabled ? 'enabled' : 'disabled'}.${ended.length ? '' : rest}`);
  });
}

/** Resolves to true if the job can be deleted, and the user confirms. */
export function confirmJobDeletion(job) {
  const { name, running, waiting, source, dependent_jobs: dependents } = job;
  const effect = [
    isChain(job) && `This also deletes its ${counted(job.steps.length, 'step')}.`,
    'You can bring it back with its runs for 7 days.',
    running > waiting && (isChain(job) ? 'A step in progress continues, but no further one starts.' : 'A run in progress continues: to stop it, choose End before you delete the job.'),
    source && `The job comes from ${source} on the servers.`,
  ];
  const users = { noun: 'job', names: dependents ?? [], fix: 'What runs after it must be deleted or changed first.' };
  return confirmDeletion(isChain(job) ? 'chain' : 'job', name, effect.filter(Boolean).join(' '), () => users);
}

export const AFTER_ENDING_CHAIN = 'Steps that run after a failure, or always, still get their turn.';

export async function endAfterAsking(job) {
  const { name } = job;
  const text = `Ends all runs of ${name} that are running or waiting. Processes get TERM, and KILL if they don’t exit. ${isChain(job) ? AFTER_ENDING_CHAIN : ''}`;
  if (await confirm(`End ${name}`, text, { action: 'End', danger: true })) await attempt(() => endRuns(name), `Ending ${name}.`);
}

/** @param {{name: string}} job */
export async function clearHistory({ name }) {
  const text = `Delete all finished runs of ${name} with their output, and set its counters to zero? This can’t be undone.`;
  if (await confirm(`Delete the runs of ${name}`, text, { action: 'Delete', danger: true })) await attempt(() => ask('DELETE', jobPath(name, 'executions')), `The runs of ${name} were deleted.`);
}
