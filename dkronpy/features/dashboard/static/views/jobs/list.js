// One page of jobs in a table, with actions on those that are selected.
import { html, useEffect, useState } from '../../lib.js';
import { ask, get } from '../../core/api.js';
import { JOBS_PER_PAGE as PAGE } from '../../core/bookmarks.js';
import { useEvents } from '../../core/live.js';
import { useLoad, useThrottled } from '../../core/load.js';
import { route, setQuery } from '../../core/router.js';
import { fetchLatestRuns, isChain } from '../../parts/chain-state.js';
import { Card, Empty, Failure } from '../../parts/page.js';
import { JobsTable } from '../../parts/jobs-table.js';
import { Pager } from '../../parts/pager.js';
import { Bulk } from './bulk.js';

const NAMES_AT_ONCE = 1000;
const MAX_WATCHED_JOBS = 2 * PAGE; // more names may not fit into an address, so the list then hears of all jobs

/** `filters` as the API takes them. `onShown(true)` is called once the jobs are there. A chain is one row, except in a folder, which may only have some of its steps. */
export function JobList({ filters, onShown }) {
  const { sort = 'name', order = 'ASC', page = '1' } = route.value.query;
  const [marked, setMarked] = useState(new Set());
  const number = Math.max(Number.parseInt(page, 10) || 1, 1);
  const matching = { ...filters, fold_chains: !filters.by || null };
  const query = { ...matching, _sort: sort, _order: order, _start: (number - 1) * PAGE, _end: number * PAGE };
  const { data, error, reload, change } = useLoad((signal) => fetchPage(query, signal), [JSON.stringify(query)]);
  useEffect(() => data && onShown?.(true), [data === null]);
  const names = data?.jobs.map((job) => job.name) ?? [];
  const aboutJobs = (path) => (signal) => (names.length ? get(path, { job: names }, { signal }) : Promise.resolve({}));
  const recent = useLoad(aboutJobs('recent'), [names.join('\n')]);
  const heads = data?.jobs.filter(isChain) ?? [];
  const chains = useLoad((signal) => fetchLatestRuns(heads, signal), [heads.map((job) => job.name).join('\n')]);
  const ofChains = heads.flatMap((job) => [job.name, ...job.steps]);
  const watched = [...new Set([...names, ...ofChains])];
  const chainsSoon = useThrottled(chains.refresh, 2000);
  const versions = data?.jobs.map((job) => job.name + job.updated_at).join('\n');
  const told = useLoad(aboutJobs('recipients'), [versions]);
  const schedules = useLoad(aboutJobs('schedule/descriptions'), [versions]);
  const wordsOf = (name) => (schedules.error ? '' : schedules.data?.[name]);
  const soon = useThrottled(() => {
    reload();
    recent.reload();
  }, 1000);
  useEvents(['job', 'execution', 'channel', 'silence'], watched.length > MAX_WATCHED_JOBS ? [] : watched, (name, event) => {
    if (['ready', 'job'].includes(name) || (name === 'execution' && ofChains.includes(event.job_name))) chainsSoon();
    if (name === 'channel') told.reload();
    if (['ready', 'execution', 'silence'].includes(name)) soon();
    if (name !== 'job') return;
    if (event.job) change((old) => ({ ...old, jobs: old.jobs.map((job) => (job.name === event.name ? event.job : job)) }));
    soon();
  });
  return html`
    ${(error ?? chains.error) && html`<${Failure} error=${error ?? chains.error} />`}
    ${data && html`<${Card} flush title="">
      ${data.jobs.length ? html`<${JobsTable} jobs=${data.jobs} chains=${chains.data ?? {}} recent=${recent.data ?? {}} told=${told.data ?? {}} wordsOf=${wordsOf} sort=${sort} order=${order}
          marked=${marked} onMark=${setMarked} />` : html`<${Empty}>${Object.keys(filters).length ? 'No matching jobs.' : 'There are no jobs yet.'}<//>`}
      <${Pager} page=${number} size=${PAGE} total=${data.total} empty=${!data.jobs.length} onPage=${(next) => setQuery({ page: next === 1 ? '' : next })} />
    <//>`}
    ${marked.size > 0 && html`<${Bulk} names=${[...marked]} shown=${names} total=${data?.total ?? 0} findAll=${() => fetchNames(matching)}
      onSelect=${(selected) => setMarked(new Set(selected))} onDone=${reload} />`}`;
}

async function fetchNames(filters) {
  const names = [];
  for (;;) {
    const { jobs } = await fetchPage({ ...filters, _start: names.length, _end: names.length + NAMES_AT_ONCE });
    names.push(...jobs.map((job) => job.name));
    if (jobs.length < NAMES_AT_ONCE) return names;
  }
}

async function fetchPage(query, signal) {
  const response = await ask('GET', 'jobs', { query: { ...query, scripts: 'false' }, signal });
  return { jobs: await response.json(), total: Number(response.headers.get('X-Total-Count')) };
}
