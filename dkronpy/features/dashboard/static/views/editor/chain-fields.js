// Which fields belong to a chain as a whole, and which to its steps. `client/short_form.py` has the server's lists.
import { html } from '../../lib.js';
import { href } from '../../core/router.js';
import { isChain } from '../../parts/chain-state.js';
import { without } from './fields.js';

const HEAD_FIELDS = [
  'schedule', 'schedules', 'depends_on', 'parent_job', 'spread', 'calendars', 'blackouts', 'hash', 'hash_id', 'starts_at', 'expires_at', 'catchup',
  'disabled', 'ephemeral', 'approval', 'displayname', 'concurrency',
];
const SHARED_FIELDS = ['parameters', 'timezone', 'owner', 'owner_email', 'metadata', 'notify', 'grace', 'retention', 'priority', 'queue_limit', 'notes', 'shadow', 'intended'];
const OF_CHAIN = new Set(['name', 'steps', 'expected', ...HEAD_FIELDS, ...SHARED_FIELDS]);

/** Whether a job can have the field at this path. @param {any} job @param {string} path */
export function canHave(job, path) {
  const [field] = path.split('.');
  if (isChain(job)) return OF_CHAIN.has(field);
  if (!job.chain) return true;
  return !(job.first_step ? HEAD_FIELDS : ['schedule', 'schedules']).includes(field);
}

/** @param {any} job */
export const withOwnFields = (job) => without(job, Object.keys(job).filter((field) => !canHave(job, field)));

/** Says where the fields are that this form lacks. @param {{draft: any}} props */
export function OtherFields({ draft }) {
  if (isChain(draft)) return html`<p class="muted">Each step has its own form, with its command, nodes, owner and notifications.</p>`;
  return draft.chain && draft.first_step
    && html`<p class="muted">This step begins its chain. The schedule, overlap and approval are in <a href=${href(['edit', draft.chain])}>the form of ${draft.chain}</a>.</p>`;
}
