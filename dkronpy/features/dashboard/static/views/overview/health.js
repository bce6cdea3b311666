// The faults of the cluster and its open alarms. If nothing at all is broken, one line says so.
import { html } from '../../lib.js';
import { connection, lostAt } from '../../core/live.js';
import { inOwnWords } from '../../core/remedies.js';
import { href } from '../../core/router.js';
import { relative, show, span } from '../../core/time.js';
import { counted } from '../../core/words.js';
import { Icon } from '../../parts/icons.js';
import { SilenceButton, Silenced, silencesOf } from '../../parts/silences.js';

const SHOWN = 8;

const sentence = (text) => text[0].toUpperCase() + text.slice(1);

/** Describe the problems of the cluster; [] if it is healthy. */
function faultsOf(state) {
  const faults = state.issues.map(inOwnWords);
  if (!state.issues.length && !state.leader) faults.push('no server is the leader, so no jobs start'); // lasting problems are in the issues
  if (!state.issues.length && state.store !== 'ok') faults.push('the store can’t be reached');
  if (!state.issues.length && state.history !== 'ok') faults.push('the history can’t be reached: jobs still run, and the nodes keep their results');
  if (state.members.failed) faults.push(counted(state.members.failed, 'node is down', 'nodes are down'));
  if (state.lag > 2) faults.push(`scheduling is behind: a run has been due for ${span(state.lag * 1000)}`);
  if (state.alarms.length) faults.push(counted(state.alarms.length, 'open alarm', 'open alarms'));
  return faults;
}

export function Health({ state }) {
  const broken = state.jobs.in_outage > 0;
  if (connection.value === 'lost') {
    return html`<div class="health"><${Verdict} tone="quiet" icon="question" word="Status unknown">
      This page shows what ${state.node} knew at ${show(lostAt.value, 'time')}.${!broken && ' No job was broken.'}<//></div>`;
  }
  const faults = faultsOf(state);
  const verdict = state.warnings.length ? { tone: 'warn', icon: 'alert', word: 'Needs attention' } : { tone: 'good', icon: 'check', word: 'Healthy' };
  return html`<div class="health">
    ${faults.length > 0 && html`<${Faults} faults=${faults} alarms=${state.alarms} />`}
    ${!faults.length && !broken && html`<${Verdict} ...${verdict}>No job is broken.<//>`}
    ${state.warnings.map((text) => html`<p key=${text} class="state tone-warn"><${Icon} name="alert" />${sentence(inOwnWords(text))}</p>`)}
  </div>`;
}

function Verdict({ tone, icon, word, children }) {
  return html`<p class="verdict"><span class="state tone-${tone}"><${Icon} name=${icon} />${word}</span> <span class="muted">${children}</span></p>`;
}

function Faults({ faults, alarms }) {
  return html`<section class="card flush cluster-faults" aria-label="Faults of the cluster">
    <header><h2 class="state"><${Icon} name="alert" />${sentence(faults.join('; '))}</h2><a class="button" href=${href(['nodes'])}>Nodes</a></header>
    ${alarms.length > 0 && html`<ul class="list troubles">
      ${alarms.slice(0, SHOWN).map((alarm) => html`<${Alarm} key=${alarm.name} alarm=${alarm} />`)}
      ${alarms.length > SHOWN && html`<li>${counted(alarms.length - SHOWN, 'more alarm', 'more alarms')}</li>`}
    </ul>`}
  </section>`;
}

/** Only an alarm about a node can be silenced: together with that node. */
function Alarm({ alarm: { text, since, node } }) {
  const silenced = node !== '' && silencesOf('nodes', node).some(({ active, jobs, channels }) => active && !jobs.length && !channels.length);
  return html`<li class=${silenced ? 'calm' : ''}>
    <span class="state tone-bad"><${Icon} name="alert" />Alarm</span>
    <span class="what">${inOwnWords(text)}${silenced && html`<${Silenced} />`}</span>
    <span class="since" title=${show(since)}>${relative(since)}</span>
    <span class="buttons">${node && !silenced && html`<${SilenceButton} kind="nodes" name=${node} />`}</span>
  </li>`;
}
