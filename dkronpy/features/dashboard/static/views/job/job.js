// The page of one job.
import { html, useEffect, useState } from '../../lib.js';
import { may, useAccess } from '../../core/access.js';
import { ApiError, get, jobPath } from '../../core/api.js';
import { useEvents } from '../../core/live.js';
import { useLoad, useThrottled } from '../../core/load.js';
import { go, href, replace, route, setQuery } from '../../core/router.js';
import { show } from '../../core/time.js';
import { ChainOrJobStatus, fetchLatestRuns, isChain } from '../../parts/chain-state.js';
import { attempt, toast } from '../../parts/dialog.js';
import { Icon } from '../../parts/icons.js';
import { canTurn, clearHistory, confirmJobDeletion, deleteJob, endAfterAsking, turn, undelete } from '../../parts/job-actions.js';
import { withLastResult } from '../../parts/jobs-table.js';
import { lazy } from '../../parts/lazy.js';
import { Menu } from '../../parts/menu.js';
import { Bell } from '../../parts/notifications.js';
import { Failure, Heading } from '../../parts/page.js';
import { RerunDialog, runJob, startsHere } from '../../parts/run-job.js';
import { SilenceDialog } from '../../parts/silence-dialog.js';
import { isTroubled, TroubleCard } from '../../parts/trouble.js';
import { JobSummary } from './summary.js';
import { Compared } from './compared.js';

const ChainSummary = lazy(() => import('../chain/summary.js'), 'ChainSummary');
const JobChanges = lazy(() => import('./changes.js'), 'JobChanges');
const JobDefinition = lazy(() => import('./definition.js'), 'JobDefinition');
const JobExplain = lazy(() => import('./explain.js'), 'JobExplain');
const LinkDialog = lazy(() => import('./link-dialog.js'), 'LinkDialog');
const RenameDialog = lazy(() => import('./rename.js'), 'RenameDialog');
const RunDialog = lazy(() => import('./run-dialog.js'), 'RunDialog');
const JobRuns = lazy(() => import('./runs.js'), 'JobRuns');

const TABS = [
  { name: '', title: 'Overview', view: JobSummary, ofChain: ChainSummary },
  { name: 'runs', title: 'Runs', view: JobRuns },
  { name: 'explain', title: 'Why?', view: JobExplain },
  { name: 'changes', title: 'Changes', view: JobChanges },
  { name: 'definition', title: 'Definition', view: JobDefinition },
];

const HEARD = ['job', 'execution', 'trigger', 'backfill', 'channel', 'notification', 'silence'];

const MAX_WATCHED_JOBS = 25; // more names may not fit into an address, so the page then hears of all jobs

/** Lists show a trial run under a made-up name that contains this. */
const TRIAL_MARK = '~try-';

export function Job({ name }) {
  // The dialog outlasts the rest of the page, which goes when the old name does.
  return html`<${JobPage} name=${name} />
    ${route.value.query.dialog === 'rename' && html`<${RenameDialog} job=${name} onClose=${() => setQuery({ dialog: '' })} />`}`;
}

