// Two executions of a job side by side. What differs comes first, and what is the same is folded.
import { html } from '../../lib.js';
import { useAccess } from '../../core/access.js';
import { ApiError, get, jobPath } from '../../core/api.js';
import { useEvents } from '../../core/live.js';
import { useLoad } from '../../core/load.js';
import { byPerson } from '../../core/person.js';
import { Command, TITLES } from '../../parts/command.js';
import { changedFields, Difference, differences } from '../../parts/difference.js';
import { Icon } from '../../parts/icons.js';
import { Card, Facts, Failure, Heading } from '../../parts/page.js';
import { compareHref, pickHref } from '../../parts/pick-runs.js';
import { dueOf, elapsed, runHref } from '../../parts/runs.js';
import { isOpen, reasonOf, State, TRIGGERS, wordOf } from '../../parts/state.js';
import { Crumbs, NO_OUTPUT, usageOf } from './details.js';
import { fetchOutput, Outputs } from './outputs.js';
import { definitionOf, Edits, editsBetween, runBefore, useChanges } from './past.js';

const SIDES = ['before', 'after'];

/** The execution `id` is on the right, and `other` on the left: by default the last good run before it, or else the previous one. */
export function RunComparison({ job: name, id, other }) {
  const allows = useAccess(name);
  const { data, error, refresh } = useLoad(async (signal) => allows && fetchBoth(name, id, other, allows('output'), signal), [allows?.('output')]);
  useEvents(['execution'], [name], (kind, event) => {
    if (kind === 'execution' && data?.runs.some((run) => run?.id === event.id && run.state !== event.state)) refresh();
    if (kind === 'ready' && (error || data?.runs.some((run) => run && isOpen(run.state)))) refresh();
  });
  const [left, right] = data?.runs ?? [];
  return html`
    <${Heading} title="Two runs of ${data?.job.displayname || name}" crumbs=${html`<${Crumbs} job=${name} />`}>
      ${left && right && html`<a class="button" href=${compareHref(name, left.id, right.id)}><${Icon} name="compare" />Swap sides</a>`}
    <//>
    ${error && html`<${Failure} error=${error} />`}
    ${data && (left && right ? html`<${Both} ...${data} />` : html`<${Card} title=""><p>
      ${right && !other ? 'There is no earlier run to compare this one with.' : `${left || right || !other ? 'One of the runs is' : 'These runs are'} no longer kept.`}${' '}
      <a href=${pickHref(name, (left ?? right)?.id)}>Pick another run</a></p><//>`)}`;
}

/** {job, runs, outputs}. A run is null if it is not kept; `outputs` is null unless both are, and may be read. */
async function fetchBoth(name, id, other, withOutput, signal) {
  const fetchRun = (wanted) => get(jobPath(name, 'executions', wanted), { output_size_limit: 0 }, { signal }).catch((error) => {
    if (error instanceof ApiError && error.status === 404) return null;
    throw error;
  });
  const [job, right, chosen] = await Promise.all([get(jobPath(name), {}, { signal }), fetchRun(id), other ? fetchRun(other) : null]);
  const left = other || !right ? chosen : await runBefore(right, 'success', signal) ?? await runBefore(right, '', signal);
  const outputs = left && right && withOutput ? await Promise.all([left, right].map((run) => fetchOutput(run, signal))) : null;
  return { job, runs: [left, right], outputs };
}

