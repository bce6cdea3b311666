// What can be done with a job by its name, for its row, its page and several jobs at once.
import { ask, get, jobPath, post } from '../core/api.js';
import { attempt, confirm } from './dialog.js';
import { IN_PROGRESS } from './state.js';

const MOST = 1000;

export const setDisabled = (name, disabled) => ask('PATCH', jobPath(name), { body: { disabled } });

/** End all runs of a job that are in progress or waiting. */
export async function endRuns(name) {
  const runs = await get(jobPath(name, 'executions'), { status: IN_PROGRESS, output_size_limit: 0, limit: MOST });
  await Promise.all(runs.map((run) => post(jobPath(name, 'executions', run.id, 'kill'), {})));
}

export function turn({ name, disabled }) {
  return attempt(() => setDisabled(name, !disabled), `${name} is ${disabled ? 'enabled' : 'disabled'}.`);
}

export async function endAfterAsking({ name }) {
  const text = `Ends all runs of ${name} that are running or waiting. Processes get TERM, and KILL if they don’t exit.`;
  if (await confirm(`End ${name}`, text, { action: 'End', danger: true })) await attempt(() => endRuns(name), `Ending ${name}.`);
}
