// The details of an execution: what it executed, why it started, where it ran and how it ended.
import { html } from '../../lib.js';
import { get, jobPath } from '../../core/api.js';
import { useLoad } from '../../core/load.js';
import { href } from '../../core/router.js';
import { ms, show, span } from '../../core/time.js';
import { Command, TITLES } from '../../parts/command.js';
import { Facts } from '../../parts/page.js';
import { TRIGGERS } from '../../parts/state.js';
import { Why } from '../../parts/why.js';

/** `job` is the job's current definition; null if it is not known. */
export function ExecutionDetails({ run, job, zone }) {
  const name = run.job_name;
  const definition = useDefinition(run, job);
  const earlier = run.earlier_run_id;
  const outdated = definition && job && definition !== job;
  return html`<${Facts} facts=${[
    ['Job', html`<a href=${href(['jobs', name])}>${name}</a>`],
    [TITLES[definition?.executor] ?? definition?.executor, definition && definition.executor !== 'external' && html`<${Command} job=${definition} />
      ${outdated && html` <a class="small nowrap" href=${href(['jobs', name], { tab: 'changes' })}>changed since</a>`}`],
    ['Started', TRIGGERS[run.trigger] ?? run.trigger],
    ['Requested', run.triggered_by && `by ${run.triggered_by}${run.triggered_at ? `, ${show(run.triggered_at, 'full', zone)}` : ''}`],
    ['Reason', run.trigger_description],
    ['Parents', run.parents?.length ? run.parents.map((parent) => html`<a key=${parent.job} href=${href(['jobs', parent.job, 'runs', parent.run_id])}>${parent.job}</a> `) : ''],
    ['Due', run.fire_time && html`${show(run.fire_time, 'full', zone)} <${Why} job=${name} at=${run.fire_time} zone=${zone} />`],
    ['Stands for', run.count > 1 && `${run.count} fires, up to ${show(run.last_fire_time, 'full', zone)}`],
    ['Node', run.node_name && html`<a href=${href(['nodes', run.node_name])}>${run.node_name}</a>`],
    ['Would have run on', run.would_run_on?.length ? run.would_run_on.map((node) => html`<a key=${node} href=${href(['nodes', node])}>${node}</a> `) : ''],
    ['Attempt', run.attempt || ''],
    ['Exit code', run.exit_code],
    ['Earlier run', earlier && html`<a href=${href(['jobs', name, 'runs', earlier])}>${show(Number(earlier) / 1e6, 'full', zone)}</a>`],
    ['Error', run.attempt > 0 && run.error], // the heading has the reason of the others
    ['Processor time', typeof run.cpu_seconds === 'number' && span(run.cpu_seconds * 1000)],
    ['Memory', typeof run.max_memory === 'number' && `at most ${size(run.max_memory)}`],
    ['Group', run.concurrency_group],
    ['Leader', run.epoch ? `epoch ${run.epoch}` : ''],
    ['Replaced', run.replaced.length ? run.replaced.join('; ') : ''],
    ['Output', run.output_size ? `${run.output_size.toLocaleString('en')} bytes` : ''],
    ['SHA-256', run.output_sha256 && html`<code>${run.output_sha256}</code>`],
    ['Environment', Object.keys(run.env).length ? html`<pre>${Object.entries(run.env).map(([key, value]) => `${key}=${value}`).join('\n')}</pre>` : ''],
    ['Returned', run.return_data !== null && run.return_data !== undefined && html`<pre>${JSON.stringify(run.return_data, null, 1)}</pre>`],
    ['Id', html`<code>${run.id}</code>`],
  ]} />`;
}

/** The job's definition when the execution was decided; undefined if it is not known. */
function useDefinition(run, job) {
  const decided = ms(run.decided_at);
  const current = job && ms(job.updated_at) <= decided;
  const changes = useLoad((signal) => (current || !job ? Promise.resolve([]) : get(jobPath(run.job_name, 'changes'), {}, { signal })), [run.job_name, current, !job]);
  return current ? job : changes.data?.find((change) => ms(change.at) <= decided)?.job;
}

/** Bytes for people: 1.5 MiB. */
function size(bytes) {
  const step = Math.min(Math.floor(Math.log2(Math.max(bytes, 1)) / 10), 4);
  const number = bytes / 1024 ** step;
  return `${number.toFixed(step && number < 10 ? 1 : 0)} ${['bytes', 'KiB', 'MiB', 'GiB', 'TiB'][step]}`;
}
