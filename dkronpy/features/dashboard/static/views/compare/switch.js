// Cuts jobs over from their old schedulers and gives them back, and says how a switch stands.
import { html, useState } from '../../lib.js';
import { ask, get, jobPath, post } from '../../core/api.js';
import { useLoad } from '../../core/load.js';
import { inOwnWords } from '../../core/remedies.js';
import { show } from '../../core/time.js';
import { counted } from '../../core/words.js';
import { attempt, Dialog, toast } from '../../parts/dialog.js';
import { each } from '../jobs/bulk.js';
import { isSwitching, schedulerOf } from './parts.js';

const CUT_OVER = { word: 'Cut over', route: 'take', command: 'cut-over', doing: 'Cutting over' };
const GIVE_BACK = { word: 'Give back', route: 'give-back', command: 'give-back', doing: 'Giving back' };

/** The way in which a job can be switched now, if any. Dependent jobs follow their parents. */
export const wayOf = ({ move, follows, side }) => (move && !follows.length ? { there: CUT_OVER, here: GIVE_BACK }[side] : undefined);

export const isReady = (comparison) => comparison.status === 'green' && wayOf(comparison) === CUT_OVER;

/** What the user asks for, as `SwitchDialog` takes it. `fits` says whether that still applies to a job. */
export const switchOne = (comparison) => ({ way: wayOf(comparison), names: new Set([comparison.job]), fits: (now) => wayOf(now) === wayOf(comparison) });
export const cutOverGreen = (comparisons) => ({ way: CUT_OVER, names: new Set(comparisons.map(({ job }) => job)), fits: isReady });

/** A switch in progress, or why the last one was called off; '' if there is neither. */
export function switchOf(comparison) {
  const { job, side, move } = comparison;
  if (!isSwitching(comparison)) return move?.failure ? `The switch was called off: ${inOwnWords(move.failure)}.` : '';
  const [doing, way] = side === 'taking' ? ['cut over from', CUT_OVER] : ['given back to', GIVE_BACK];
  return [
    `It is being ${doing} ${schedulerOf(comparison)}.`,
    move.by_hand && `That is done by hand: switch it there, then run dkron ${way.command} --done ${job}.`,
    move.waiting && `Not done yet: ${inOwnWords(move.waiting)}.`,
    move.fires_wait_since && `Its runs have been waiting since ${show(move.fires_wait_since)}.`,
  ].filter(Boolean).join(' ');
}

/** The causes of a difference for which the server calls a cutover off. */
const BLOCKERS = ['changed_there', 'cannot_start'];

/** Why the server would call off the cutover of a job that is not green; '' if nothing is known. */
async function findRefusal({ job: name, difference, summary }, signal) {
  if (BLOCKERS.includes(difference?.cause)) return summary;
  const { tags, disabled } = await get(jobPath(name), {}, { signal });
  const nodes = await get('nodes', Object.fromEntries(Object.entries(tags ?? {}).map(([key, value]) => [`tags[${key}]`, value])), { signal });
  return disabled || nodes.some(({ status }) => status === 'alive') ? '' : 'No live node has its tags: start one, or change its tags.';
}

const STOPS = {
  cron: ['Its line in the crontab is commented out', 'Its line in the crontab is put back'],
  systemd: ['Its timer is disabled', 'Its timer is enabled'],
  kubernetes: ['Its CronJob is suspended', 'Its CronJob is resumed'],
  dkron: ['It is disabled in Dkron', 'It is enabled in Dkron'],
};

function stepsOf(way, jobs) {
  const [first] = jobs;
  const alike = jobs.every((one) => one.move.scheduler === first.move.scheduler);
  const [stop, resume] = (alike && STOPS[first.move.scheduler]) || ['It is stopped at its old scheduler', 'It is resumed at its old scheduler'];
  return way === CUT_OVER
    ? [`${stop}.`, 'From then on it runs here, and so do the jobs that run after it.']
    : ['It becomes a shadow here, and so do the jobs that run after it.', `${resume}, and runs there from then on, without the edits that were made here. A job that is disabled here stays stopped there.`];
}

/**
 * `comparisons` are the newest: a job that has changed while the dialog was open is left out.
 * `onMoves` gets the server's answers by job.
 */
export function SwitchDialog({ wish: { way, names, fits }, comparisons, onMoves, onClose }) {
  const [sent, setSent] = useState(null);
  const jobs = sent ?? comparisons.filter((one) => names.has(one.job) && fits(one));
  const what = (count) => (names.size === 1 ? [...names][0] : counted(count, 'green job'));
  const start = async () => {
    setSent(jobs);
    const moves = new Map();
    const failures = await each(jobs.map(({ job }) => job), async (job) => moves.set(job, await post(jobPath(job, way.route), {})));
    if (moves.size) toast(`${way.doing} ${what(moves.size)}.`);
    if (failures.length) toast(`${counted(failures.length, 'job')} can’t be switched. ${failures[0]}`, true);
    onMoves(moves);
    onClose();
  };
  const risky = way === CUT_OVER && jobs.find((one) => one.status !== 'green');
  const { data: blocked, error } = useLoad(async (signal) => (risky ? findRefusal(risky, signal) : ''), [risky?.summary]);
  const checking = risky && blocked === null && !error;
  return html`<${Dialog} title="${way.word} ${what(jobs.length)}" onClose=${onClose}>
    ${jobs.length === 0 && html`<p role="status">That has changed meanwhile: there is nothing to switch.</p>`}
    ${risky && html`<p class="notice">${blocked ? `This job can’t be cut over yet. ${blocked}` : `This job is not green. ${risky.summary}`}</p>`}
    ${jobs.length > 0 && !blocked && html`<div class="prose">
      ${names.size > 1 && html`<p class="switched" tabindex="0">${jobs.map(({ job }) => job).join(', ')}</p><p>For each of them:</p>`}
      <ol>${stepsOf(way, jobs).map((step) => html`<li key=${step}>${step}</li>`)}</ol>
      <p>No run starts twice or is missed; one that is due during the switch may run late. If the old scheduler can’t be changed, the switch is called off.</p>
    </div>`}
    <div class="actions">
      <button type="button" class="button" autofocus onClick=${onClose}>${sent || blocked ? 'Close' : 'Cancel'}</button>
      ${!blocked && html`<button type="button" class="button ${risky ? 'danger' : 'primary'}" disabled=${jobs.length === 0 || checking} onClick=${start}>${way.word}${risky ? ' anyway' : ''}</button>`}
    </div>
  <//>`;
}

/** Calls a switch off. That is only safe until its fires wait: from then on the old scheduler may have been changed. */
export function CallOff({ comparison, onMoves }) {
  const { job, move } = comparison;
  const start = () => attempt(async () => {
    const answer = await ask('DELETE', jobPath(job, 'switch'));
    onMoves(new Map([[job, await answer.json()]]));
  }, `The switch of ${job} was called off.`);
  if (!isSwitching(comparison) || move.fires_wait_since) return null;
  return html`<button type="button" class="button" onClick=${start}>Call off</button>`;
}

/** A comparison after the server's answers to a switch. */
export function withMoves(comparison, moves) {
  const move = moves.get(comparison.job);
  return move ? { ...comparison, move, side: move.side } : comparison;
}
