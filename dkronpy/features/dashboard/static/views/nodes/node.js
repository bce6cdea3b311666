// The page of one node: its executions, the jobs that can run there, draining and silences.
import { html, useState } from '../../lib.js';
import { may } from '../../core/access.js';
import { get } from '../../core/api.js';
import { useEvents } from '../../core/live.js';
import { useLoad, useThrottled } from '../../core/load.js';
import { period } from '../../core/period.js';
import { byPerson } from '../../core/person.js';
import { href, route, setQuery } from '../../core/router.js';
import { show } from '../../core/time.js';
import { nodePath, undrain } from '../../parts/node-actions.js';
import { Card, Empty, Facts, Failure, Heading } from '../../parts/page.js';
import { addressOf, limitsOf, NodeState, Tags } from '../../parts/node.js';
import { PeriodFilter } from '../../parts/period.js';
import { StateFilter } from '../../parts/run-filters.js';
import { RunPages } from '../../parts/run-pages.js';
import { SilenceButton, SilenceList, silencesOf } from '../../parts/silences.js';
import { EndingMenu } from './ending.js';
import { DrainDialog, Stranded } from './impact.js';

export function Node({ name }) {
  const path = nodePath(name);
  const { status = '', dialog } = route.value.query;
  const [beat, setBeat] = useState(0);
  const { data: node, error, reload } = useLoad((signal) => get(path, {}, { signal }), [name, beat]);
  const soon = useThrottled(() => setBeat((old) => old + 1), 1000);
  useEvents(['execution', 'drain'], [], (kind, event) => (kind === 'ready' || (kind === 'execution' && event.node_name === name) || (kind === 'drain' && event.node === name)) && soon());
  const close = () => setQuery({ dialog: '' });
  const drained = () => {
    close();
    reload();
  };
  const putBack = async () => {
    await undrain(name);
    reload();
  };
  const silences = silencesOf('nodes', name);
  return html`<${Heading} title=${name} crumbs=${html`<a href=${href(['nodes'])}>Nodes</a>`} aside=${node && html`<${NodeState} node=${node} />`}>
      <a class="button" href=${href(['timeline'], { by: 'node', node: name })}>Timeline</a>
      ${node && !node.revoked && html`<${SilenceButton} kind="nodes" name=${name} />`}
      ${node && may('admin') && !node.revoked && html`<button type="button" class="button" onClick=${node.drained ? putBack : () => setQuery({ dialog: 'drain' })}>${node.drained ? 'Undrain' : 'Drain…'}</button>`}
      ${node && may('admin') && html`<${EndingMenu} node=${node} onChange=${reload} />`}
    <//>
    ${error && html`<${Failure} error=${error} />`}
    ${dialog === 'drain' && node && !node.drained && may('admin') && html`<${DrainDialog} name=${name} onDone=${drained} onClose=${close} />`}
    ${node && html`<div class="stack">
      ${(node.drained || node.status !== 'alive') && html`<${Stranded} key=${name} node=${node} />`}
      ${silences.length > 0 && html`<${Card} title="Silences" flush><${SilenceList} silences=${silences} /><//>`}
      <div class="halves">
        <${Fold} title="Summary"><${Facts} facts=${[
          ['Role', node.leader ? 'server, leader' : node.server ? 'server' : 'agent'], ['Version', node.version], ['Address', addressOf(node)],
          [node.revoked?.removed ? 'Removed' : 'Revoked', node.revoked && `${show(node.revoked.since)}${byPerson(node.revoked.by)}`],
          ['Away', !node.revoked && node.away_since && `since ${show(node.away_since)}`],
          ['Running', node.running], ['Starting', node.ordered || ''],
          ['Drained', node.drained && `since ${show(node.drained.since)}${byPerson(node.drained.by)}`],
          ['Limits', limitsOf(node)],
          ['Tags', html`<${Tags} tags=${node.tags} all />`],
        ]} /><//>
        <${Fold} title="Jobs that can run here" aside=${node.jobs_total > node.jobs.length ? `${node.jobs.length} of ${node.jobs_total}` : node.jobs_total}>
          ${node.jobs.length ? html`<p class="row">${node.jobs.map((job) => html`<a key=${job} class="pill" href=${href(['jobs', job])}>${job}</a>`)}</p>`
            : html`<${Empty}>${node.drained ? 'None: the node is drained.' : 'None.'}<//>`}
        <//>
      </div>
      <section aria-label="Runs"><div class="filters"><h2 class="grow">Runs</h2><${PeriodFilter} /><${StateFilter} /></div>
        <${RunPages} path="executions" query=${{ node: name, status, time: period() }} beat=${beat} withJob /></section>
    </div>`}`;
}

/** A card that is folded on a phone, where the runs would be far down otherwise. */
function Fold({ title, aside, children }) {
  return html`<details class="card" open=${!matchMedia('(max-width: 760px)').matches}>
    <summary><h2>${title}</h2> <span class="muted small">${aside}</span></summary>${children}</details>`;
}
