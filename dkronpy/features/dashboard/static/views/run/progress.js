// How far a run on several nodes has come: which nodes are done, work, wait, have failed or were skipped, and why.
import { html } from '../../lib.js';
import { attempt, confirm } from '../../parts/dialog.js';
import { endRuns } from '../../parts/job-actions.js';
import { Card } from '../../parts/page.js';
import { runHref } from '../../parts/runs.js';
import { exitOf, isOpen, reasonOf, Shown, STATES } from '../../parts/state.js';

/** @typedef {{id: string, job_name: string, run_id: string, node_name: string, attempt: number, state: string, retry_of?: string, node_is_away?: boolean}} NodeExecution */

const NAMED_NODES = 24;
const NAMED_REASONS = 5;

const STAGES = [
  { ...STATES.success, word: 'done', states: ['success'] },
  { ...STATES.failed, word: 'failed', states: ['failed', 'timed_out', 'lost'] },
  { ...STATES.killed, word: 'killed', states: ['killed'] },
  { ...STATES.running, word: 'running', states: ['dispatched', 'running'] },
  { ...STATES.queued, word: 'waiting', states: ['queued'] },
  { ...STATES.skipped, tone: 'warn', word: 'skipped', states: ['skipped', 'missed'] },
];

/** The last attempt on each node, by name. A retry on another node takes the place of the one that it repeats. @param {NodeExecution[]} executions */
export function lastAttempts(executions) {
  const retried = new Set(executions.map((one) => `${one.attempt - 1} ${one.retry_of ?? one.node_name}`));
  return executions.filter((one) => one.node_name && !retried.has(`${one.attempt} ${one.node_name}`)).sort((a, b) => a.node_name.localeCompare(b.node_name, 'en', { numeric: true }));
}

/** @param {NodeExecution} execution */
async function endEverywhere({ job_name: job, run_id: run }) {
  const text = 'Nodes that wait don’t start. On the others, its processes get TERM, and KILL if they don’t exit.';
  if (await confirm('End this run on all nodes', text, { action: 'End', danger: true })) await attempt(() => endRuns(job, run), 'Ending the run.');
}

/** `nodes` are the `lastAttempts`, and `current` is the node that the page shows. @param {{nodes: NodeExecution[], current: string, mayEnd: boolean}} props */
export function Progress({ nodes, current, mayEnd }) {
  const end = mayEnd && nodes.some(({ state }) => isOpen(state))
    && html`<button type="button" class="button danger" onClick=${() => endEverywhere(nodes[0])}>End on all nodes</button>`;
  const stages = STAGES.map((stage) => ({ ...stage, nodes: nodes.filter((one) => stage.states.includes(one.node_is_away ? 'queued' : one.state)) })).filter((stage) => stage.nodes.length);
  return html`<${Card} title="Progress on ${nodes.length} nodes" aside=${end} className="progress">
    <div class="split-bar" aria-hidden="true">${stages.map((stage) => html`<span key=${stage.word} style=${{ flex: stage.nodes.length, background: `var(--fill-${stage.tone})` }}></span>`)}</div>
    <ul>${stages.map((stage) => html`<li key=${stage.word}>
      <${Shown} ...${stage} word="${stage.nodes.length} ${stage.word}" />
      <div><${ByReason} nodes=${stage.nodes} current=${current} /></div>
    </li>`)}</ul>
  <//>`;
}

/** @param {{nodes: NodeExecution[], current: string}} props */
function ByReason({ nodes, current }) {
  /** @type {Map<string, NodeExecution[]>} */
  const reasons = new Map();
  for (const one of nodes) {
    const own = one.state === 'success' ? '' : reasonOf(one) || exitOf(one);
    const reason = reasons.has(own) || reasons.size < NAMED_REASONS ? own : 'for other reasons';
    reasons.set(reason, [...reasons.get(reason) ?? [], one]);
  }
  return [...reasons].map(([reason, some]) => html`<p key=${reason} class="row">
    ${some.slice(0, NAMED_NODES).map((one) => html`<a key=${one.id} class="pill" href=${runHref(one)} aria-current=${one.node_name === current ? 'true' : undefined}>${one.node_name}</a>`)}
    <span class="muted">${[some.length > NAMED_NODES && `and ${some.length - NAMED_NODES} more`, reason].filter(Boolean).join(': ')}</span>
  </p>`);
}
