// Which jobs lack nodes without one node: asked before a drain, and shown while the node is out of service.
import { html } from '../../lib.js';
import { get, post } from '../../core/api.js';
import { useLoad } from '../../core/load.js';
import { href } from '../../core/router.js';
import { now, relative, show, span } from '../../core/time.js';
import { counted } from '../../core/words.js';
import { attempt, Dialog } from '../../parts/dialog.js';
import { nodePath } from '../../parts/node-actions.js';
import { Card, Failure } from '../../parts/page.js';

const FRESH = 15_000;

/** Loads again as time passes, because fires do. */
const useImpact = (name) => useLoad((signal) => get(`${nodePath(name)}/impact`, {}, { signal }), [name, Math.floor(now.value / FRESH)]);

export function DrainDialog({ name, onDone, onClose }) {
  const { data: impact, error } = useImpact(name);
  const drain = async () => {
    if (await attempt(() => post(`${nodePath(name)}/drain`), `${name} is drained.`)) onDone();
  };
  const stopped = impact?.no_node_total > 0;
  return html`<${Dialog} title="Drain ${name}" onClose=${onClose}>
    <p>Current runs continue. ${name} gets no new ones until you undrain it.</p>
    ${error && html`<${Failure} error=${error} />`}
    <div class="stack" role="status">
      ${!impact && !error && html`<p class="muted">Looking for jobs that need it…</p>`}
      ${impact && !stopped && html`<p>No job loses its last node.</p>`}
      ${stopped && html`<p class="tone-warn"><strong>${counted(impact.no_node_total, 'job')} will have no node.</strong></p>`}
    </div>
    ${stopped && html`<${Impacted} listed=${impact.no_node} total=${impact.no_node_total} label="Jobs without a node" waiting />`}
    ${impact?.fewer_nodes_total > 0 && html`<details><summary>${counted(impact.fewer_nodes_total, 'job')} will run on fewer nodes</summary>
      <${Impacted} listed=${impact.fewer_nodes} total=${impact.fewer_nodes_total} label="Jobs with fewer nodes" /></details>`}
    <div class="actions">
      <button type="button" class="button" autofocus onClick=${onClose}>Cancel</button>
      <button type="button" class="button ${stopped ? 'danger' : 'primary'}" disabled=${!impact && !error} onClick=${drain}>${stopped ? 'Drain anyway' : 'Drain'}</button>
    </div>
  <//>`;
}

/** The jobs that only this node could run. Their runs don't wait for one that has left. */
export function Stranded({ node }) {
  const { data: impact, error } = useImpact(node.name);
  if (error) return html`<${Failure} error=${error} />`;
  if (!impact?.no_node_total) return null;
  const total = impact.no_node_total;
  return html`<${Card} title="${counted(total, 'job')} ${total === 1 ? 'has' : 'have'} no node">
    <${Impacted} listed=${impact.no_node} total=${total} label="Jobs without a node" waiting=${['alive', 'failed'].includes(node.status)} />
  <//>`;
}

/** With `waiting`, it says what becomes of each job's runs. */
function Impacted({ listed, total, label, waiting = false }) {
  return html`${waiting && html`<p class="muted">Their runs wait for the node as long as shown. Then they are missed.</p>`}
  <div class="impacted" role="group" aria-label=${label} tabindex="0">
    <table class="table">
      <thead><tr><th scope="col">Job</th><th scope="col">Next due</th>${waiting && html`<th scope="col">Waits</th>`}</tr></thead>
      <tbody>${listed.map(({ name, next, wait }) => html`<tr key=${name}>
        <td><a href=${href(['jobs', name])}>${name}</a></td>
        <td>${next ? html`<time datetime=${next} title=${show(next)}>${relative(next)}</time>` : html`<span class="muted">not scheduled</span>`}</td>
        ${waiting && html`<td>${wait ? span(wait * 1000) : 'no'}</td>`}
      </tr>`)}</tbody>
    </table>
    ${total > listed.length && html`<p class="muted small">And ${(total - listed.length).toLocaleString('en')} more.</p>`}
  </div>`;
}
