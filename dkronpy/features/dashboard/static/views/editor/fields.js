// The fields of the job form. `path` is the place of the value in the definition, and also how the
// server names the field in errors; `part` names a section with a component of its own. A `quiet` field doesn't open its section.
import { whereOf } from './node-tags.js';

const shell = (draft) => draft.executor === 'shell';
const http = (draft) => draft.executor === 'http';
/** A job that runs elsewhere needs no such section, but what it has there would be saved, so it stays in view. */
const hereOrWith = (field) => (draft) => draft.executor !== 'external' || Object.keys(draft[field] ?? {}).length > 0;

/** An empty script counts, because somebody is about to write it. A job that has both runs its command. */
export const hasScript = ({ executor_config: config }) => typeof config?.script === 'string' && !config.command;

/** Whether an executor's option, which is text, is on. */
export const isTrue = (option) => ['1', 't', 'true'].includes(String(option).toLowerCase());

/** What jobs always can run. The form has fields of its own for it; options.js makes those of other executors. */
export const EXECUTORS = { shell: 'a command or script', http: 'an HTTP request', external: 'nothing: the job runs elsewhere, and its hosts report it' };

/** The fields that say which request it is. */
export const REQUEST = [
  { path: 'executor_config.method', label: 'Method', kind: 'text', when: http, required: true, placeholder: 'GET' },
  { path: 'executor_config.url', label: 'URL', kind: 'text', when: http, required: true },
];

