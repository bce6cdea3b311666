// A compact list of executions, and what lists and pages say about an execution.
import { html } from '../lib.js';
import { href } from '../core/router.js';
import { ms, now, relative, show, span } from '../core/time.js';
import { zoneOfJob } from '../core/zones.js';
import { Empty } from './page.js';
import { exitOf, isOpen, reasonOf, State } from './state.js';
import { Why } from './why.js';

/** `label(run)` is the text of the link to the run; without it, the job's name or, unless `withJob`, when the run was due. `current`: the id of the run that the page shows. */
export function RunList({ runs, empty, withJob = true, zone = '', label, current }) {
  if (!runs.length) return html`<${Empty}>${empty}<//>`;
  const text = label ?? ((run) => (withJob ? run.job_name : dueOf(run, zone)));
  const attempts = new Map(); // the newest of each run
  for (const run of runs) attempts.set(runOf(run), Math.max(run.attempt, attempts.get(runOf(run)) ?? 0));
  return html`<ul class="list runs">${runs.map((run) => html`<li key=${run.job_name + run.id}>
    <${State} run=${run} retried=${run.attempt > 0 && run.attempt < attempts.get(runOf(run))} />
    <span class="what">
      <a class="opens" aria-current=${run.id === current ? 'true' : undefined} href=${runHref(run)}>${text(run)}</a>
      ${!label && attempts.get(runOf(run)) > 1 && html` <span class="muted">attempt ${run.attempt}</span>`}
      ${!label && pastTimeOf(run, zone) && html` <span class="muted">${pastTimeOf(run, zone)}</span>`}
      ${run.node_name && html` <span class="muted">on <a href=${href(['nodes', run.node_name])}>${run.node_name}</a></span>`}
      ${!run.attempt && run.fire_time && html` <${Why} job=${run.job_name} at=${run.fire_time} zone=${zone} />`}
      <${Reason} run=${run} />
    </span>
    <span class="muted small nowrap" title=${show(whenOf(run), 'full', zone || zoneOfJob(run.job_name))}>${isOpen(run.state) ? [run.started_at && elapsed(run), timeLeft(run, run.usual_seconds)].filter(Boolean).join(', ') : relative(whenOf(run))}</span>
  </li>`)}</ul>`;
}

/** What the attempts of a run on all its nodes have in common. */
export const runOf = (run) => `${run.job_name} ${run.id.split('-')[0]}`;

/** The address of an execution's page. */
export const runHref = (run, query) => href(['jobs', run.job_name, 'executions', run.id], query);

/** When a run was due, or was triggered. */
export const dueOf = (run, zone) => show(run.fire_time ?? run.decided_at, 'full', zone || zoneOfJob(run.job_name));

/** Says that a run works for an earlier time, such as "again for 24 Dec, 02:30"; else ''. */
export function pastTimeOf(run, zone) {
  if (!run.scheduled_time || run.scheduled_time === run.fire_time) return '';
  return `${run.rerun_of ? 'again for' : 'for'} ${show(run.scheduled_time, 'short', zone || zoneOfJob(run.job_name))}`;
}

const whenOf = (run) => run.finished_at ?? run.started_at ?? run.decided_at ?? run.fire_time;

/** The line that a search has found. Else why an execution has its state: what prevented or ended it, or else the last line of its output; then its exit code. */
export function Reason({ run }) {
  const text = run.found_line || reasonOf(run) || run.last_line;
  const exit = exitOf(run);
  return (text || exit) && html`<div class="reason small">${text && html`<span class=${run.state === 'success' ? 'muted' : ''} title=${text} dir="auto">${text}</span>`}${exit && html`<span class="muted nowrap">${exit}</span>`}</div>`;
}

/** The duration of an execution so far. */
export function elapsed(run) {
  if (!run.started_at) return '–';
  return span(Math.max((run.finished_at ? ms(run.finished_at) : now.value) - ms(run.started_at), 0));
}

/** How long an execution will probably continue, given how long successful runs of its job usually take; '' if that is not known. */
export function timeLeft(run, usualSeconds) {
  if (run.state !== 'running' || !run.started_at || !usualSeconds) return '';
  const left = ms(run.started_at) + usualSeconds * 1000 - now.value;
  const unit = Math.abs(left) < 90_000 ? 1000 : 60_000;
  const coarse = span(Math.max(Math.round(Math.abs(left) / unit), 1) * unit).replace('.0 ', ' ');
  return left >= 0 ? `about ${coarse} left` : `${coarse} longer than usual`;
}

/** How long after its time a scheduled run started; '' for other runs and for retries. */
export function startDelay(run) {
  if (run.trigger !== 'schedule' || run.attempt !== 1 || !run.started_at || !run.fire_time) return '';
  return span(Math.max(ms(run.started_at) - ms(run.fire_time), 0));
}
