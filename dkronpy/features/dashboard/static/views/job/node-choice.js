// The choice of some of a job's nodes for one run: by name, or by tags.
import { html } from '../../lib.js';
import { get } from '../../core/api.js';
import { useLoad } from '../../core/load.js';
import { targetWords } from '../../core/targets.js';
import { allowing } from '../../parts/node.js';
import { FORMATS, Typed } from '../editor/typed.js';

/** @typedef {{nodes: string[], tags: Record<string, string>}} Choice */

/** @type {Choice} */
export const ALL_NODES = { nodes: [], tags: {} };

/** The fields of a request for a run. @param {Choice} choice */
export const fieldsOf = ({ nodes, tags }) => ({ ...(nodes.length > 0 && { nodes }), ...(Object.keys(tags).length > 0 && { tags }) });

/**
 * Shows nothing if the job has no more than one node.
 * @param {{job: {name: string, tags: Record<string, string> | null}, choice: Choice, onChoice: (choice: Choice) => void}} props
 */
export function NodeChoice({ job, choice, onChoice }) {
  const query = { ...allowing(job), ...Object.fromEntries(Object.entries(job.tags ?? {}).map(([key, value]) => [`tags[${key}]`, value])) };
  const { data } = useLoad((/** @type {AbortSignal} */ signal) => get('nodes', query, { signal }), [JSON.stringify(query)]);
  /** @type {string[]} */
  const names = (data ?? []).flatMap((/** @type {{name: string, status: string}} */ node) => (node.status === 'left' ? [] : [node.name]));
  if (names.length < 2) return null;
  const toggle = (/** @type {string} */ name) => onChoice({ ...choice, nodes: names.filter((one) => choice.nodes.includes(one) !== (one === name)) });
  return html`<fieldset class="node-choice"><legend>Only on these nodes</legend>
      <div class="checks">${names.map((name) => html`<label key=${name} class="check">
        <input type="checkbox" checked=${choice.nodes.includes(name)} onChange=${() => toggle(name)} />${name}</label>`)}</div>
      <p class="small muted">Without a choice, it runs as usual${job.tags && `: on ${targetWords(job.tags)}`}.</p>
    </fieldset>
    <div><label for="run-tags">Only on nodes with these tags</label>
      <${Typed} format=${FORMATS.pairs} rows=${1} value=${choice.tags} onValue=${(/** @type {Choice['tags']} */ tags) => onChoice({ ...choice, tags })}
        shared=${{ id: 'run-tags', placeholder: 'key=value, one per line' }} /></div>`;
}