function JobPage({ name }) {
  const { data: job, error, reload, change } = useLoad((signal) => get(jobPath(name), {}, { signal }), [name]);
  const allows = useAccess(name);
  const [beat, setBeat] = useState(0); // counts events of the job, to reload its parts
  const soon = useThrottled(() => {
    reload();
    setBeat((old) => old + 1);
  }, 1000);
  const watched = [name, ...job?.steps ?? []];
  useEvents(HEARD, watched.length > MAX_WATCHED_JOBS ? [] : watched, (kind, event) => {
    if (kind === 'job' && event.job && event.name === name) change(() => event.job);
    if (kind === 'silence') reload(); // its buttons change at once
    if (kind === 'ready' || HEARD.includes(kind)) soon();
  });
  const recent = useLoad((signal) => (job && ['', 'failed'].includes(job.status) ? get('recent', { job: name }, { signal }) : Promise.resolve({})), [name, job?.status, beat]);
  const chains = useLoad((signal) => fetchLatestRuns(job ? [job] : [], signal), [name, job?.steps.length, beat]);
  const history = chains.data?.[name];
  const tab = TABS.find((one) => one.name === (route.value.query.tab ?? '')) ?? TABS[0];
  const gone = error instanceof ApiError && error.status === 404;
  const wantsForm = gone && !job && name === 'create' && tab === TABS[0]; // Dkron's address of the form, unless a job has that name
  useEffect(() => {
    if (wantsForm) replace(['new']);
  }, [wantsForm]);
  if (error && !job && !gone) return html`<${Failure} error=${error} />`;
  if (!allows || wantsForm || !(job || gone)) return null;
  if (gone && name.includes(TRIAL_MARK)) {
    const [tried] = name.split(TRIAL_MARK);
    return html`<${Heading} title="Trial run of ${tried}" crumbs=${html`<a href=${href(['jobs'])}>Jobs</a>`} />
      <p>Somebody has tried ${tried} without saving it. <a href=${href(['activity'], { name: tried, kind: 'run' })}>See who it was, and what they ran.</a></p>`;
  }
  if (gone) {
    return html`<${Heading} title=${name} crumbs=${html`<a href=${href(['jobs'])}>Jobs</a>`} />
      <${JobChanges} name=${name} missing=${error} beat=${beat} allows=${allows} />`;
  }
  const title = job.displayname || name;
  const repeatable = allows('run') && startsHere(job) && job.status.endsWith('failed');
  return html`
    <${Heading} title=${title}
        crumbs=${html`<a href=${href(['jobs'])}>Jobs</a>${job.chain && html` / <a href=${href(['jobs', job.chain])}>${job.chain}</a>`}${title !== name && ` / ${name}`}`} aside=${html`<div class="row small ${job.silenced ? 'calm' : ''}"><${ChainOrJobStatus} job=${withLastResult(job, recent.data?.[name])} history=${history} /><${Marks} job=${job} /></div>`}>
      <${Actions} job=${job} allows=${allows} changed=${soon} />
    <//>
    ${job.shadow ? html`<div class="notice" role="note">This job is a shadow: its scheduled runs are only recorded, with the nodes that they would have used. Nothing starts, and nobody is told.</div>`
      : html`<${Bell} job=${job} beat=${beat} mayEdit=${allows('edit')} maySilence=${allows('run')} />`}
    ${chains.error && html`<${Failure} error=${chains.error} />`}
    ${job.unfinished_steps.length > 0 && html`<div class="notice" role="note">An apply was stopped after it had changed ${job.unfinished_steps.join(', ')}.
      ${' '}Runs get the version from before it. Apply the chain’s file again.</div>`}
    <${TroubleCard} job=${job} action=${repeatable && html`<button type="button" class="button" onClick=${() => setQuery({ dialog: 'rerun' })}><${Icon} name="play" />Run again…</button>`} />
    ${route.value.query.dialog === 'rerun' && allows('run') && html`<${RerunDialog} job=${name} run=${route.value.query.run} onClose=${() => setQuery({ dialog: '', run: '' })} />`}
    ${route.value.query.dialog === 'silence' && allows('run') && html`<${SilenceDialog} kind="jobs" names=${[name]} troubled=${isTroubled(job)} onClose=${() => setQuery({ dialog: '' })} />`}
    <nav class="tabs" aria-label="Job">
      ${TABS.map((one) => html`<a key=${one.name} href=${href(['jobs', name], { tab: one.name })} aria-current=${one === tab ? 'page' : undefined}>${one.title}</a>`)}
      <a href=${href(['timeline'], { job: name })}>Timeline</a>
    </nav>
    <${(isChain(job) && tab.ofChain) || tab.view} job=${job} beat=${beat} allows=${allows} history=${history} />`;
}

