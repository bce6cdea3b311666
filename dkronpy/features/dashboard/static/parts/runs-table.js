// The table of executions, grouped by run.
import { html } from '../lib.js';
import { href } from '../core/router.js';
import { relative } from '../core/time.js';
import { Pick } from './pick-runs.js';
import { dueOf, elapsed, pastTimeOf, Reason, runHref, runOf, startDelay } from './runs.js';
import { State, TRIGGERS } from './state.js';

/** Group executions by run. The last attempts come first. */
function grouped(runs) {
  const groups = new Map();
  for (const run of runs) groups.set(runOf(run), [...(groups.get(runOf(run)) ?? []), run]);
  return [...groups];
}

/** `withJob`: show the job's name; `withDelay`: show how late runs started; `zone`: the job's time zone; `find`: what to search for in a run that is opened. */
export function RunsTable({ runs, withJob = false, withDelay = false, zone = '', find = '' }) {
  const columns = [['State'], withJob && ['Job'], ['Due'], withDelay && ['Start delay', 'number'], ['Duration', 'number took'], ['Node', 'node'], ['Error, last line of output, or reason', 'rest']];
  return html`<div class="scroll"><table class="table as-cards runs">
    <thead><tr>${columns.filter(Boolean).map(([title, className]) => html`<th key=${title} scope="col" class=${className}>${title}</th>`)}</tr></thead>
    ${grouped(runs).map(([key, group]) => html`<tbody key=${key}>${group.map((run) => html`<${Row} key=${run.id} run=${run} last=${group[0]} withJob=${withJob} withDelay=${withDelay} zone=${zone} find=${find} />`)}</tbody>`)}
  </table></div>`;
}

/** `last`: the last attempt of the run, which comes first. */
function Row({ run, last, withJob, withDelay, zone, find }) {
  const again = run !== last;
  return html`<tr class=${again ? 'again' : ''}>
    <td class="is"><${Pick} run=${run} /><${State} run=${run} retried=${run.attempt > 0 && run.attempt < last.attempt} /></td>
    ${withJob && html`<td class="first">${!again && html`<a class="name" title=${run.job_name} href=${href(['jobs', run.job_name])}>${run.job_name}</a>`}</td>`}
    <td class="nowrap due"><a class="opens" href=${runHref(run, { find })} title=${relative(run.fire_time ?? run.decided_at)}>${again ? (last.attempt > 1 ? `attempt ${run.attempt}` : 'the same run') : dueOf(run, zone)}</a></td>
    ${withDelay && html`<td class="nowrap number delay">${startDelay(run)}</td>`}
    <td class="nowrap number took">${run.started_at && elapsed(run)}</td>
    <td class="node short">${run.node_name && html`<a title=${run.node_name} href=${href(['nodes', run.node_name])}>${run.node_name}</a>`}</td>
    <td class="rest"><div class="outcome"><${Reason} run=${run} />
      ${!again && run.attempt > 1 && html`<span class="muted small">attempt ${run.attempt}</span>`}
      ${!again && run.trigger !== 'schedule' && html`<span class="pill">${pastTimeOf(run, zone) || (TRIGGERS[run.trigger] ?? run.trigger)}</span>`}</div></td>
  </tr>`;
}
