// The nodes that a job's tags choose, in words.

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
