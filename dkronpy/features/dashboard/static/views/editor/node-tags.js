// The tags that choose a job's nodes. The first page needs them too, and must not load the form for that.
import { get } from '../../core/api.js';

/** {mode, and the tag as KEY=VALUE} for a job's tags; null if they say more than can be chosen in the form. @param {Record<string, string> | null} tags */
export function whereOf(tags) {
  const entries = Object.entries(tags ?? {});
  if (!entries.length) return { mode: 'all' };
  const [[key, text]] = entries;
  const [, value, count] = /^(.*?)(?::(\d+))?$/s.exec(String(text)) ?? [];
  if (entries.length > 1 || (count && count !== '1')) return null;
  if (key === 'node') return { mode: 'node', tag: `node=${value}` };
  return { mode: count ? 'one' : 'each', tag: `${key}=${value}` };
}

/** @param {{mode: string, tag: string}} where */
export function tagsOf({ mode, tag }) {
  if (mode === 'all') return {};
  const equals = tag.indexOf('=');
  const value = tag.slice(equals + 1);
  return { [tag.slice(0, equals)]: mode === 'one' || value.includes(':') ? `${value}:1` : value }; // what follows the last colon is a count
}

/** The names of the nodes with each tag, as {KEY=VALUE: [names]}, and a tag that all of them have. @param {{name: string, tags: Record<string, string>}[]} nodes */
export function tagged(nodes) {
  /** @type {Record<string, string[]>} */
  const found = {};
  for (const { name, tags } of nodes) {
    for (const [key, value] of Object.entries(tags)) (found[`${key}=${value}`] ??= []).push(name);
  }
  const shared = ['region', 'dc', 'dkron_server'].flatMap((key) => Object.keys(found).filter((tag) => tag.startsWith(`${key}=`)))
    .find((tag) => found[tag].length === nodes.length);
  return { found, shared };
}

/** @param {{status: string, drained: boolean}} node */
export const isReady = (node) => node.status === 'alive' && !node.drained;

/** The tags of a job that runs once: on any node if all of them share a tag, otherwise on any server. @param {AbortSignal} signal */
export async function oneNode(signal) {
  const { shared } = tagged((await get('nodes', {}, { signal })).filter(isReady));
  return tagsOf({ mode: 'one', tag: shared ?? 'dkron_server=true' });
}
