// The state of the cluster, and the list of its nodes.
import { html } from '../../lib.js';
import { may } from '../../core/access.js';
import { get } from '../../core/api.js';
import { connection, overview, useEvents } from '../../core/live.js';
import { useLoad, useThrottled } from '../../core/load.js';
import { href, route, setQuery } from '../../core/router.js';
import { show, span } from '../../core/time.js';
import { Icon } from '../../parts/icons.js';
import { lazy } from '../../parts/lazy.js';
import { Card, Failure, Heading } from '../../parts/page.js';
import { addressOf, limitsOf, NodeState, Tags } from '../../parts/node.js';

const AddMachine = lazy(() => import('./add.js'), 'AddMachine');

export function Nodes() {
  const { data, error, reload } = useLoad((signal) => get('nodes', {}, { signal }), []);
  const soon = useThrottled(reload, 1000);
  useEvents(['execution', 'drain'], [], (name) => name !== 'pause' && soon()); // includes 'overview', which is sent when nodes join or leave
  const most = Math.max(...(data ?? []).map((node) => node.running), 1);
  return html`<${Heading} title="Nodes">
      ${may('admin') && html`<button type="button" class="button primary" onClick=${() => setQuery({ dialog: 'add' })}><${Icon} name="plus" />Add a machine</button>`}
    <//>
    ${route.value.query.dialog === 'add' && may('admin') && html`<${AddMachine} onClose=${() => setQuery({ dialog: '' })} />`}
    ${overview.value && connection.value !== 'lost' && html`<${ClusterFacts} state=${overview.value} />`}
    ${error && html`<${Failure} error=${error} />`}
    ${data && html`<${Card} flush title=""><div class="scroll"><table class="table as-cards">
      <thead><tr>${['Node', 'State', 'Role', 'Version', 'Running', 'Tags'].map((title) => html`<th key=${title} scope="col">${title}</th>`)}</tr></thead>
      <tbody>${data.map((node) => html`<tr key=${node.name}>
        <td class="first"><a class="name opens" href=${href(['nodes', node.name])}>${node.name}</a><div class="muted small">${addressOf(node)}${node.away_since && !node.revoked && `, away since ${show(node.away_since)}`}</div></td>
        <td><${NodeState} node=${node} /></td>
        <td>${node.leader ? html`<span class="pill busy">leader</span>` : node.server ? 'server' : 'agent'}</td>
        <td>${node.version}</td>
        <td><span class="meter"><meter min="0" max=${most} value=${node.running} aria-label="Runs on ${node.name}"></meter> ${node.running}${node.ordered ? html` <span class="muted">+${node.ordered} starting</span>` : ''}</span></td>
        <td class="wide"><${Tags} tags=${node.tags} />${node.limits && html`<div class="muted small">Runs ${limitsOf(node)}</div>`}</td>
      </tr>`)}</tbody>
    </table></div><//>`}`;
}

function ClusterFacts({ state }) {
  const { leader, lag } = state;
  const scheduling = state.store !== 'ok' ? ['not known', 'bad'] : !leader ? ['stopped', 'bad'] : state.pause.paused ? ['paused', 'warn'] : lag > 0.5 ? [`${span(lag * 1000)} behind`, 'warn'] : ['up to date'];
  const facts = [
    ['Scheduling', ...scheduling],
    ['Leader', leader ?? 'none', !leader && 'bad'],
    ['Epoch', state.epoch],
    ['Store', `${state.backend}, ${state.store}`, state.store !== 'ok' && 'bad'],
    ['History', state.history, state.history !== 'ok' && 'bad'],
  ];
  return html`<dl class="cluster-facts">${facts.map(([name, value, tone]) => html`<div key=${name}><dt>${name}</dt><dd class=${tone ? `tone-${tone}` : ''}>${value}</dd></div>`)}</dl>`;
}
