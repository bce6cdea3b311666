// How one job compares with its old scheduler.
import { html, useState } from '../../lib.js';
import { may, useAccess } from '../../core/access.js';
import { ask, jobPath } from '../../core/api.js';
import { inOwnWords } from '../../core/remedies.js';
import { go, href, route } from '../../core/router.js';
import { show, span } from '../../core/time.js';
import { attempt, confirm } from '../../parts/dialog.js';
import { Card, Facts, Failure, Heading } from '../../parts/page.js';
import { Shown } from '../../parts/state.js';
import { Why } from '../../parts/why.js';
import { agreedOf, GreenAfter, isSwitching, LookNow, schedulerOf, sideOf, standingOf, STANDINGS, useComparisons } from './parts.js';
import { CallOff, SwitchDialog, switchOf, switchOne, wayOf, withMoves } from './switch.js';

const FIRES = {
  both: 'on both sides', only_there: 'only there', only_here: 'only here', earlier: 'earlier there', later: 'later there',
  once: 'ran once after a switch', twice: 'ran twice', missed: 'ran nowhere',
};
const RESULTS = { results: 'compared', exit_code: 'with another exit code', output: 'with another output' };
const FIRST = 10; // differences

const countsOf = (counts, kinds = FIRES) => Object.entries(kinds).filter(([name]) => counts[name]).map(([name, words]) => `${counts[name].toLocaleString('en')} ${words}`).join(', ');

const addressOf = (...path) => href(['compare', ...path], { agreed_for: route.value.query.agreed_for });

export function Comparison({ name }) {
  const { data, error, refresh, change } = useComparisons(jobPath(name, 'comparison'));
  const allows = useAccess(name);
  const [wish, setWish] = useState(null);
  const comparison = error?.status === 404 ? null : data;
  const way = comparison && allows?.('edit') && wayOf(comparison);
  const switching = comparison && switchOf(comparison);
  const moved = (moves) => change((one) => withMoves(one, moves));
  return html`<${Heading} title=${name} crumbs=${html`<a href=${addressOf()}>Compare</a>`} aside=${comparison && html`<div class="row small">
        <${Shown} ...${STANDINGS[standingOf(comparison)]} /><a href=${href(['jobs', name])}>Open the job</a></div>`}>
      <${GreenAfter} /><${LookNow} onDone=${refresh} />
      ${comparison?.counterpart && !isSwitching(comparison) && may('admin') && html`<button type="button" class="button" onClick=${() => stopComparing(name)}>Stop comparing…</button>`}
      ${way && html`<button type="button" class="button ${standingOf(comparison) === 'green' ? 'primary' : ''}" onClick=${() => setWish(switchOne(comparison))}>${way.word}</button>`}
    <//>
    <div class="stack comparison">
      ${error && html`<${Failure} error=${error} />`}
      ${switching && html`<div class="notice ${isSwitching(comparison) ? '' : 'bad'}" role="status"><span class="grow path">${switching}</span>
        ${allows?.('edit') && html`<${CallOff} comparison=${comparison} onMoves=${moved} />`}</div>`}
      ${comparison && html`<${Details} comparison=${comparison} />`}
    </div>
    ${wish && html`<${SwitchDialog} wish=${wish} comparisons=${[data]} onClose=${() => setWish((open) => (open === wish ? null : open))} onMoves=${moved} />`}`;
}

/** @param {string} name */
async function stopComparing(name) {
  const text = `Forget where the old scheduler has ${name}, and how the two compare? Both sides stay as they are, and the job can then neither be cut over nor given back.`;
  if (!(await confirm('Stop comparing', text, { action: 'Stop comparing', danger: true }))) return;
  if (await attempt(() => ask('DELETE', jobPath(name, 'counterpart')), `${name} is no longer compared.`)) go(['jobs', name]);
}

