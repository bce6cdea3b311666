// What the signed-in user may do. Only the server decides: `need` is one of those that openapi.yaml lists under `whoami`.
import { get } from './api.js';
import { connection } from './live.js';
import { useLoad } from './load.js';
import { roleChanges, who } from './session.js';

/** Whether any of the user's roles allows this, for at least one job or for the cluster. The server may still refuse it for a certain job. */
export const may = (need) => who.value?.allows.includes(need) ?? false;

/** A function that says whether the user may do this with one job; null until the server has answered. */
export function useAccess(job) {
  const { data } = useLoad((signal) => get('whoami', { job }, { signal }), [job, connection.value === 'lost', roleChanges.value]);
  return data && ((need) => data.allows.includes(need));
}

/** Whether the user may run this job, or all that fit a pattern. Made for rows: it only asks the server if the roles leave that open. */
export function useMayRun(job) {
  const open = may('run') && !may('edit-all');
  const { data } = useLoad((signal) => (open ? get('whoami', { job }, { signal }) : Promise.resolve(null)), [job, open, roleChanges.value]);
  return open ? data?.allows.includes('run') ?? false : may('run');
}
