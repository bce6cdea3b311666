// Maps addresses to views. The overview loads with the page, the most used views after it, and the others on demand.
import { computed, effect } from '../lib.js';
import { overview } from '../core/live.js';
import { loading } from '../core/load.js';
import { lazy } from '../parts/lazy.js';
import { SETTINGS, TABS, TIMELINE } from '../parts/tabbed.js';
import { NotFound } from './not-found.js';
import { Overview } from './overview/overview.js';

const MOST_USED = { jobs: () => import('./jobs/jobs.js'), job: () => import('./job/job.js'), run: () => import('./run/execution.js') };
const idle = computed(() => overview.value !== null && !loading.value); // on a slow line, the open view comes first
effect(() => {
  if (idle.value) Object.values(MOST_USED).forEach((load) => load().catch(() => undefined)); // `lazy` tries again, and tells if that fails
});

const Access = lazy(() => import('./access/access.js'), 'Access');
const Activity = lazy(() => import('./activity.js'), 'Activity');
const Calendar = lazy(() => import('./calendars/calendar.js'), 'Calendar');
const CalendarEditor = lazy(() => import('./editor/calendar.js'), 'CalendarEditor');
const Calendars = lazy(() => import('./calendars/calendars.js'), 'Calendars');
const Chain = lazy(() => import('./chain/chain.js'), 'Chain');
const Channel = lazy(() => import('./editor/channel.js'), 'ChannelEditor');
const ClusterSettings = lazy(() => import('./cluster-settings.js'), 'ClusterSettings');
const Compare = lazy(() => import('./compare/compare.js'), 'Compare');
const Comparison = lazy(() => import('./compare/comparison.js'), 'Comparison');
const DeletedJobs = lazy(() => import('./jobs/deleted.js'), 'DeletedJobs');
const Editor = lazy(() => import('./editor/editor.js'), 'Editor');
const Execution = lazy(MOST_USED.run, 'Execution');
const Groups = lazy(() => import('./groups.js'), 'Groups');
const Import = lazy(() => import('./start/import.js'), 'Import');
const Job = lazy(MOST_USED.job, 'Job');
const Jobs = lazy(MOST_USED.jobs, 'Jobs');
const Load = lazy(() => import('./load.js'), 'Load');
const Node = lazy(() => import('./nodes/node.js'), 'Node');
const Nodes = lazy(() => import('./nodes/nodes.js'), 'Nodes');
const Notifications = lazy(() => import('./notifications.js'), 'Notifications');
const Role = lazy(() => import('./editor/role.js'), 'RoleEditor');
const RunComparison = lazy(() => import('./run/compare.js'), 'RunComparison');
const Runs = lazy(() => import('./runs.js'), 'Runs');
const Secrets = lazy(() => import('./secrets.js'), 'Secrets');
const Silence = lazy(() => import('./editor/silence.js'), 'SilenceEditor');
const Timeline = lazy(() => import('./timeline/timeline.js'), 'Timeline');

/** The entries of the navigation. One with `wanted` only appears if that is true of the overview, or while it is open. One that is `apart` begins a group. */
export const VIEWS = [
  { name: 'overview', title: 'Overview', icon: 'overview' },
  { name: 'jobs', title: 'Jobs', icon: 'jobs' },
  { name: 'runs', title: 'Runs', icon: 'runs' },
  TIMELINE,
  { name: 'compare', title: 'Compare', icon: 'compare', wanted: (state) => state?.jobs.shadow || state?.jobs.moving },
  { name: 'notifications', title: 'Notifications', icon: 'bell', apart: true },
  { name: 'activity', title: 'Activity', icon: 'person' },
  { name: 'nodes', title: 'Nodes', icon: 'nodes', apart: true },
  SETTINGS,
];

const FORMS = {
  new: 'jobs', edit: 'jobs', import: 'jobs', deleted: 'jobs', chains: 'jobs', channel: 'notifications', silence: 'notifications', maintenance: 'notifications', calendar: 'calendars', role: 'access',
};

/** The name of the entry that a path belongs to. */
export function entryOf([first = 'overview']) {
  const page = FORMS[first] ?? first;
  return TABS[page]?.entry?.name ?? page;
}

