// What is set in each section of the job form, in a few words.
import { rolloutWords, targetWords } from '../../core/targets.js';
import { show } from '../../core/time.js';
import { BLANK, SECTIONS, valueAt } from './fields.js';

const NOTHING = new Set(['null', '""', '[]', '{}', 'false', '0', '"0s"']);

/** Whether the value at a path of the draft differs from the default. */
export function isSet(draft, path) {
  const text = JSON.stringify(valueAt(draft, path) ?? null);
  return !NOTHING.has(text) && text !== JSON.stringify(valueAt(BLANK, path) ?? null);
}

const OVERLAP = SECTIONS.flatMap(({ fields = [] }) => fields).find(({ path }) => path === 'concurrency');

const count = (list, one) => (list.length === 1 ? `a ${one}` : `${list.length} ${one}s`);
const names = (list) => (Array.isArray(list) ? list : [list]).join(', ');

const WORDS = {
  displayname: (title) => title,
  owner: (owner) => owner,
  notes: () => 'notes',
  metadata: (pairs) => Object.entries(pairs).map(([key, value]) => `${key}=${value}`).join(', '),
  schedules: (list) => count(list, 'further schedule'),
  spread: (length) => `spread over ${length}`,
  starts_at: (time) => `not before ${show(time, 'day')}`,
  expires_at: (time) => `not after ${show(time, 'day')}`,
  disabled: () => 'disabled',
  ephemeral: () => 'deleted after its first success',
  calendars: names,
  blackouts: (list) => count(list, 'blackout'),
  'executor_config.env': () => 'environment',
  'executor_config.env_file': (path) => `variables from ${path}`,
  'executor_config.cwd': (path) => `in ${path}`,
  'executor_config.su': (user) => `as ${user}`,
  'executor_config.mem_limit': (size) => `at most ${size}`,
  'executor_config.cpu_limit': (number) => `processor limit ${number}`,
  'executor_config.max_processes': (number) => `process limit ${number}`,
  'executor_config.nice': (value) => `nice ${value}`,
  'executor_config.ulimits': (limits) => limits,
  'executor_config.headers': () => 'headers',
  'executor_config.body': () => 'body',
  'executor_config.expectCode': (codes) => `expects ${codes}`,
  'executor_config.expectBody': () => 'expects a text',
  'executor_config.signingSecret': () => 'signed',
  'executor_config.maxCallsPerHost': (number) => `at most ${number} at a time per host`,
  'executor_config.timeout': (length) => `ends after ${length}`,
  parameters: (list) => names(list.map((one) => one?.name)),
  tags: targetWords,
  'approval.role': (role) => `approved by ${role}`,
  rollout: rolloutWords,
  same_node: () => 'on its parent’s node',
  wait_for_target: (length) => `waits up to ${length} for a node`,
  concurrency: (choice) => `if one is still running, ${OVERLAP.choices[choice || OVERLAP.ifEmpty] ?? choice}`,
  concurrency_groups: (list) => `in ${names(list)}`,
  priority: (level) => `priority ${level}`,
  retries: (number) => (Number(number) === 1 ? '1 retry' : `${number} retries`),
  'catchup.window': (length) => `up to ${length} late`,
  notify: ({ to = null, level, after, escalate, output }) => [
    to && `notifies ${to.length ? names(to) : 'nobody'}`, level === 'urgent' && level,
    after && `after ${after}${Number(after) ? ` failure${Number(after) > 1 ? 's' : ''}` : ''}`, escalate && `escalates to ${names(escalate.to)}`,
    output && 'mails its output',
  ].filter(Boolean).join(' · '),
  grace: (length) => `may start ${length} late`,
  expected: (length) => `takes up to ${length}`,
};

/** The words on the paths that are set, or '' if none is. */
export function toldOf(draft, paths) {
  const words = paths.filter((path) => isSet(draft, path)).map((path) => {
    try {
      return WORDS[path]?.(valueAt(draft, path));
    } catch {
      return ''; // the JSON has something else there, which the server will reject
    }
  });
  const text = words.filter(Boolean).join(' · ');
  return text.length > 120 ? `${text.slice(0, 119)}…` : text;
}
