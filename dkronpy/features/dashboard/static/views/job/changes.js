// The history of a job's definition, from which earlier versions can be brought back, also after the job was deleted.
import { html, useState } from '../../lib.js';
import { ask, faultsOf, get, jobPath } from '../../core/api.js';
import { useLoad } from '../../core/load.js';
import { personOf } from '../../core/person.js';
import { go, href } from '../../core/router.js';
import { ms, relative, show } from '../../core/time.js';
import { Difference, differences } from '../../parts/difference.js';
import { attempt, Dialog, toast } from '../../parts/dialog.js';
import { EndedRuns } from '../../parts/ended-runs.js';
import { undelete } from '../../parts/job-actions.js';
import { Card, Failure } from '../../parts/page.js';
import { RunList } from '../../parts/runs.js';

/** The author that the server records when an ephemeral job deletes itself. */
const ITSELF = 'ephemeral';

/** Without a `job`, the error `missing` says so. */
export function JobChanges({ job, name = job.name, missing, beat, allows }) {
  const { data, error } = useLoad((signal) => get(jobPath(name, 'changes'), {}, { signal }), [name, job?.updated_at]);
  const renames = useRenames(job);
  const [chosen, choose] = useState(null);
  const kept = missing && html`<${KeptRuns} name=${name} beat=${beat} />`;
  const { data: deleted } = useLoad((/** @type {AbortSignal} */ signal) => (missing ? get('deleted-jobs', { name }, { signal }) : Promise.resolve([])), [name, Boolean(missing)]);
  if (missing && deleted?.length) return html`<${Deleted} job=${deleted[0]} allows=${allows} />`;
  if (error) return html`<div class="stack"><${Failure} error=${missing ?? error} />${kept}</div>`;
  if (!data) return null;
  const zone = job?.timezone;
  return html`<div class="stack">
    ${renames.error && html`<${Failure} error=${renames.error} />`}
    ${missing && (data[0]?.by === ITSELF ? html`<p>This job has succeeded and deleted itself.</p>${kept}` : html`<p>This job was deleted.</p>`)}
    <p class="small"><a href=${href(['activity'], { name, kind: 'run' })}>Who ran it, and who ended its runs</a></p>
    ${[...data, ...renames.data ?? []].sort((a, b) => ms(b.at) - ms(a.at)).map((one) => html`<${Card} key=${one.action + one.at} title="${one.action[0].toUpperCase()}${one.action.slice(1)} by ${personOf(one.by)}" aside="${show(one.at, 'full', zone)}, ${relative(one.at)}">
      <div class="stack">
        ${one.action === 'renamed' && html`<p>${one.detail.replace(/^from/, 'From')}.</p>`}
        ${one.action === 'changed' && (Object.keys(one.changes).length ? html`<${Difference} changes=${one.changes} />` : html`<p class="muted">The definition stayed the same.</p>`)}
        ${one.job && html`<div class="row version">
          <details><summary>Whole definition</summary><pre tabindex="0">${JSON.stringify(one.job, null, 2)}</pre></details>
          ${allows('edit') && one !== data[0] && html`<button type="button" class="button" onClick=${() => choose(one)}>Bring back this version…</button>`}
        </div>`}
      </div>
    <//>`)}
    ${chosen && html`<${BringBack} name=${name} version=${chosen} now=${data[0].job} zone=${zone} onClose=${() => choose(null)} />`}
  </div>`;
}

/** A rename makes no new version, so only the audit log has it: once under each of the two names. */
function useRenames(job) {
  return useLoad(async (signal) => {
    const acts = job ? await get('activity', { name: job.name, action: 'renamed', since: job.created_at }, { signal }) : [];
    return acts.filter(({ name, detail }) => detail.endsWith(` to ${name}`));
  }, [job?.name]);
}

/** @param {{job: {name: string, deleted_at: string, deleted_by: string, expires_at: string}, allows: (need: string) => boolean}} props */
function Deleted({ job, allows }) {
  return html`<div class="stack">
    <p>This job was deleted by ${personOf(job.deleted_by)}, ${relative(job.deleted_at)}. It can be brought back with its versions and runs until ${show(job.expires_at, 'full')}.</p>
    ${allows('edit') && html`<p><button type="button" class="button primary" onClick=${() => attempt(() => undelete(job.name), `${job.name} is back.`)}>Bring back</button></p>`}
  </div>`;
}

/** The runs of an ephemeral job stay for a while after it has deleted itself. */
function KeptRuns({ name, beat }) {
  const { data, error } = useLoad((signal) => get('executions', { job: name, limit: 5, output_size_limit: 0, last_line: true }, { signal }), [name, beat]);
  if (error) return html`<${Failure} error=${error} />`;
  return data?.length > 0 && html`<${Card} title="Last runs" flush aside=${html`<a href=${href(['runs'], { job: name })}>all runs</a>`}>
    <${RunList} runs=${data} withJob=${false} />
  <//>`;
}

/** `now`: the current definition, or null if the job is deleted. */
function BringBack({ name, version, now, zone, onClose }) {
  const current = useLoad((signal) => (now ? fetchCurrent(name, signal) : Promise.resolve({ source: '', headers: { 'If-None-Match': '*' } })), [name]);
  const [faults, setFaults] = useState([]);
  const body = now ? { ...version.job, shadow: now.shadow } : version.job; // its old scheduler may have stopped or begun since
  const changes = now ? differences(now, body) : {};
  const time = show(version.at, 'full', zone);
  const { source, headers } = current.data ?? {};
  const save = async () => {
    try {
      await ask('PUT', jobPath(name), { body, query: source ? { take: 'true' } : {}, headers });
    } catch (error) {
      if (error.status === 412) return setFaults([{ field: '', message: 'Somebody has just changed the job. Close this and look at their change first.' }]);
      return setFaults(faultsOf(error));
    }
    toast(`${name} is as it was on ${time}.`);
    onClose();
    return go(['jobs', name]);
  };
  return html`<${Dialog} title="Bring back the version of ${time}?" onClose=${onClose}>
    ${!now ? html`<p>This creates the job again.${body.disabled || body.shadow ? '' : ' It runs when it is next due.'}</p>`
      : Object.keys(changes).length ? html`<${Difference} changes=${changes} />` : html`<p>The job has not changed since then.</p>`}
    ${now && html`<${EndedRuns} before=${now} after=${body} />`}
    ${source && html`<p class="tone-warn">This job comes from ${source} on the servers. Bringing back a version detaches the job: the directory no longer changes it.</p>`}
    ${current.error && html`<${Failure} error=${current.error} />`}
    ${faults.length > 0 && html`<div class="error-box" role="alert">${faults.map(({ field, message }) => html`<p key=${field}>${field} ${message}</p>`)}</div>`}
    <div class="actions"><button type="button" class="button" onClick=${onClose}>Cancel</button>
      <button type="button" class="button primary" disabled=${!current.data || (now && !Object.keys(changes).length)} onClick=${save}>Bring back</button></div>
  <//>`;
}

async function fetchCurrent(name, signal) {
  const response = await ask('GET', jobPath(name), { signal });
  return { source: (await response.json()).source, headers: { 'If-Match': response.headers.get('ETag') } };
}
