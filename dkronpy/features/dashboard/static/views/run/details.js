// The details of an execution: what it executed, why it started, where it ran and how it ended.
import { html } from '../../lib.js';
import { TimeSplit, waitsOf } from '../../charts/time-split.js';
import { personOf } from '../../core/person.js';
import { href } from '../../core/router.js';
import { show, span } from '../../core/time.js';
import { Command, TITLES } from '../../parts/command.js';
import { changedFields, differences } from '../../parts/difference.js';
import { Card, Facts } from '../../parts/page.js';
import { elapsed } from '../../parts/runs.js';
import { hasBegun, TRIGGERS } from '../../parts/state.js';
import { Why } from '../../parts/why.js';
import { definitionOf } from './past.js';

export const NO_OUTPUT = 'Your roles don’t show the output of this job. An administrator can allow it.';

/** The path to a run of this job. */
export function Crumbs({ job }) {
  return html`<a href=${href(['jobs'])}>Jobs</a> / <a href=${href(['jobs', job])}>${job}</a> / <a href=${href(['jobs', job], { tab: 'runs' })}>Runs</a>`;
}

/** `job` is the job's current definition; null if it is not known. So are its `changes`, from `useChanges`. */
export function ExecutionDetails({ run, job, changes, zone }) {
  const name = run.job_name;
  const definition = definitionOf(run, job, changes);
  const earlier = run.earlier_run_id;
  const outdated = definition && changes?.[0]?.job && changedFields(differences(definition, changes[0].job));
  return html`<${Card} title="Details"><${Facts} facts=${[
    ['Job', html`<a href=${href(['jobs', name])}>${name}</a>`],
    [TITLES[definition?.executor] ?? definition?.executor, definition?.executor && definition.executor !== 'external' && html`<${Command} job=${definition} />`],
    ['Changed since', outdated && html`<a href=${href(['jobs', name], { tab: 'changes' })}>${outdated}</a>`],
    ['Started', TRIGGERS[run.trigger] ?? run.trigger],
    ['Requested', run.triggered_by && `by ${personOf(run.triggered_by)}${run.triggered_at ? `, ${show(run.triggered_at, 'full', zone)}` : ''}`],
    ['Reason', run.trigger_description],
    [run.reason === 'rejected' ? 'Rejected' : 'Approved', run.answer && html`by <bdi>${personOf(run.answer.by)}</bdi>, ${show(run.answer.at, 'full', zone)}${run.answer.comment && html`: <bdi>${run.answer.comment}</bdi>`}`],
    ['Parents', run.parents?.length ? run.parents.map((parent) => html`<a key=${parent.job} href=${href(['jobs', parent.job, 'runs', parent.run_id])}>${parent.job}</a> `) : ''],
    ['Due', run.fire_time && html`${show(run.fire_time, 'full', zone)} <${Why} job=${name} at=${run.fire_time} zone=${zone} />`],
    [run.rerun_of ? 'Repeats' : 'For', run.rerun_of ? html`<a href=${href(['jobs', name, 'runs', run.rerun_of])}>the run for ${show(run.scheduled_time, 'full', zone)}</a>`
      : run.scheduled_time !== run.fire_time && show(run.scheduled_time, 'full', zone)],
    ['Stands for', run.count > 1 && `${run.count} scheduled runs, up to ${show(run.last_fire_time, 'full', zone)}`],
    ['Delay', waitsOf(run).join('; ')],
    ['Duration', run.started_at && elapsed(run)],
    ['Node', run.node_name && html`<a href=${href(['nodes', run.node_name])}>${run.node_name}</a>`],
    ['Declined by', run.declined?.length ? run.declined.map(({ node, reason }) => html`<div key=${node}><a href=${href(['nodes', node])}>${node}</a>: ${reason}</div>`) : ''],
    ['Would have run on', run.would_run_on?.length ? run.would_run_on.map((node) => html`<a key=${node} href=${href(['nodes', node])}>${node}</a> `) : ''],
    ['Attempt', run.attempt > 1 && run.attempt],
    ['Exit code', run.exit_code],
    ['Earlier run', earlier && html`<a href=${href(['jobs', name, 'runs', earlier])}>${show(Number(earlier) / 1e6, 'full', zone)}</a>`],
    ['Error', hasBegun(run) && run.error], // the heading has the reason of the others
    ...usageOf(run),
    ['Group', run.concurrency_group],
    ['Environment', Object.keys(run.env).length ? html`<pre>${Object.entries(run.env).map(([key, value]) => `${key}=${value}`).join('\n')}</pre>` : ''],
    ['Returned', run.return_data !== null && run.return_data !== undefined && html`<pre>${JSON.stringify(run.return_data, null, 1)}</pre>`],
  ]} />
  <details class="technical"><summary>Timing and technical details</summary><div class="stack">
    <${TimeSplit} run=${run} zone=${zone} />
    <${Facts} facts=${[
      ['Id', html`<code>${run.id}</code>`],
      ['Leader', run.epoch ? `epoch ${run.epoch}` : ''],
      ['Replaced', run.replaced.join('; ')],
      ['Output', run.output_size ? `${run.output_size.toLocaleString('en')} bytes` : ''],
      ['SHA-256', run.output_sha256 && html`<code>${run.output_sha256}</code>`],
    ]} />
  </div></details><//>`;
}

/** What an execution has used, as facts. */
export const usageOf = (run) => [
  ['Processor time', typeof run.cpu_seconds === 'number' && span(run.cpu_seconds * 1000)],
  ['Memory', typeof run.max_memory === 'number' && `at most ${size(run.max_memory)}`],
];

/** Bytes for people: 1.5 MiB. */
function size(bytes) {
  const step = Math.min(Math.floor(Math.log2(Math.max(bytes, 1)) / 10), 4);
  const number = bytes / 1024 ** step;
  return `${number.toFixed(step && number < 10 ? 1 : 0)} ${['bytes', 'KiB', 'MiB', 'GiB', 'TiB'][step]}`;
}
