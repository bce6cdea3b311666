// The nodes that a job's tags choose, in words.
import { counted } from './words.js';

/**
 * Split a job's tag such as `web:2`. Without a count, it takes all nodes.
 * @param {[string, string]} entry
 */
function split([key, text]) {
  const [, value = text, count = Infinity] = /^(.*):(\d+)$/s.exec(text) ?? [];
  return { key, value, count: Number(count) };
}

/**
 * Such as "any one node in the region global", or "every server with disk=ssd".
 * @param {Record<string, string> | null} tags
 */
export function targetWords(tags) {
  const all = Object.entries(tags ?? {}).map(split);
  if (!all.length) return 'all nodes';
  const count = Math.min(...all.map((tag) => tag.count));
  if (count === 0) return 'no node, because a tag has the count 0';
  const node = all.find(({ key }) => key === 'node');
  const region = all.find(({ key }) => key === 'region');
  const server = all.find(({ key, value }) => ['server', 'dkron_server'].includes(key) && value === 'true');
  const others = all.filter((tag) => ![node, region, server].includes(tag)).map(({ key, value }) => `${key}=${value}`);
  const noun = server ? 'server' : 'node';
  const some = { [Infinity]: `every ${noun}`, 1: `any one ${noun}` }[count] ?? `any ${count} ${noun}s`;
  return [node ? `the ${noun} ${node.value}` : some, region && `in the region ${region.value}`, others.length && `with ${others.join(' and ')}`].filter(Boolean).join(' ');
}

/**
 * The same for one tag.
 * @param {string} tag Such as `role=web:1`.
 */
export function tagWords(tag) {
  const [key, ...value] = tag.split('=');
  const words = targetWords({ [key]: value.join('=') });
  return words[0].toUpperCase() + words.slice(1);
}

/**
 * What narrows a job's tags for one run, such as "only on web1, web2".
 * @param {{nodes: string[], tags: Record<string, string>}} only
 */
export function choiceWords({ nodes, tags }) {
  const wanted = Object.entries(tags).map(([key, value]) => `${key}=${value}`).join(' and ');
  return `only on ${nodes.join(', ') || 'nodes'}${wanted && ` with ${wanted}`}`;
}

/**
 * Such as "2 nodes at a time, until 1 node has failed".
 * @param {{at_once?: number | string, stop_after?: number | null}} rollout
 */
export function rolloutWords({ at_once: atOnce = 1, stop_after: stopAfter }) {
  const share = Number(atOnce) ? counted(Number(atOnce), 'node') : `${atOnce} of the nodes`;
  return `${share} at a time, ${stopAfter ? `until ${counted(stopAfter, 'node has', 'nodes have')} failed` : 'also after failures'}`;
}
