// The table of jobs: their state, last runs and next fires, and what can be done with them.
import { html } from '../lib.js';
import { may } from '../core/access.js';
import { href, setQuery } from '../core/router.js';
import { isHere, placeOf, relative, show, span, homeOf } from '../core/time.js';
import { counted } from '../core/words.js';
import { ChainOrJobStatus, isChain, remarksOn, tellingOutcome } from './chain-state.js';
import { Icon } from './icons.js';
import { canTurn, endAfterAsking, turn } from './job-actions.js';
import { Told } from './notifications.js';
import { runJob, startsHere } from './run-job.js';
import { Silenced, TakeOrSilence } from './silences.js';
import { Strip } from './strip.js';
import { Flaps, isTroubled, WaitsFor } from './trouble.js';

const COLUMNS = [
  { title: 'Job', sort: 'name' }, { title: 'State', sort: 'status' }, { title: 'Last runs', className: 'bars-cell' }, { title: 'Last run', className: 'last' },
  { title: 'Next run', sort: 'next', className: 'next' }, { title: 'Schedule', sort: 'schedule' }, { title: 'Owner', sort: 'owner', className: 'owner' },
  { title: 'Notifies', className: 'tells' },
];

/** `wordsOf(name)` is a job's schedule in words: undefined while that loads, and '' if the server can't tell.
 * `chains` has the latest runs of those that are chains. */
export function JobsTable({ jobs, chains, recent, told, wordsOf, sort, order, marked, onMark }) {
  const acts = may('run') || may('edit');
  const all = jobs.every((job) => marked.has(job.name));
  const row = (job) => html`<${Row} key=${job.name} job=${job} ticks=${recent[job.name]} history=${chains[job.name]} told=${told[job.name]} words=${wordsOf(job.name)}
    box=${acts && box(`Select ${job.name}`, marked.has(job.name), [job.name])} />`;
  const mark = (names, on) => {
    const next = new Set(marked);
    for (const name of names) on ? next.add(name) : next.delete(name);
    onMark(next);
  };
  const box = (label, checked, names) => html`<input type="checkbox" aria-label=${label} checked=${checked} onChange=${(event) => mark(names, event.target.checked)} />`;
  return html`<div class="scroll"><table class="table as-cards jobs">
    <thead><tr>
      ${acts && html`<th scope="col">${box('Select all on this page', all, jobs.map((job) => job.name))}</th>`}
      ${COLUMNS.map((column) => html`<${Column} key=${column.title} ...${column} current=${sort} order=${order} />`)}
      ${acts && html`<th scope="col"><span class="unseen">Actions</span></th>`}
    </tr></thead>
    <tbody>${jobs.map(row)}</tbody>
  </table></div>`;
}

function Row({ job, ticks, history, told, words, box }) {
  const outcome = history && tellingOutcome(history);
  const last = ticks?.find((tick) => tick.seconds !== null || tick.state === 'running');
  return html`<tr>
    ${box && html`<td class="box">${box}</td>`}
    <td class="first"><a class="name opens" title=${[job.name, job.displayname].filter(Boolean).join('\n')} href=${href(['jobs', job.name])}>${job.name}</a>
      ${job.displayname && job.displayname !== job.name && html`<div class="muted small one-line" dir="auto">${job.displayname}</div>`}
      ${isChain(job) && html`<div class="muted small nowrap">chain of ${counted(job.steps.length, 'step')}</div>`}</td>
    <td class="is ${job.silenced ? 'calm' : ''}"><${ChainOrJobStatus} job=${withLastResult(job, ticks)} history=${history} />${job.flapping && html` <${Flaps} />`}
      ${outcome && html`<div class="muted small path">${remarksOn(outcome.steps)[0]}</div>`}
      ${job.unfinished_steps.length > 0 && html`<div class="tone-warn small">unfinished apply</div>`}
      ${job.blocked_by.length > 0 && html`<div class="muted small"><${WaitsFor} jobs=${job.blocked_by} /></div>`}
      ${job.silenced && html`<${Silenced} takenBy=${job.taken_by} />`}
      ${job.running > 0 && job.usual_seconds && html`<div class="muted small">usually ${span(job.usual_seconds * 1000)}</div>`}
      ${job.pruned && html`<div class="muted small path">pruned from ${job.applied_set}</div>`}
      ${job.removed_from && html`<div class="muted small path">not in ${job.removed_from}</div>`}</td>
    <td class="bars-cell"><${Strip} job=${job} ticks=${ticks} /></td>
    <td class="nowrap muted last" title=${last ? [show(last.at, 'full', job.timezone), last.seconds !== null && `took ${span(last.seconds * 1000)}`].filter(Boolean).join(', ') : ''}>${last && relative(last.at)}</td>
    <td class="nowrap next" title=${job.next ? show(job.next, 'full', job.timezone) : ''}>${job.next && relative(job.next)}</td>
    <td class="schedule rest">${words !== undefined && html`<div class="two-lines"><${ScheduleText} job=${job} words=${words} /></div>`}</td>
    <td class="muted owner short">${job.owner}</td>
    <td class="tells"><${Told} told=${told} /></td>
    ${box && html`<td class="acts"><${RowActions} job=${job} /></td>`}
  </tr>`;
}