const MANUAL_PAGES = {
  access: 'docs/guides/teams.md',
  activity: 'docs/reference/access-control.md',
  calendars: 'docs/guides/schedule.md',
  channel: 'docs/reference/channels.md',
  compare: 'docs/reference/shadows.md',
  edit: 'docs/reference/job-fields.md',
  groups: 'docs/guides/retries-and-overlap.md',
  import: 'docs/guides/from-cron.md',
  jobs: 'docs/guides/troubleshoot-jobs.md',
  maintenance: 'docs/guides/silences.md',
  new: 'docs/guides/run-a-script.md',
  nodes: 'docs/guides/maintenance.md',
  notifications: 'docs/guides/alerts.md',
  runs: 'docs/guides/troubleshoot-jobs.md',
  secrets: 'docs/guides/secrets.md',
  silence: 'docs/guides/silences.md',
  timeline: 'docs/guides/preview-changes.md',
};

/** The page of the manual that helps with the view at this path. */
export function manualPageOf([first, , third]) {
  if (first === 'chains' || third === 'chain') return 'docs/guides/chains.md';
  return MANUAL_PAGES[first] ?? MANUAL_PAGES[FORMS[first]] ?? 'docs/guides/dashboard.md';
}

/**
 * {component, props, key, need} of the view at this path and query. A new `key` creates the view again. `need`: what the user
 * must be allowed to do, see core/access.js.
 */
export const viewOf = (place) => ({ need: 'view', ...found(place) });

function found({ path, query }) {
  const [first, second, third, fourth] = path;
  const key = path.join('/');
  switch (first) {
    case undefined: return { component: Overview, props: {}, key };
    case 'jobs':
      if (third === 'executions' && fourth) return { component: Execution, props: { job: second, run: fourth.split('-')[0], id: fourth }, key };
      if (third === 'compare' && fourth) return { component: RunComparison, props: { job: second, id: fourth, other: query.with }, key: `${key} ${query.with}` };
      if (third === 'chain' && fourth) return { component: Chain, props: { job: second, run: fourth }, key };
      if (third === 'runs' && fourth) return { component: Execution, props: { job: second, run: fourth }, key };
      return second ? { component: Job, props: { name: second }, key } : { component: Jobs, props: {}, key };
    case 'new': return { component: Editor, props: { from: query.from, after: query.after }, key: `new ${query.from ?? ''} ${query.after ?? ''}`, need: 'edit' };
    case 'import': return { component: Import, props: {}, key, need: 'edit' };
    case 'chains': return { component: second ? Job : NotFound, props: { name: second }, key };
    case 'deleted': return { component: DeletedJobs, props: {}, key };
    case 'edit': return { component: second ? Editor : NotFound, props: { name: second }, key, need: 'edit' };
    case 'runs': return { component: Runs, props: {}, key };
    case 'timeline': return { component: Timeline, props: {}, key };
    case 'compare': return second ? { component: Comparison, props: { name: second }, key } : { component: Compare, props: {}, key };
    case 'notifications': return { component: Notifications, props: {}, key };
    case 'activity': return { component: Activity, props: {}, key };
    case 'channel': return { component: Channel, props: { name: second, kind: query.kind }, key, need: 'edit-all' };
    case 'silence': return { component: Silence, props: { recurs: false }, key, need: 'run' };
    case 'maintenance': return { component: Silence, props: { recurs: true }, key, need: 'run' };
    case 'nodes': return second ? { component: Node, props: { name: second }, key } : { component: Nodes, props: {}, key };
    case 'groups': return { component: Groups, props: {}, key };
    case 'calendars': return second ? { component: Calendar, props: { name: second }, key } : { component: Calendars, props: {}, key };
    case 'calendar': return { component: CalendarEditor, props: { name: second }, key, need: 'edit-all' };
    case 'cluster': return { component: ClusterSettings, props: {}, key, need: TABS.cluster.need };
    case 'load': return { component: Load, props: {}, key };
    case 'secrets': return { component: Secrets, props: {}, key, need: TABS.secrets.need };
    case 'access': return { component: Access, props: { tab: second }, key: first, need: TABS.access.need };
    case 'role': return { component: Role, props: { name: second }, key, need: 'admin' };
    default: return { component: NotFound, props: {}, key };
  }
}
