// Where a job runs, chosen from the nodes and tags that exist. It reads and writes the job's `tags` and `every_node`.
import { html } from '../../lib.js';
import { get } from '../../core/api.js';
import { useLoad } from '../../core/load.js';
import { allowing, INTERNAL_TAGS } from '../../parts/node.js';
import { isReady, tagged, tagsOf, whereOf } from './node-tags.js';
import { useSettled } from './preview.js';

const MODES = { one: 'On one of…', node: 'On this node…', each: 'On each of…', all: 'On all nodes' };

/** `hint` helps to choose a single node. */
export function Where({ form, hint = '' }) {
  const allowed = useSettled(JSON.stringify(allowing(form.draft)));
  const { data } = useLoad((signal) => get('nodes', JSON.parse(allowed), { signal }), [allowed]);
  const able = form.executor?.nodes;
  const nodes = (data ?? []).filter((node) => isReady(node) && (able?.includes(node.name) ?? true));
  const { found, shared } = tagged(nodes);
  const byTags = whereOf(form.draft.tags);
  const where = byTags?.mode === 'all' && !form.draft.every_node ? { mode: 'one', tag: shared } : byTags;
  const plain = Object.keys(found).filter((tag) => tag !== shared && !INTERNAL_TAGS.has(tag.split('=')[0])).sort();
  const choices = { one: shared ? [shared, ...plain] : plain, each: plain.filter((tag) => !tag.includes(':')), node: nodes.map(({ name }) => `node=${name}`) };
  const turn = (changed) => form.changeAll({ ...form.draft, tags: tagsOf(changed), every_node: changed.mode === 'all' });
  const choose = (mode) => {
    const kept = where && where.mode !== 'node' && choices[mode]?.includes(where.tag);
    turn({ mode, tag: kept ? where.tag : choices[mode]?.[0] });
  };
  const offered = where?.tag && !choices[where.mode].includes(where.tag) ? [where.tag, ...choices[where.mode]] : choices[where?.mode] ?? [];
  const words = (tag) => (tag === shared && where.mode === 'one' ? 'any node' : where.mode === 'node' ? tag.slice('node='.length) : tag);
  return html`<div class="part">
    <fieldset class="modes"><legend>Where</legend>
      ${Object.entries(MODES).map(([mode, title]) => html`<label key=${mode} class="mode"><input type="radio" name="where" value=${mode} checked=${where?.mode === mode}
        disabled=${mode !== 'all' && !choices[mode].length} onChange=${() => choose(mode)} /><span>${title}</span></label>`)}</fieldset>
    <div class="clicks">
      ${where?.tag && html`<select class="input" aria-label=${where.mode === 'node' ? 'Node' : 'Nodes'} value=${where.tag} onChange=${(event) => turn({ ...where, tag: event.target.value })}>
        ${offered.map((tag) => html`<option key=${tag} value=${tag}>${words(tag)}</option>`)}</select>`}
      ${data && html`<span class="muted" role="status">${told(where, found, nodes.length, shared) || hint}</span>`}
    </div>
  </div>`;
}

function told(where, found, all, shared) {
  if (!where) return 'On the nodes with the tags below.';
  if (!all) return '';
  if (where.mode === 'all') return all === 1 ? 'There is one node.' : `All ${all} nodes run it, each on its own.`;
  const fitting = where.tag ? found[where.tag]?.length ?? 0 : all;
  if (!fitting) return 'No live node matches: runs would wait or be skipped.';
  if (where.mode === 'node') return '';
  if (where.mode === 'each') return `${fitting} of ${all} with ${where.tag}`;
  if (where.tag !== shared) return `1 of ${fitting} with ${where.tag}`;
  return all === 1 ? 'There is one node.' : `1 of ${all} nodes`;
}
