// A node's state, its tags and its limits.
import { html } from '../lib.js';
import { Icon } from './icons.js';

const STATES = { alive: ['good', 'check', 'Alive'], failed: ['bad', 'cross', 'Down'], leaving: ['warn', 'send', 'Leaving'], left: ['quiet', 'power', 'Left'] };

export function NodeState({ node }) {
  const ended = node.revoked && ['quiet', 'lock', node.revoked.removed ? 'Removed' : 'Revoked'];
  const drained = node.drained && node.status === 'alive' && ['warn', 'pause', 'Drained'];
  const [tone, icon, word] = ended || drained || (STATES[node.status] ?? ['quiet', 'question', node.status]);
  return html`<span class="state tone-${tone}"><${Icon} name=${icon} />${word}</span>`;
}

/** How the node is connected. */
export const addressOf = (node) => (node.connection === 'outbound' ? `dials out${node.address && ` from ${node.address}`}` : node.address);

/** Tags that say something about a node, not what it is for. */
export const INTERNAL_TAGS = new Set(['node', 'server', 'version', 'rpc_addr', 'port', 'http_addr', 'http_scheme', 'dkron_version', 'dkron_rpc_addr', 'dkron_executors', 'dkron_store', 'dkron_timezone', 'dkron_connection', 'dkron_protocol']);

/** Tags that every node has, which are hidden. */
const DULL = new Set([...INTERNAL_TAGS, 'dkron_server', 'role']);

export function Tags({ tags, all = false }) {
  const shown = Object.entries(tags ?? {}).filter(([key, value]) => all || !DULL.has(key) || (key === 'role' && value !== 'dkron'));
  return html`<span class="row node-tags">${shown.map(([key, value]) => html`<span key=${key} class="pill">${key}=${value}</span>`)}</span>`;
}

const listed = (names) => (names.length > 8 ? `${names.slice(0, 8).join(', ')} and ${names.length - 8} more` : names.join(', '));

/** What a node is reserved for, in words; '' if it has no limits. */
export function limitsOf({ limits }) {
  if (!limits) return '';
  const { users, executors, commands } = limits;
  if (executors?.length === 0) return 'no jobs';
  return [
    users && (users.length ? `only as ${listed(users)}` : 'only as the agent’s user'),
    executors && `only ${listed(executors)}`,
    commands !== null && (commands === 1 ? 'only 1 command' : commands ? `only ${commands} commands` : 'no commands'),
  ].filter(Boolean).join('; ');
}

/** The query of `GET nodes` that leaves out the nodes whose limits forbid a job. */
export const allowing = (job) => ({ executor: job.executor ?? '', su: job.executor_config?.su ?? '' });
