// What is wrong with jobs now: they are broken, flap, or wait for a broken job.
import { html } from '../lib.js';
import { get } from '../core/api.js';
import { overview } from '../core/live.js';
import { useLoad } from '../core/load.js';
import { href } from '../core/router.js';
import { show } from '../core/time.js';
import { SilenceRow, TakeOrSilence } from './silences.js';
import { BLOCKED, problemOf, ProblemState, Shown } from './state.js';
import { whyAddress } from './why.js';

/** Whether a job is broken or flaps, so that somebody can take that. */
export const isTroubled = (job) => job.flapping || job.outage !== null;

/** Failing since Sat 19 Dec, 02:30 */
export const troubleLine = ({ problem, blocked, since }, zone) => `${problemOf(problem, blocked).word} since ${show(since, 'short', zone)}`;

export function Flaps() {
  return html`<span class="pill warn" title="It fails again and again, and works in between">flaps</span>`;
}

/** `jobs` are the broken ones. */
export function WaitsFor({ jobs }) {
  const link = (job, place) => html`${place > 0 && (place === jobs.length - 1 ? ' and ' : ', ')}<a href=${href(['jobs', job])}>${job}</a>`;
  return html`<span class="waits">waits for ${jobs.map(link)}, which ${jobs.length > 1 ? 'are' : 'is'} broken</span>`;
}

/** A job's trouble with its buttons, and the silences that apply to the job now. */
export function TroubleCard({ job, action }) {
  const listed = overview.value?.outages.find((one) => one.job === job.name);
  const trouble = job.outage && troubleLine(job.outage, job.timezone);
  const all = (overview.value?.silences ?? []).filter(({ active }) => active).map(({ id }) => id).join();
  const { data } = useLoad((signal) => (all ? get('silences', { job: job.name }, { signal }) : Promise.resolve([])), [job.name, all]);
  const silences = new Map([listed?.silence, ...data ?? []].filter((one) => one?.active).map((one) => [one.id, one])); // that of the outage may name only its node
  const rows = [
    isTroubled(job) && html`<${Trouble} key="own" job=${job} action=${action} />`,
    job.blocked_by.length > 0 && !job.outage?.blocked && html`<li key="blocked"><${Shown} ...${BLOCKED} /><span class="what"><${WaitsFor} jobs=${job.blocked_by} /></span></li>`,
    ...[...silences.values()].map((silence) => html`<${SilenceRow} key=${silence.id} silence=${silence} trouble=${trouble} />`),
  ].filter(Boolean);
  return rows.length > 0 && html`<section class="card flush trouble" aria-label="Trouble and silences"><ul class="list troubles">${rows}</ul></section>`;
}

function Trouble({ job, action }) {
  const { outage } = job;
  return html`<li class=${job.silenced ? 'calm' : ''}>
    ${outage ? html`<${ProblemState} problem=${outage.problem} blocked=${outage.blocked} />` : html`<${Shown} word="Flaps" tone="warn" icon="overview" />`}
    <span class="what">${outage ? html`since ${show(outage.since, 'short', job.timezone)} ${job.flapping && html`<${Flaps} />`}` : 'works now, but fails again and again'}
      ${outage?.blocked && job.blocked_by.length > 0 && html`<span class="muted"> · </span><${WaitsFor} jobs=${job.blocked_by} />`}
      <span class="muted"> · </span><a class="small nowrap" href=${whyAddress(job.name)}>Who was told?</a></span>
    <span class="buttons">${action}<${TakeOrSilence} job=${job.name} taken=${job.taken_by} silenced=${job.silenced} /></span>
  </li>`;
}
