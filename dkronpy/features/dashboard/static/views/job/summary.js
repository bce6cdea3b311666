// The summary of a job: dependencies, facts, last runs, next fires and history.
import { html } from '../../lib.js';
import { get, jobPath } from '../../core/api.js';
import { useLoad } from '../../core/load.js';
import { clock } from '../../core/prefs.js';
import { href } from '../../core/router.js';
import { rolloutWords, targetWords } from '../../core/targets.js';
import { homeOf, inZone, relative, show, span, VIEWER } from '../../core/time.js';
import { isChain } from '../../parts/chain-state.js';
import { Command, scriptOf, TITLES } from '../../parts/command.js';
import { Fires } from '../../parts/fires.js';
import { ScheduleText } from '../../parts/jobs-table.js';
import { Card, Empty, Facts, Failure, LONG_TITLE } from '../../parts/page.js';
import { lazy } from '../../parts/lazy.js';
import { addressIn, Outward } from '../../parts/outward.js';
import { RunList } from '../../parts/runs.js';
import { JobDependencies } from './dependencies.js';
import { JobWaiting } from './waiting.js';

const JobReporting = lazy(() => import('./reporting.js'), 'JobReporting');
export const JobHistory = lazy(() => import('./history.js'), 'JobHistory');
const Markdown = lazy(() => import('../../parts/markdown.js'), 'Markdown');

export function JobSummary({ job, beat, allows }) {
  const runs = useLoad((signal) => get(jobPath(job.name, 'executions'), { skipped: true, limit: 5, output_size_limit: 0, last_line: true }, { signal }), [job.name, beat]);
  return html`<div class="stack">
    <${JobDependencies} job=${job} beat=${beat} />
    <div class="halves">
      <div class="stack">
        <${Notes} job=${job} />
        <${Card} title="Summary"><${JobFacts} job=${job} /><//>
        ${scriptOf(job) && html`<${ScriptCard} text=${scriptOf(job).trimEnd()} />`}
      </div>
      <div class="stack">
        <${JobWaiting} job=${job} beat=${beat} allows=${allows} />
        <${Card} title="Last runs" className="last-runs" flush aside=${html`<a href=${href(['jobs', job.name], { tab: 'runs' })}>all runs</a>`}>
          ${runs.error && html`<${Failure} error=${runs.error} />`}
          ${runs.data && html`<${RunList} runs=${runs.data} withJob=${false} zone=${job.timezone} empty="No runs yet." />`}
        <//>
        <${NextFires} job=${job} />
      </div>
    </div>
    ${job.executor === 'external' && allows('edit') && html`<${JobReporting} job=${job} />`}
    <${JobHistory} job=${job} beat=${beat} />
  </div>`;
}

function ScriptCard({ text }) {
  const lines = text.split('\n').length;
  return html`<${Card} title="Script" aside=${lines > 1 && `${lines} lines`}><pre class="script-text" tabindex="0">${text}</pre><//>`;
}

export const CONDITIONS = { success: '', failure: ', if an earlier step has failed', always: ', whatever became of the earlier steps' };

/** Who has to approve a job's runs; '' if nobody does. */
const approvalWords = ({ approval }) => (approval ? `each run waits up to ${approval.timeout} for the role ${approval.role}` : '');

const OVERLAPS = {
  allow: 'runs may overlap', forbid: 'skip the new run', queue_one: 'queue one run',
  queue_newest: 'queue only the newest run', queue: 'queue new runs',
  cancel_other: 'end the earlier run first', replace: 'kill the earlier run first',
};

/** What people should know about the job: its notes, and the links in its metadata. */
export function Notes({ job }) {
  const links = Object.entries(job.metadata ?? {}).filter(([, value]) => addressIn(value));
  if (!job.notes && !links.length) return null;
  return html`<${Card} title="Notes">
    ${job.notes && html`<${Markdown} text=${job.notes} />`}
    ${links.length > 0 && html`<p class="links">${links.map(([key, value]) => html`<${Outward} key=${key} to=${value}>${key}<//>`)}</p>`}
  <//>`;
}

