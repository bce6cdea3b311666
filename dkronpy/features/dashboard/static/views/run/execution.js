// One execution: its output as it is written, how it ended, and the other executions of its run.
import { html, useEffect, useState } from '../../lib.js';
import { useAccess } from '../../core/access.js';
import { get, jobPath, post } from '../../core/api.js';
import { overview, useEvents } from '../../core/live.js';
import { useLoad, useThrottled } from '../../core/load.js';
import { personOf } from '../../core/person.js';
import { redirect, replace } from '../../core/router.js';
import { choiceWords } from '../../core/targets.js';
import { OutputPanel } from '../../output/panel.js';
import { isChain } from '../../parts/chain-state.js';
import { attempt, confirm } from '../../parts/dialog.js';
import { RunFiles } from '../../parts/files.js';
import { Icon } from '../../parts/icons.js';
import { AFTER_ENDING_CHAIN } from '../../parts/job-actions.js';
import { lazy } from '../../parts/lazy.js';
import { Card, Failure, Heading } from '../../parts/page.js';
import { runAgain } from '../../parts/run-job.js';
import { dueOf, pastTimeOf, RunList, timeLeft } from '../../parts/runs.js';
import { exitOf, hasBegun, isChainRun, isOpen, reasonOf, State } from '../../parts/state.js';
import { isTroubled, TroubleCard } from '../../parts/trouble.js';
import { Beside, useEarlier } from './beside.js';
import { Crumbs, ExecutionDetails, NO_OUTPUT } from './details.js';
import { RunNotifications } from './notifications.js';
import { useChanges } from './past.js';
import { lastAttempts, Progress } from './progress.js';

const ChainNote = lazy(() => import('../chain/note.js'), 'ChainNote');
const ApprovalCard = lazy(() => import('./approval.js'), 'ApprovalCard');

const SHOWN = 100;
const EVERY = 1000; // ms between two requests while executions end

