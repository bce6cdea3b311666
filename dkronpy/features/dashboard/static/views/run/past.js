// What came before an execution: earlier runs, and the versions of its job.
import { html } from '../../lib.js';
import { get, jobPath } from '../../core/api.js';
import { useLoad } from '../../core/load.js';
import { personOf } from '../../core/person.js';
import { href } from '../../core/router.js';
import { ms, relative, show } from '../../core/time.js';
import { changedFields } from '../../parts/difference.js';

const NODES = 50; // executions among which the one on the same node is looked for
const EDITS = 5; // changes that are listed

// ---- Earlier runs

/** The last execution of an earlier run, on the same node if there is one; null if none is kept. `status` limits its state. */
export async function runBefore(run, status, signal) {
  const ns = String(BigInt(run.run_id) - 1n).padStart(10, '0');
  const until = new Date(Number(ns.slice(0, -9)) * 1000).toISOString().replace('000Z', `${ns.slice(-9)}Z`);
  const runs = await get(jobPath(run.job_name, 'executions'), { status, until, limit: NODES, output_size_limit: 0 }, { signal });
  return runs.find((one) => one.run_id === runs[0].run_id && one.node_name === run.node_name) ?? runs[0] ?? null;
}

// ---- Versions

/** When an execution got its definition. That is when it was sent to its node, if it had to wait. */
const definedAt = (run) => ms((run.attempt > 0 && run.not_before) || run.decided_at);

/** {data, error}: the changes of a job, newest first. They are only loaded, and otherwise [], if it was saved after one of these runs. */
export function useChanges(job, runs) {
  const saved = job && runs.some((run) => run && definedAt(run) < ms(job.updated_at)) ? job.updated_at : '';
  const { data, error } = useLoad(async (signal) => ({ saved, list: saved ? await get(jobPath(job.name, 'changes'), {}, { signal }) : [] }), [saved]);
  return { data: data?.saved === saved ? data.list : null, error };
}

/** The definition that an execution ran with. Missing if it is older than the job's versions, or the user may not see it. */
export function definitionOf(run, job, changes) {
  if (changes?.length) return changes.find((change) => ms(change.at) <= definedAt(run))?.job;
  return job && ms(job.updated_at) <= definedAt(run) ? job : undefined;
}

/** The changes between two executions that changed the definition. */
export function editsBetween(changes, one, other) {
  const [from, to] = [one, other].map(definedAt).sort((a, b) => a - b);
  return changes.filter((change) => from < ms(change.at) && ms(change.at) <= to && Object.keys(change.changes).length > 0);
}

/** Who changed what. */
export function Edits({ edits, job }) {
  const all = href(['jobs', job.name], { tab: 'changes' });
  return edits.length > 0 && html`<ul class="stack-small edits">
    ${edits.slice(0, EDITS).map(({ at, by, changes }) => html`<li key=${at}>${personOf(by)} changed <a href=${all}>${changedFields(changes)}</a>${' '}
      <span class="muted nowrap" title=${show(at, 'full', job.timezone)}>${relative(at)}</span></li>`)}
    ${edits.length > EDITS && html`<li><a href=${all}>and ${edits.length - EDITS} more</a></li>`}
  </ul>`;
}