/** The folded sections. `hint`: what can be set there; `paths`: the values of a `part`. */
export const SECTIONS = [
  {
    title: 'About', hint: 'title, owner, notes, metadata',
    fields: [
      { path: 'displayname', label: 'Title', kind: 'text', wide: true, help: 'Shown with the name.', quiet: true },
      { path: 'owner', label: 'Owner', kind: 'text' },
      { path: 'owner_email', label: 'Owner’s email', kind: 'text' },
      { path: 'notes', label: 'Notes', kind: 'prose', rows: 5, help: 'What people should know about the job, such as what to do when it fails. In Markdown.' },
      { path: 'metadata', label: 'Metadata', kind: 'pairs', help: 'key=value, one per line.' },
    ],
  },
  {
    title: 'Command options', hint: 'environment, user, limits, timeout', when: (draft) => shell(draft) || http(draft),
    fields: [
      { path: 'executor_config.env', kind: 'environment', when: shell },
      { path: 'executor_config.env_file', label: 'Environment file', kind: 'text', mono: true, wide: true, when: shell, help: 'The path of a file on the node, with a NAME=value on each line. Each run reads it.' },
      { path: 'executor_config.cwd', label: 'Working directory', kind: 'text', mono: true, when: shell },
      { path: 'executor_config.su', label: 'User', kind: 'text', when: shell, help: 'user or user:group; the agent must be allowed to change users.' },
      { path: 'executor_config.mem_limit', label: 'Memory limit', kind: 'text', when: shell, help: 'Such as 512MB. The job is killed if it uses more.' },
      { path: 'executor_config.cpu_limit', label: 'Processor limit', kind: 'text', when: shell, help: 'How many processors it may keep busy, such as 0.5.' },
      { path: 'executor_config.max_processes', label: 'Process limit', kind: 'text', when: shell, help: 'The most processes and threads at once.' },
      { path: 'executor_config.nice', label: 'Nice value', kind: 'text', when: shell, help: 'From -20 (highest priority) to 19 (lowest).' },
      { path: 'executor_config.ulimits', label: 'Limits of each process', kind: 'text', mono: true, wide: true, when: shell, help: 'With the names and units of prlimit, such as nofile=1024:4096,core=unlimited.' },
      { path: 'executor_config.headers', label: 'Headers', kind: 'text', mono: true, wide: true, when: http, help: 'A JSON list: ["Accept: text/plain"]' },
      { path: 'executor_config.body', label: 'Body', kind: 'lines', when: http },
      { path: 'executor_config.expectCode', label: 'Expected codes', kind: 'text', when: http, help: 'Such as 200,201. Default: any 2xx.' },
      { path: 'executor_config.expectBody', label: 'Expected body', kind: 'text', mono: true, when: http, help: 'A regular expression.' },
      { path: 'executor_config.signingSecret', label: 'Signing secret', kind: 'text', mono: true, wide: true, when: http, help: 'Signs each call as Standard Webhooks specifies: {{secret: NAME}} or whsec_…, or several with blanks between them. {{secret: (hidden)}} keeps the stored value.' },
      { path: 'executor_config.maxCallsPerHost', label: 'Calls per host', kind: 'text', when: http, help: 'The most calls that each node has in flight to this host. Further ones wait.' },
      { path: 'executor_config.timeout', label: 'Timeout', kind: 'text', help: 'Such as 10m.' },
    ],
  },
  { title: 'Parameters', hint: 'variables that can be set for each run', part: 'parameters', paths: ['parameters'], when: hereOrWith('parameters') },
  { title: 'More schedules and limits', hint: 'spread, first and last day, disabled, shadow', part: 'schedules', paths: ['schedules', 'spread', 'starts_at', 'expires_at', 'disabled', 'shadow', 'ephemeral'] },
  { title: 'Exclusions', hint: 'calendars and times when it doesn’t run', part: 'exclusions', paths: ['calendars', 'blackouts'] },
  {
    title: 'Nodes', hint: 'several tags, waiting for a node', when: hereOrWith('tags'),
    fields: [
      { path: 'tags', label: 'Node tags', kind: 'pairs', help: 'key=value, one per line. role=web:2 runs on two matching nodes. role=web runs on all of them.', quiet: (tags) => whereOf(tags) !== null },
      { path: 'same_node', label: 'Run on the same node as the parent job', kind: 'flag' },
      { path: 'wait_for_target', label: 'Wait for a node', kind: 'text', help: 'How long a run waits for a matching node, such as 5m.' },
    ],
  },
  {
    title: 'Rollout', hint: 'all its nodes start at once', when: hereOrWith('rollout'),
    fields: [
      { path: 'rollout', label: 'Let the nodes of a run take turns, in the order of their names', kind: 'switch', on: { at_once: 1, stop_after: null } },
      { path: 'rollout.at_once', label: 'Nodes at a time', kind: 'text', placeholder: '1', when: (draft) => Boolean(draft.rollout), help: 'A number, or a percentage such as 25%.' },
      { path: 'rollout.stop_after', label: 'Stop after failed nodes', kind: 'number', when: (draft) => Boolean(draft.rollout), help: 'The nodes that still wait are then skipped. If it is empty, the rollout goes on.' },
    ],
  },
  {
    title: 'Overlap, retries and catch-up', hint: 'runs may overlap, no retries',
    when: (draft) => hereOrWith('concurrency_groups')(draft) || draft.retries > 0,
    fields: [
      {
        path: 'concurrency', label: 'If the previous run is still in progress', kind: 'choice', ifEmpty: 'allow',
        choices: { allow: 'run anyway', forbid: 'skip the new run', queue_one: 'queue one run', queue_newest: 'queue only the newest run', queue: 'queue the new run', cancel_other: 'end the previous run first', replace: 'kill the previous run first' },
      },
      { path: 'concurrency_groups', label: 'Concurrency groups', one: 'Group', kind: 'names', of: 'group', most: 10, help: 'The job runs when one of them has room. Of those that count on each node, it needs all.' },
      { path: 'priority', label: 'Priority', kind: 'number', help: 'From −100 to 100. Higher goes first when jobs wait for the same group.' },
      { path: 'queue_limit', label: 'Queue limit', kind: 'number' },
      { path: 'retries', label: 'Retries', kind: 'number' },
      { path: 'retry.initial', label: 'First retry after', kind: 'text' },
      { path: 'retry.maximum', label: 'Longest retry delay', kind: 'text', help: 'Delays stop growing at this length.' },
      { path: 'retry.on', label: 'Retry on', kind: 'choice', choices: { same: 'the same node', any: 'any matching node' } },
      { path: 'catchup.window', label: 'Catch-up window', kind: 'text', help: 'How late a run may still start, such as 10m. By default, half the time to the next run, from 1m to 12h.' },
      { path: 'catchup.policy', label: 'Late runs to start', kind: 'choice', choices: { all: 'all', latest: 'only the latest', none: 'none' } },
    ],
  },
  {
    title: 'Approval', hint: 'runs start without one', when: hereOrWith('approval'),
    fields: [
      { path: 'approval.role', label: 'Role that approves each run', kind: 'role', none: 'none: runs start without approval', switches: 'approval', help: 'Administrators may always answer.' },
      { path: 'approval.timeout', label: 'Wait for an answer', kind: 'text', when: (draft) => Boolean(draft.approval), help: 'How long a run waits, such as 4h. By default, one day.' },
    ],
  },
  {
    title: 'Chain', hint: 'it is no step of a chain', when: (draft) => draft.executor !== 'external' && !(draft.chain && draft.first_step),
    fields: [
      { path: 'chain', label: 'Step of the chain', kind: 'text', empty: '', help: 'Steps share the parameters, data and files of a run. Applying the chain’s file deletes the steps that it lacks.' },
      {
        path: 'on', label: 'It runs', kind: 'choice', when: (draft) => draft.chain || (draft.on ?? 'success') !== 'success',
        choices: { success: 'if its parents have succeeded', failure: 'if an earlier step has failed', always: 'whatever became of the earlier steps' },
      },
    ],
  },
  { title: 'Notifications', hint: 'as the channels’ rules say', part: 'notify', paths: ['notify', 'grace', 'expected'] },
];

