// The jobs that were deleted and can still be brought back.
import { html } from '../../lib.js';
import { may } from '../../core/access.js';
import { ask, get } from '../../core/api.js';
import { useEvents } from '../../core/live.js';
import { useLoad, useThrottled } from '../../core/load.js';
import { byPerson } from '../../core/person.js';
import { href, route, setQuery } from '../../core/router.js';
import { relative, show } from '../../core/time.js';
import { counted } from '../../core/words.js';
import { attempt, confirm } from '../../parts/dialog.js';
import { TextFilter } from '../../parts/filters.js';
import { undelete } from '../../parts/job-actions.js';
import { Card, Empty, Failure, Heading } from '../../parts/page.js';
import { Pager } from '../../parts/pager.js';

/** @typedef {{name: string, chain: string, steps: string[], deleted_at: string, deleted_by: string, expires_at: string}} DeletedJob */

const PAGE_SIZE = 50;

/** Leaves out the steps that come back with their chain. @param {DeletedJob[]} jobs */
function foldChains(jobs) {
  const folded = new Set(jobs.flatMap(({ name, steps }) => steps.map((step) => `${name} ${step}`)));
  return jobs.filter(({ name, chain }) => !folded.has(`${chain} ${name}`));
}

export function DeletedJobs() {
  const { data, error, reload } = useLoad((/** @type {AbortSignal} */ signal) => get('deleted-jobs', {}, { signal }), []);
  const soon = useThrottled(reload, 1000);
  useEvents(['job'], [], (/** @type {string} */ kind) => ['ready', 'job'].includes(kind) && soon());
  const { q = '', page: asked } = route.value.query;
  const jobs = foldChains(data ?? []).filter(({ name, steps }) => [name, ...steps].some((one) => one.includes(q.toLowerCase())));
  const page = Math.max(Math.min(Number.parseInt(asked, 10) || 1, Math.ceil(jobs.length / PAGE_SIZE)), 1);
  const isLast = (/** @type {DeletedJob} */ job) => jobs.find(({ name }) => name === job.name) === job;
  return html`<${Heading} title="Deleted jobs" crumbs=${html`<a href=${href(['jobs'])}>Jobs</a>`}
      aside=${html`<p class="muted small">For 7 days, a job can be brought back with its versions and runs.</p>`} />
    <div class="filters" role="search"><${TextFilter} name="q" label="Search deleted jobs" className="search" /></div>
    ${error && html`<${Failure} error=${error} />`}
    ${data && html`<${Card} flush title="">${jobs.length ? html`<div class="scroll"><table class="table as-cards">
      <thead><tr>${['Job', 'Deleted', 'Kept'].map((title) => html`<th key=${title} scope="col">${title}</th>`)}<th scope="col"><span class="unseen">Actions</span></th></tr></thead>
      <tbody>${jobs.slice((page - 1) * PAGE_SIZE, page * PAGE_SIZE).map((job) => html`<${Row} key=${job.name + job.deleted_at} job=${job} isLast=${isLast(job)} onChange=${reload} />`)}</tbody>
    </table></div><${Pager} page=${page} size=${PAGE_SIZE} total=${jobs.length} onPage=${(/** @type {number} */ to) => setQuery({ page: to })} />`
      : html`<${Empty}>${q ? 'No matching jobs.' : 'No job was deleted in the last 7 days.'}<//>`}<//>`}`;
}

/** @param {{job: DeletedJob, isLast: boolean, onChange: () => void}} props Of several jobs with one name, only the one that `isLast` can come back. */
function Row({ job: { name, steps, deleted_at: deleted, deleted_by: author, expires_at: expires }, isLast, onChange }) {
  /** @type {(act: () => Promise<unknown>, done: string) => Promise<void>} */
  const change = async (act, done) => {
    await attempt(act, done);
    onChange();
  };
  const bringBack = () => change(() => undelete(name), `${name} is back.`);
  const purge = async () => {
    const text = `Delete every deleted job named ${name} for good, with its ${steps.length ? 'steps, ' : ''}versions and runs? This can’t be undone.`;
    if (!(await confirm('Delete for good', text, { action: 'Delete for good', danger: true }))) return;
    await change(() => ask('DELETE', `deleted-jobs/${encodeURIComponent(name)}`), `${name} is gone for good.`);
  };
  return html`<tr>
    <td class="first"><span class="name">${name}</span>${steps.length > 0 && html` <span class="muted small">chain of ${counted(steps.length, 'step')}</span>`}${!isLast && html` <span class="muted small">an earlier job of this name</span>`}</td>
    <td title=${show(deleted)}>deleted ${relative(deleted)}${byPerson(author)}</td>
    <td class="wide muted">kept until ${show(expires, 'short')}</td>
    <td class="acts">${isLast && may('edit') && html`<div class="row">
      <button type="button" class="button" aria-label="Bring back ${name}" onClick=${bringBack}>Bring back</button>
      <button type="button" class="button plain" aria-label="Delete for good: ${name}" onClick=${purge}>Delete for good…</button></div>`}</td>
  </tr>`;
}
