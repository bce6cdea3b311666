// Roles, as people read them.
import { html } from '../lib.js';
import { href } from '../core/router.js';

const VERBS = { viewer: 'Sees', runner: 'Runs', editor: 'Edits', admin: 'Edits' };

const either = (texts) => texts.join(' or ');
const pairs = (table) => Object.entries(table ?? {}).map(([key, value]) => `${key}=${value}`).join(' and ');

/** What a role allows: `Edits team-a-* as team-a`. */
export function inWords({ level, jobs = [], owners = [], metadata, output, executors = [], users = [], tags, channels = [], concurrency_groups: groups = [] }) {
  const every = !jobs.length && !owners.length && !pairs(metadata);
  const hidden = output === false || (level === 'viewer' && !output);
  const limited = hidden || pairs(tags) || [executors, users, channels, groups].some((names) => names.length); // an administrator could lift any limit
  return [
    every && !limited && level === 'admin' ? 'Manages the cluster and' : VERBS[level], every ? 'all jobs' : either(jobs) || 'jobs',
    owners.length && `of ${either(owners)}`, pairs(metadata) && `with ${pairs(metadata)}`,
    users.length && `as ${either(users)}`, executors.length && `with executor ${either(executors)}`, pairs(tags) && `on nodes with ${pairs(tags)}`,
    groups.length && `in group ${either(groups)}`, channels.length && `that notify ${either(channels)}`,
  ].filter(Boolean).join(' ') + (hidden ? ', but not their output' : '');
}

/** The names of somebody's roles. */
export function RoleNames({ names }) {
  return html`<span class="row">${names.map((name) => html`<a key=${name} class="pill" href=${href(['role', name])}>${name}</a>`)}</span>`;
}