/** Fields that the server adds and users can't set. */
const TOLD = ['id', 'success_count', 'error_count', 'last_success', 'last_error', 'dependent_jobs', 'status', 'check', 'next', 'created_at', 'updated_at', 'running', 'waiting', 'missed_count', 'last_missed', 'usual_seconds', 'source', 'removed_from', 'applied_set', 'pruned', 'flapping', 'silenced', 'taken_by', 'blocked_by', 'outage', 'retired', 'unfinished_steps'];

/** Copy a record without some of its fields. */
export const without = (record, fields) => Object.fromEntries(Object.entries(record).filter(([field]) => !fields.includes(field)));

/** The fields of a job that users can set. */
export const definitionOf = (job) => without(job, TOLD);

/** The defaults of a job. */
export const BLANK = Object.freeze({
  name: '', displayname: '', owner: '', owner_email: '', notes: '', schedule: '0 3 * * *', timezone: '', tags: {}, metadata: {}, disabled: false,
  shadow: false, ephemeral: false, executor: 'shell', executor_config: { command: '', shell: 'true' }, concurrency: 'allow', concurrency_groups: [],
  retries: 0, catchup: { window: null, policy: 'all' }, retry: { initial: '1s', maximum: '5m', on: 'same' }, calendars: [], blackouts: [], schedules: [], parameters: [], priority: 0, queue_limit: 100,
  chain: '', first_step: false, on: 'success',
  notify: { to: null, on: ['failure', 'recovery'], every: '1d', after: '', level: 'normal', escalate: null, output: false }, grace: '1m', expected: '0s',
});

export function valueAt(draft, path) {
  return path.split('.').reduce((value, key) => value?.[key], draft);
}

/** The list at a path of the draft, or [] if there is something else. */
export const listAt = (draft, path) => {
  const found = valueAt(draft, path);
  return Array.isArray(found) ? found : [];
};

/** Copy the draft with another value at a path; numbers in it are list indexes. undefined removes the field. */
export function withValue(draft, path, value) {
  const [first, ...rest] = path.split('.');
  const changed = Array.isArray(draft) ? [...draft] : typeof draft === 'object' ? { ...draft } : {};
  if (rest.length) changed[first] = withValue(draft[first] ?? {}, rest.join('.'), value);
  else if (value === undefined) delete changed[first];
  else changed[first] = value;
  return changed;
}