function Marks({ job }) {
  const runs = job.running > job.waiting; // the status then doesn't show that the job is disabled
  return html`${job.disabled && runs && html`<span class="pill">disabled</span>`}
    ${job.retired && html`<span class="pill" title="It is deleted once the open runs of its chain have ended">removed</span>`}
    ${job.ephemeral && html`<span class="pill">ephemeral</span>`}
    ${job.source && html`<span class="pill" title="Edit this job in its directory">from ${job.source}</span>`}
    ${job.applied_set && html`<span class="pill" title="The set's files define this job. Applying them undoes changes made here">${job.pruned ? 'pruned from' : 'in'} set ${job.applied_set}</span>`}
    ${job.removed_from && html`<span class="path" title="The job resumes when it is back in the directory">removed from ${job.removed_from}, ${show(job.updated_at, 'full', job.timezone)}</span>`}
    ${job.owner && html`<span class="muted">owned by <bdi>${job.owner}</bdi></span>`}
    <${Compared} job=${job} />`;
}

/** `changed` is called after requests that cause no event. */
function Actions({ job, allows, changed }) {
  const asking = route.value.query.dialog === 'run'; // messages link to it
  const openDialog = (open) => setQuery({ dialog: open ? 'run' : '' });
  const runnable = startsHere(job) && allows('run');
  const needy = job.parameters.some((parameter) => parameter.default === null);
  const remove = async () => {
    if (!(await confirmJobDeletion(job))) return;
    if (!(await attempt(() => deleteJob(job.name, Boolean(job.source))))) return;
    toast(`${job.name} was deleted.`, false, '', () => attempt(() => undelete(job.name), `${job.name} is back.`));
    go(['jobs']);
  };
  return html`
    ${runnable && html`
      <button type="button" class="button primary" onClick=${() => (needy ? openDialog(true) : runJob(job.name))}><${Icon} name="play" />Run now</button>
      <button type="button" class="button" onClick=${() => openDialog(true)}>Run with options…</button>`}
    ${job.executor !== 'external' && allows('run') && job.running > 0 && html`<button type="button" class="button" onClick=${() => endAfterAsking(job)}><${Icon} name="stop" />End</button>`}
    ${allows('edit') && html`<a class="button" href=${href(['edit', job.name])}><${Icon} name="pencil" />Edit</a>`}
    ${may('edit') && html`<a class="button" href=${href(['new'], { after: job.name })}><${Icon} name="plus" />${isChain(job) ? 'Add a job after this chain' : 'Add a step after this one'}</a>`}
    ${may('edit') && html`<${Menu} label="More">
      ${allows('edit') && canTurn(job) && html`<button type="button" onClick=${() => turn(job)}><${Icon} name="power" />${job.disabled ? 'Enable' : 'Disable'}</button>`}
      ${!isChain(job) && html`<a href=${href(['new'], { from: job.name })}><${Icon} name="copy" />Clone</a>`}
      ${allows('edit') && html`<button type="button" onClick=${() => setQuery({ dialog: 'rename' })}><${Icon} name="pencil" />Rename…</button>`}
      ${allows('edit') && startsHere(job) && html`<button type="button" onClick=${() => setQuery({ dialog: 'link' })}><${Icon} name="link" />Make a link that runs it…</button>`}
      ${allows('edit') && html`<button type="button" onClick=${() => clearHistory(job).then(changed)}><${Icon} name="cross" />Clear its history…</button>`}
      ${allows('edit') && html`<button type="button" class="tone-bad" onClick=${remove}><${Icon} name="trash" />Delete…</button>`}
    <//>`}
    ${route.value.query.dialog === 'link' && allows('edit') && html`<${LinkDialog} job=${job} onClose=${() => openDialog(false)} />`}
    ${asking && runnable && html`<${RunDialog} job=${job} onClose=${() => openDialog(false)} onDone=${changed} />`}`;
}