export function JobFacts({ job }) {
  const pairs = (table) => Object.entries(table ?? {}).map(([key, value]) => html`<span key=${key} class="pill">${key}=${value}</span> `);
  const details = Object.fromEntries(Object.entries(job.metadata ?? {}).filter(([, value]) => !addressIn(value)));
  const elsewhere = job.executor === 'external';
  const hasWork = !elsewhere && !isChain(job);
  const fires = job.schedules.length > 0 || !['', '@manually'].includes(job.schedule);
  const { env, env_file: file, cwd, su, timeout, strict } = job.executor_config ?? {};
  const code = (text) => text && html`<code>${text}</code>`;
  const moment = (time) => time && show(time, 'full', job.timezone) + (clock.value === 'viewer' ? inZone(VIEWER, homeOf(job)) : '');
  const variables = variablesIn(env);
  return html`<${Facts} facts=${[
    ['Title', job.displayname.length > LONG_TITLE && job.displayname],
    ['Schedule', html`<${ScheduleText} job=${job} />`],
    ['Time zone', job.timezone || (fires && `${homeOf(job)}, the cluster’s`)],
    ['Not before', moment(job.starts_at)],
    ['Not after', moment(job.expires_at)],
    ['After', job.depends_on && `${job.depends_on.require} of ${job.depends_on.parents.map((parent) => `${parent.job} (${parent.on})`).join(', ')}, within ${job.depends_on.window}`],
    ['Chain', job.chain && html`${job.first_step ? 'first step' : 'step'} of <a href=${href(['jobs', job.chain])}>${job.chain}</a>${CONDITIONS[job.on]}`],
    ['Approval', approvalWords(job)],
    ['Nothing to do', job.nothing_to_do.length > 0 && `on exit code ${job.nothing_to_do.join(' or ')}`],
    ['Executor', elsewhere ? 'none: the job runs elsewhere, and its hosts report it' : job.executor !== 'shell' && job.executor],
    [TITLES[job.executor] ?? 'Options', hasWork && !scriptOf(job) && html`<${Command} job=${job} />`],
    ['Strict', job.executor === 'shell' && strict === 'true' && !/^\s*#!/.test(scriptOf(job) || job.executor_config.command) && 'stops at the first failure'],
    ['Directory', code(cwd)],
    ['User', su],
    ['Variables', variables ? Object.keys(variables).length > 0 && pairs(variables) : code(env)],
    ['Variables from', code(file)],
    ['Timeout', /^[\d.]+$/.test(timeout) ? `${timeout}s` : timeout],
    ['Runs on', hasWork && (job.tags || job.every_node ? targetWords(job.tags) : 'any one node')],
    ['Rollout', job.rollout && rolloutWords(job.rollout)],
    ['Overlap', !elsewhere && !job.first_step && OVERLAPS[job.concurrency || 'allow']],
    ['Groups', job.concurrency_groups.length > 0 && html`<a href=${href(['groups'])}>${job.concurrency_groups.join(', ')}</a>`],
    ['Retries', job.retries ? `${job.retries}, first after ${job.retry.initial}, on ${job.retry.on === 'any' ? 'any node' : 'the same node'}` : ''],
    ['Catch-up', !elsewhere && !job.first_step && catchUpWords(job.catchup)],
    ['Late after', (elsewhere || job.grace !== '1m') && job.grace],
    ['Expected', job.expected !== '0s' && `at most ${job.expected}`],
    ['Calendars', job.calendars.join(', ')],
    ['Blackouts', job.blackouts.length || ''],
    ['Parameters', job.parameters.length > 0 && job.parameters.map(({ name, default: normal }) => html`<span key=${name} class="pill">${name}${normal === null ? ' (required)' : `=${normal}`}</span> `)],
    ['Metadata', Object.keys(details).length ? pairs(details) : ''],
    ['Usually takes', job.usual_seconds && span(job.usual_seconds * 1000)],
    ['Succeeded', tally(job.success_count, job.last_success)],
    ['Failed', tally(job.error_count, job.last_error)],
    ['Didn’t run', tally(job.missed_count, job.last_missed)],
  ]} />`;
}

/** A job's variables by name; null unless they are written as JSON. */
function variablesIn(env) {
  try {
    return Object.fromEntries(Object.entries(JSON.parse(env)).map(([name, value]) => [name, value?.secret ? `{{secret: ${value.secret}}}` : value]));
  } catch {
    return null;
  }
}

function catchUpWords({ policy, window }) {
  return policy === 'none' ? 'late runs don’t start' : `${policy === 'all' ? 'runs' : 'the newest run'} may start ${window ? `up to ${window} late` : 'late by half the interval (1m to 12h)'}`;
}

/** How often something happened, and when it last did; '' if it never did. */
function tally(count, last) {
  return count ? `${count === 1 ? 'once' : `${count.toLocaleString('en')} times, last`} ${relative(last)}` : '';
}

export function NextFires({ job }) {
  const { data, error } = useLoad((signal) => get(jobPath(job.name, 'next'), { count: 4 }, { signal }), [job.name, job.next, job.updated_at]);
  const says = data?.description ?? '';
  const timed = /\d:\d\d/.test(says) && !says.includes(homeOf(job)); // a time of day means nothing without its zone
  return html`<${Card} title="Next runs" aside=${timed ? `${says} in ${homeOf(job)}` : says}>
    ${error && html`<${Failure} error=${error} />`}
    ${data && data.fires.length === 0 && html`<${Empty}>${job.first_step ? 'It runs when its chain does.' : job.parent_job || job.depends_on ? 'It runs after its parents.' : job.disabled ? 'The job is disabled.' : job.schedule === '@manually' && !job.schedules.length ? 'It only runs when someone starts it.' : 'No more runs.'}<//>`}
    ${data && html`<${Fires} fires=${data.fires} job=${job} />`}
  <//>`;
}
