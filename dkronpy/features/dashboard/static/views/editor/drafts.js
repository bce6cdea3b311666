// The drafts with which the job form begins.
import { VIEWER } from '../../core/time.js';
import { isChain } from '../../parts/chain-state.js';
import { takePasted } from '../start/paste.js';
import { BLANK } from './fields.js';
import { oneNode } from './node-tags.js';
import { cleanScript } from './script/text.js';
import { hasShellText } from './strict.js';

/** A new job runs on one node, and follows the clock of whoever writes it. @param {AbortSignal} signal */
export async function freshJob(signal) {
  const job = { ...BLANK, timezone: VIEWER, tags: await oneNode(signal) };
  const script = cleanScript(takePasted());
  return script ? { ...job, executor_config: { script } } : job;
}

/** @param {Record<string, unknown>} values @param {string[]} keys */
const pick = (values, keys) => Object.fromEntries(Object.entries(values).filter(([key]) => keys.includes(key)));

/** Metadata that says where a job came from. A cutover would take another job with it for the old scheduler's job. */
const ORIGIN = /^(imported_|recorded_with$|nrpe_command$)/;

/** @param {any} job */
const ownMetadata = (job) => Object.fromEntries(Object.entries(job.metadata ?? {}).filter(([key]) => !ORIGIN.test(key)));

/** Without the option, the copy would become strict. @param {any} job */
const sameWay = (job) => hasShellText(job) && { executor_config: { strict: 'false', ...job.executor_config } };

/** A copy of a job, without what identifies that one, and outside its chain. @param {any} job */
export const cloneOf = (job) => ({
  ...job, ...sameWay(job), ...pick(BLANK, ['chain', 'first_step', 'on']), undoes: [], ...(job.first_step && { schedule: '@manually' }),
  name: `${job.name}-copy`, displayname: '', metadata: ownMetadata(job), hash_id: job.hash_id === job.name ? '' : job.hash_id,
});

/** A step that runs after a job. It belongs to the same chain, folder and team, runs in the same place, and notifies the same people. @param {any} parent @param {AbortSignal} signal */
export async function stepAfter(parent, signal) {
  return {
    ...BLANK,
    ...pick(parent, ['owner', 'owner_email', 'timezone', 'notify', 'chain']),
    name: /^.*[-_]/.exec(parent.name)?.[0] ?? '',
    metadata: ownMetadata(parent),
    schedule: '',
    parent_job: parent.name,
    tags: parent.executor === 'external' || isChain(parent) ? await oneNode(signal) : parent.tags,
    every_node: parent.executor !== 'external' && parent.every_node,
    executor_config: { ...BLANK.executor_config, ...(parent.executor === 'shell' && pick(parent.executor_config, ['su', 'cwd', 'env_file'])) },
  };
}