/** `run` is the run's id. Without an execution's `id`, the page is about the run's first one as soon as there is one. */
export function Execution({ job: name, run: runId, id }) {
  const { data, error, reload, change } = useLoad((signal) => get(jobPath(name, 'runs', runId), { output_size_limit: 0, last_line: true }, { signal }), [name, runId]);
  const current = useLoad((signal) => get(jobPath(name), {}, { signal }), [name]);
  const allows = useAccess(name);
  const [beat, setBeat] = useState(0); // counts events that may change who is told
  const askAgain = useThrottled(() => setBeat((old) => old + 1), EVERY);
  const update = (record) => change((old) => ({ ...old, executions: updated(old.executions, record) }));
  const soon = useThrottled(reload, EVERY); // events lack the last line of the output
  useEvents(['execution', 'notification', 'job', 'silence'], [name], (kind, event) => {
    if (['ready', 'job', 'silence'].includes(kind)) current.refresh();
    if (kind === 'ready') reload();
    if (kind !== 'execution') askAgain();
    if (kind === 'execution' && event.run_id === runId) {
      update(event);
      if (!isOpen(event.state)) soon();
    }
  });
  const run = data && (data.executions.find((one) => one.id === id) ?? data.executions[0]);
  useEffect(() => {
    if (run && run.id !== id) redirect(['jobs', name, 'executions', run.id]); // a run that waited has another id once it has a node
  }, [run?.id]);
  const job = current.data;
  const hasSteps = Boolean(run && isChainRun(run) && job && isChain(job));
  useEffect(() => {
    if (hasSteps) replace(['jobs', name, 'chain', runId]);
  }, [hasSteps, id]);
  const isGone = current.error?.status === 404; // a trial has no job, and a run goes on when its job is deleted
  const earlier = useEarlier(run);
  const changes = useChanges(job, [run, earlier.data?.good]);
  const crumbs = html`<${Crumbs} job=${name} />`;
  const title = `Run of ${job?.displayname || name}`;
  if (!data) return error ? html`<${Heading} title=${title} crumbs=${crumbs} /><${Failure} error=${error} />` : null;
  if (!run) return html`<${Heading} title=${title} crumbs=${crumbs} /><${Card} title=""><p role="status">${overview.value?.leader === null
    ? 'Waiting: no server leads the cluster, so no run starts.' : 'Starting…'}</p><//>`;
  if (run.id !== id || hasSteps || !allows || (isChainRun(run) && !job && !current.error)) return null; // until the address has changed
  const zone = job?.timezone ?? '';
  const nodes = lastAttempts(data.executions);
  const told = [nodes.length > 1 && `on ${run.node_name}`, pastTimeOf(run, zone), (run.state !== 'killed' || !run.ended_by) && reasonOf(run), run.ended_by && `ended by ${personOf(run.ended_by)}`, exitOf(run), timeLeft(run, job?.usual_seconds), run.recovered && 'the job works again', data.only && `this run is ${choiceWords(data.only)}`];
  const mayEnd = allows('run') && (job ? job.executor !== 'external' : isGone && !run.external_id);
  const parts = data.executions.slice(0, SHOWN);
  return html`
    <${Heading} title="${title}, ${dueOf(run, zone)}" crumbs=${crumbs}
        aside=${html`<div class="row"><${State} run=${run} retried=${run.attempt > 0 && run.attempt < data.executions[0].attempt} /><span class="muted">${told.filter(Boolean).join('; ')}</span></div>`}>
      ${mayEnd && html`<${EndButton} run=${run} nodes=${nodes} />
        ${job && !job.shadow && !data.executions.some((one) => isOpen(one.state)) && html`<button type="button" class="button" onClick=${() => runAgain(run)}><${Icon} name="play" />Run again</button>`}`}
    <//>
    ${job && !isChain(job) && (run.parents.length > 0 || job.chain || job.dependent_jobs?.length > 0) && html`<${ChainNote} job=${name} run=${runId} />`}
    ${job && isTroubled(job) && run.state !== 'success' && (!run.recovered || job.flapping) && html`<${TroubleCard} job=${job} />`}
    <div class="run-page">
      ${run.state === 'queued' && run.reason === 'approval' && !run.answer && html`<${ApprovalCard} key=${runId} run=${run} zone=${zone} onAnswered=${reload} />`}
      ${nodes.length > 1 && html`<${Progress} nodes=${nodes} current=${run.node_name} mayEnd=${mayEnd} />`}
      ${hasBegun(run) && (allows('output') ? html`<${OutputPanel} key=${run.id} path=${jobPath(name, 'executions', run.id)} run=${run} onEnd=${(record) => record && update(record)} />`
        : html`<${Card} title="Output"><p class="muted">${NO_OUTPUT}</p><//>`)}
      ${job && html`<${Beside} run=${run} job=${job} earlier=${earlier} changes=${changes} />`}
      <div class="stack">
        ${parts.length > 1 && html`<${Card} title="Attempts and nodes of this run" flush aside=${data.executions.length > SHOWN && `${SHOWN} of ${data.executions.length}`}>
          <${RunList} runs=${parts} current=${run.id} label=${(one) => (hasBegun(one) ? `Attempt ${one.attempt}` : 'Not started')} /><//>`}
        ${allows('output') && html`<${RunFiles} run=${run} />`}
        <${ExecutionDetails} run=${run} job=${job} changes=${changes.data} zone=${zone} />
        ${job && html`<${RunNotifications} job=${job} run=${run} beat=${beat} />`}
      </div>
    </div>`;
}

/** The executions of a run after one of them has changed or begun. A run that waited for a node is replaced by those on its nodes. */
function updated(executions, record) {
  const others = executions.filter((one) => one.id !== record.id && (one.node_name || !record.node_name));
  const known = executions.find((one) => one.id === record.id);
  return [...others, { ...known, ...record }].sort((a, b) => b.attempt - a.attempt || (a.node_name < b.node_name ? -1 : 1));
}

/** Ends an execution that is in progress. `nodes` are the `lastAttempts` of its run. */
export function EndButton({ run, nodes = [] }) {
  const kill = async () => {
    const effect = run.state === 'queued' ? 'It is waiting, and will not run.' : `Its processes get TERM, and KILL if they don’t exit.${isChainRun(run) ? ` ${AFTER_ENDING_CHAIN}` : ''}`;
    const text = hasBegun(run) && nodes.some(({ reason }) => reason === 'rollout') ? `${effect} The rollout stops: the nodes that wait are skipped.` : effect;
    if (!(await confirm('End this execution', text, { action: 'End', danger: true }))) return;
    await attempt(() => post(`${jobPath(run.job_name, 'executions', run.id)}/kill`, {}), 'Ending the execution.');
  };
  return isOpen(run.state) && html`<button type="button" class="button danger" onClick=${kill}><${Icon} name="stop" />End</button>`;
}