function RowActions({ job }) {
  const button = (icon, word, act) => html`<button type="button" class="button plain" title=${word} aria-label="${word} ${job.name}" onClick=${act}><${Icon} name=${icon} /></button>`;
  const runnable = job.executor !== 'external' && may('run');
  return html`<div class="row-actions">
    ${isTroubled(job) && html`<${TakeOrSilence} job=${job.name} taken=${job.taken_by} silenced=${job.silenced} plain />`}
    ${runnable && job.running > 0 && button('stop', 'End', () => endAfterAsking(job))}
    ${runnable && startsHere(job) && button('play', 'Run', () => runJob(job.name))}
    ${may('edit') && canTurn(job) && button('power', job.disabled ? 'Enable' : 'Disable', () => turn(job))}
  </div>`;
}

const RESULTS = { success: 'success', failed: 'failed', timed_out: 'failed', lost: 'failed' };

/** The job with the result of its newest run. The API's `status` does not count runs that were imported from another system, and calls killed ones failed. */
export function withLastResult(job, ticks = []) {
  const result = ticks.map((tick) => RESULTS[tick.state]).find(Boolean) ?? '';
  if (!job.status) return { ...job, status: result };
  const killed = ticks.find(({ state }) => state === 'killed' || RESULTS[state])?.state === 'killed';
  return job.status === 'failed' && killed && result !== 'failed' ? { ...job, status: 'killed' } : job;
}

function Column({ title, sort, className, current, order }) {
  const sorted = sort && sort === current;
  const turned = () => setQuery({ sort: sort === 'name' ? '' : sort, order: sorted && order === 'ASC' ? 'DESC' : '', page: '' });
  return html`<th scope="col" class=${className} aria-sort=${sorted ? (order === 'ASC' ? 'ascending' : 'descending') : undefined}>
    ${sort ? html`<button type="button" class="sorter" onClick=${turned}>${title}${sorted ? (order === 'ASC' ? ' ↑' : ' ↓') : ''}</button>` : html`<span>${title}</span>`}</th>`;
}

/** The beginning of words that only name times of day. */
const DAILY = /^At(?= [\d:]+((,| and) [\d:]+)*$)/;

/** The schedule as it was written, or in `words`, with the zone of its times of day if that isn't the viewer's. */
export function ScheduleText({ job, words = '' }) {
  if (job.first_step) return html`<span class="muted">with <a href=${href(['jobs', job.chain])}>${job.chain}</a></span>`;
  if (job.parent_job) return html`<span class="muted">after <a href=${href(['jobs', job.parent_job])}>${job.parent_job}</a></span>`;
  if (job.depends_on && !job.schedule) return html`<span class="muted">after ${job.depends_on.parents.map((parent) => parent.job).join(', ')}</span>`;
  const more = job.schedules.map((entry) => entry.schedule);
  const texts = [job.schedule, ...more].filter(Boolean);
  if (texts.every((text) => text === '@manually')) return html`<span class="muted">only on request</span>`;
  const elsewhere = !texts[0].startsWith('@every') && !texts[0].startsWith('@manually') && !isHere(homeOf(job));
  const zone = elsewhere && !words.includes(homeOf(job)) && html` <span class="muted small nowrap">${placeOf(homeOf(job))}</span>`;
  // The row's own link covers the cell, and would hide the title of anything but another link.
  if (words) return html`<a tabindex="-1" href=${href(['jobs', job.name])} title=${[words, ...texts].join('\n')}>${words.replace(DAILY, 'Daily at')}</a>${zone}`;
  return html`<code>${texts[0]}</code>${zone}${texts.length > 1 && html` <span class="muted small">and ${texts.length - 1} more</span>`}`;
}
