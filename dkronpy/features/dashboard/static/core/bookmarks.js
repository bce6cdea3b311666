// Translates the addresses of Dkron's dashboard, which people have in their bookmarks, runbooks and alerts.

/** The number of jobs on a page of the list. */
export const JOBS_PER_PAGE = 50;

const VIEWS = new Map([
  ['busy', { path: ['runs'], query: { status: 'running' } }],
  ['executions', { path: ['runs'], query: {} }],
  ['members', { path: ['nodes'], query: {} }],
  ['settings', { path: ['groups'], query: {} }],
  ['login', { path: [], query: {} }],
]);

/** The {path, query} that stands for an address of Dkron's here; undefined for all others. For `#/jobs/create`, see job.js. */
export function fromDkron({ path, query }) {
  const [view, job, ...rest] = path;
  if (view !== 'jobs') return VIEWS.get(view);
  if (!job) return 'filter' in query || 'perPage' in query ? { path, query: listQuery(query) } : undefined;
  if (rest.join('/') === 'show') return { path: [view, job], query: {} };
  if (['show/executions', 'executions'].includes(rest.join('/'))) return { path: [view, job], query: { tab: 'runs' } };
  return undefined;
}

/** The page is the one with the job that came first on Dkron's. */
function listQuery({ filter, sort, order, page, perPage }) {
  const { q, status, disabled } = parsed(filter);
  const before = ((Number(page) || 1) - 1) * (Number(perPage) || 10);
  return {
    q,
    status: [status, { true: 'disabled', false: 'enabled' }[disabled]].filter(Boolean).join(),
    sort: sort === 'id' ? '' : sort,
    order: order === 'DESC' ? order : '',
    page: before >= JOBS_PER_PAGE ? Math.floor(before / JOBS_PER_PAGE) + 1 : '',
  };
}

function parsed(filter) {
  try {
    return JSON.parse(filter) ?? {};
  } catch {
    return {}; // none, or cut off: Dkron then shows all jobs, too
  }
}