function Details({ comparison }) {
  const { counterpart, differences, machines, outputs } = comparison;
  return html`
    <div class="halves"><${Standing} comparison=${comparison} />${counterpart && html`<${Counterpart} comparison=${comparison} />`}</div>
    ${differences.length > 0 && html`<${Differences} comparison=${comparison} />`}
    ${outputs && html`<${Card} title="Outputs that are not the same" aside="Their ends, ${show(outputs.at)}"><div class="halves">
      ${[['There', outputs.there], ['Here', outputs.here]].map(([side, text]) => html`<div key=${side} class="stack-small"><h3>${side}</h3>
        <pre tabindex="0">${text || html`<span class="muted">no output</span>`}</pre></div>`)}
    </div><//>`}
    ${machines.some(({ node }) => node) && html`<${Machines} machines=${machines} />`}`;
}

function Standing({ comparison }) {
  const { summary, notes, side, follows, counts, since, watched_until: until, move } = comparison;
  const settled = standingOf(comparison) === 'here' && comparison.status !== 'unwatched' && !follows.length; // it need not become green
  return html`<${Card} title="Comparison"><div class="stack-small">
    <p class="path">${settled ? `It was cut over from ${schedulerOf(comparison)}, and runs here.` : inOwnWords(summary)}</p>
    ${notes.map((note) => html`<p key=${note} class="muted path">${inOwnWords(note)}</p>`)}
    <${Facts} facts=${[
      ['Runs', `${sideOf(comparison)}${side === 'there' ? '; here it is a shadow' : ''}`],
      ['Follows', follows.length > 0 && follows.map((parent) => html`<a key=${parent} href=${addressOf(parent)}>${parent}</a> `)],
      ['Runs', countsOf(counts)],
      ['Results', countsOf(counts, RESULTS)],
      ['Agreed for', agreedOf(comparison)],
      ['Compared since', since && show(since)],
      ['Records up to', until && show(until)],
      ['Switched', move?.cut && show(move.cut)],
    ]} />
  </div><//>`;
}

/** What a counterpart's `place` is. */
const PLACES = { cron: 'Crontab', kubernetes: 'Namespace', dkron: 'Address', dsari: 'Directory' };

function Counterpart({ comparison }) {
  const { scheduler, name, place, user, schedule, nodes } = comparison.counterpart;
  const whole = comparison.machines.find(({ node }) => !node);
  return html`<${Card} title="In ${schedulerOf(comparison)}"><${Facts} facts=${[
    [scheduler === 'cron' ? 'Command' : 'Name', html`<code>${name}</code>`],
    ['Schedule', schedule && html`<code>${schedule}</code>`],
    [PLACES[scheduler] ?? 'Place', place],
    ['User', user],
    ['Machines', nodes.join(', ')],
    ['Time zone', whole?.timezone],
    ['Starts', whole && delayOf(whole)],
  ]} /><//>`;
}

function Differences({ comparison: { job, differences } }) {
  const [all, setAll] = useState(false);
  const named = differences.some(({ node }) => node);
  return html`<${Card} flush title="Newest differences"><div class="scroll"><table class="table as-cards">
    <thead><tr><th scope="col">Time</th>${named && html`<th scope="col">Machine</th>`}<th scope="col">Difference and likely cause</th></tr></thead>
    <tbody>${differences.slice(0, all ? undefined : FIRST).map(({ at, node, kind, message }) => html`<tr key="${at} ${node} ${kind}">
      <td class="nowrap">${show(at)} <${Why} job=${job} at=${at} /></td>
      ${named && html`<td class="nowrap">${node}</td>`}
      <td class="wide path">${inOwnWords(message)}</td>
    </tr>`)}</tbody></table></div>
    ${!all && differences.length > FIRST && html`<p class="pager"><button type="button" class="button" onClick=${() => setAll(true)}>Show ${differences.length - FIRST} more</button></p>`}
  <//>`;
}

/** How long after their fires here the old runs that agree have started. */
function delayOf({ least_delay_seconds: least, most_delay_seconds: most }) {
  return most === null ? '' : `${[...new Set([span(least * 1000), span(most * 1000)])].join(' to ')} after it is due`;
}

function Machines({ machines }) {
  return html`<${Card} flush title="Machines"><div class="scroll"><table class="table as-cards">
    <thead><tr>${['Machine', 'Runs', 'Starts', 'Time zone', 'Records up to'].map((title) => html`<th key=${title} scope="col">${title}</th>`)}</tr></thead>
    <tbody>${machines.map((machine) => html`<tr key=${machine.node}>
      <td class="first"><span class="name">${machine.node || 'all'}</span> ${machine.from_file && html`<span class="pill">from a file</span>`}</td>
      <td class="wide path">${countsOf(machine.counts) || html`<span class="muted">none yet</span>`}
        ${(machine.problem || machine.absent) && html`<div class="small tone-warn sentence">${inOwnWords(machine.problem) || 'its scheduler doesn’t have the job'}</div>`}</td>
      <td data-label="Starts">${delayOf(machine) || null}</td>
      <td data-label="Time zone">${machine.timezone || null}</td>
      <td class="nowrap" data-label="Records up to">${machine.watched_until && show(machine.watched_until)}</td>
    </tr>`)}</tbody></table></div><//>`;
}