function Both({ job, runs, outputs }) {
  const { data: changes, error } = useChanges(job, runs);
  if (!changes) return error && html`<${Failure} error=${error} />`;
  const titles = titlesOf(runs, job.timezone);
  const definitions = runs.map((run) => definitionOf(run, job, changes));
  const edits = editsBetween(changes, ...runs);
  const changed = definitions.every(Boolean) ? differences(...definitions) : null;
  const sameDefinition = changed && !changedFields(changed);
  const facts = factsOf(runs);
  const differs = ([, one, two]) => one !== two;
  return html`<div class="stack two-runs">
    <${Sides} job=${job} runs=${runs} titles=${titles} facts=${facts.filter(differs)} />
    ${!sameDefinition && html`<${Card} title="Definition"><div class="stack-small">
      <${Edits} edits=${edits} job=${job} />
      ${changed ? html`<${Difference} changes=${changed} titles=${titles} />` : html`<p class="muted">
        ${definitions.some(Boolean) ? `The run of ${titles[definitions[0] ? 1 : 0]} had a definition that is` : 'Their definitions are'} no longer kept, or hidden by your roles.</p>`}
    </div><//>`}
    ${outputs ? html`<${Outputs} key=${runs.map((run) => run.state).join()} outputs=${outputs} titles=${titles} />` : html`<${Card} title="Output"><p class="muted">${NO_OUTPUT}</p><//>`}
    <${Same} facts=${facts.filter((fact) => !differs(fact))} definition=${sameDefinition && definitions[0]} edits=${edits} job=${job} />
  </div>`;
}

/** Names that tell the executions apart. */
function titlesOf(runs, zone) {
  const names = [(run) => dueOf(run, zone), (run) => `attempt ${run.attempt}`, (run) => `on ${run.node_name}`];
  const telling = names.find((name) => name(runs[0]) !== name(runs[1])) ?? names[0];
  return runs.map((run) => [...new Set([names[0], telling])].map((name) => name(run)).join(', '));
}

/** [name, left, right] of everything that one of the executions has. */
function factsOf(runs) {
  const [left, right] = runs.map((run) => new Map([
    ['Result', [wordOf(run.state), run.check, reasonOf(run)].filter(Boolean).join(': ')],
    ['Exit code', run.exit_code],
    ['Duration', run.started_at && elapsed(run)],
    ['Node', run.node_name],
    ['Trigger', [TRIGGERS[run.trigger] ?? run.trigger, byPerson(run.triggered_by).trim(), run.trigger_description].filter(Boolean).join(', ')],
    ['Attempt', runs.some((one) => one.attempt > 1) && run.attempt],
    ...usageOf(run),
    ['Group', run.concurrency_group],
    ['Returned', run.return_data !== null && JSON.stringify(run.return_data)],
    ...Object.entries(run.env).map(([variable, value]) => [`$${variable}`, value || '""']),
  ]));
  const text = (value) => (value || value === 0 ? String(value) : '');
  return [...new Set([...left.keys(), ...right.keys()])].map((name) => [name, text(left.get(name)), text(right.get(name))]).filter(([, one, two]) => one || two);
}

/** The two executions, and the facts in which they differ. */
function Sides({ job, runs, titles, facts }) {
  const plainResult = ([name]) => name === 'Result' && !runs.some(reasonOf); // the heads say it
  return html`<section class="card flush" aria-label="The runs"><table class="table sides">
    <thead><tr><td></td>${runs.map((run, side) => html`<th scope="col" class=${SIDES[side]}>
      <a href=${runHref(run)}>${titles[side]}</a>
      <div class="row"><${State} run=${run} /><a class="small" href=${pickHref(job.name, runs[1 - side].id)} aria-label="Pick another run instead of ${titles[side]}">Pick another run</a></div>
    </th>`)}</tr></thead>
    <tbody>${facts.filter((fact) => !plainResult(fact)).map(([name, ...values]) => html`<tr key=${name}>
      <th scope="row">${name}</th>${values.map((value) => html`<td>${value || html`<span class="muted">–</span>`}</td>`)}</tr>`)}</tbody>
  </table></section>`;
}

/** `definition`: the one that both ran with, if they did. */
function Same({ facts, definition, edits, job }) {
  const names = [definition && 'definition', ...facts.map(([name]) => (name.startsWith('$') ? name : name.toLowerCase()))].filter(Boolean);
  return names.length > 0 && html`<details class="card"><summary><h2>The same</h2> <span class="muted path">${names.join(', ')}</span></summary>
    <${Facts} facts=${[
      [TITLES[definition?.executor] ?? 'Options', definition && definition.executor !== 'external' && html`<${Command} job=${definition} />`],
      ['Changed and changed back', definition && edits.length > 0 && html`<${Edits} edits=${edits} job=${job} />`],
      ...facts,
    ]} />
  </details>`;
}
