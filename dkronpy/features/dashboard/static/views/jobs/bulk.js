// Actions on several jobs at once.
import { html } from '../../lib.js';
import { may } from '../../core/access.js';
import { get, jobPath, postOnce } from '../../core/api.js';
import { counted } from '../../core/words.js';
import { NameList } from '../../parts/deleting.js';
import { attempt, confirm, toast } from '../../parts/dialog.js';
import { endingWords, runsEndedBy } from '../../parts/ended-runs.js';
import { Icon } from '../../parts/icons.js';
import { AFTER_DISABLING, canTurn, deleteJob, endRuns, setDisabled, undelete } from '../../parts/job-actions.js';
import { startsHere } from '../../parts/run-job.js';
import { askToSilence } from '../../parts/silence-dialog.js';
import { dependentsFirst } from './plan.js';

const AT_ONCE = 6;
const NAMED_IN_BAR = 5;
const AFTER_DELETING = 'Runs in progress continue: to stop them, choose End first. Runs that wait, also for approval, are skipped. A chain goes with its steps. You can bring jobs back for 7 days.';

const notStarted = (job) => !startsHere(job) && (job.shadow ? 'shadow' : 'run elsewhere');
/** A step that is selected together with its parent would run twice. */
const followsOneOf = (job, names) => job.chain && !job.first_step && [job.parent_job, ...(job.depends_on?.parents ?? []).map((parent) => parent.job)].some((name) => names.includes(name))
  && 'started by its chain';
/** What is done to a chain is not done to its steps as well. Enabling the chain would otherwise leave them disabled. */
const goesWithChain = (job, names) => names.includes(job.chain) && 'its chain is selected';
const turning = (disabled) => ({
  need: 'edit', edit: { disabled }, act: (name) => setDisabled(name, disabled), undo: (name) => setDisabled(name, !disabled),
  objection: (job, names) => (job.disabled === disabled && `already ${disabled ? 'disabled' : 'enabled'}`)
    || (disabled && goesWithChain(job, names)) || (!canTurn(job) && 'a first step: select its chain'),
});

/**
 * `need`: what the user must be allowed to do; `edit`: the fields that it changes; `objection`: why a job is left out; `order`: the groups of jobs, one after the other.
 * @typedef {{word: string, need: string, past: string, icon: string, danger?: boolean, note?: string, edit?: object, objection?: (job: any, names: string[]) => string | false,
 *   order?: typeof dependentsFirst, act: (name: string) => Promise<unknown>, undo?: (name: string) => Promise<unknown>}} Action
 */
/** @type {Action[]} */
const ACTIONS = [
  { word: 'Run', need: 'run', past: 'started', icon: 'play', objection: (job, names) => notStarted(job) || goesWithChain(job, names) || followsOneOf(job, names), act: (name) => postOnce(jobPath(name, 'run')) },
  {
    word: 'Run again', need: 'run', past: 'started again', icon: 'play', act: (name) => postOnce(jobPath(name, 'rerun')),
    objection: (job, names) => notStarted(job) || goesWithChain(job, names) || (job.status === 'success' && 'the newest run has succeeded'), // its last failure may be weeks old
  },
  { word: 'Enable', past: 'enabled', icon: 'check', ...turning(false) },
  { word: 'Disable', past: 'disabled', icon: 'power', note: AFTER_DISABLING, ...turning(true) },
  { word: 'End', need: 'run', past: 'ended', icon: 'stop', objection: goesWithChain, act: (name) => endRuns(name) },
  {
    word: 'Delete', need: 'edit', past: 'deleted', icon: 'trash', danger: true, note: AFTER_DELETING, order: dependentsFirst,
    objection: (job, names) => goesWithChain(job, names) || (job.source && `defined in ${job.source} on the servers`), act: (name) => deleteJob(name), undo: undelete,
  },
];

/** Carry out an action, after asking. Resolves to the names for which it failed, or to null if the user declines. @param {Action} action @param {string[]} names */
async function actOn(action, names) {
  const { waves, leftOut, ending } = await plan(action, names);
  if (!(await confirmPlan(action, waves.flat(), leftOut, ending))) return null;
  const { done, failures } = await inWaves(waves, action.act);
  const succeeded = new Set(done.flat());
  const undo = action.undo && succeeded.size ? () => revert(action, done) : undefined;
  if (failures.length) toast(`${succeeded.size} ${action.past}; ${failures.length} failed and stay selected: ${failures[0]}`, true, '', undo);
  else toast(`${counted(succeeded.size, 'job')} ${action.past}.`, false, '', undo);
  return waves.flat().filter((name) => !succeeded.has(name));
}

/**
 * `names` are selected, and `shown` are on this page. `total` jobs match the filters, and `findAll()` resolves to their names.
 * `onSelect(names)` replaces the selection, and `onDone()` follows an action.
 */
export function Bulk({ names, shown, total, findAll, onSelect, onDone }) {
  const perform = async (/** @type {Action} */ action) => {
    const failed = await actOn(action, names);
    if (!failed) return;
    onSelect(failed);
    onDone();
  };
  const unseen = names.filter((name) => !shown.includes(name));
  const extend = () => attempt(async () => onSelect(await findAll()));
  return html`<div class="bulk" role="group" aria-label="Selected jobs">
    <div class="selection">
      <strong>${counted(names.length, 'job')} selected</strong>
      <button type="button" class="link" onClick=${() => onSelect([])}>Clear</button>
      ${total > 0 && (total !== names.length || shown.some((name) => !names.includes(name))) && html`<button type="button" class="link" onClick=${extend}>${
        total === 1 ? 'Select only the match' : `Select all ${total.toLocaleString('en')} matches`}</button>`}
      ${unseen.length > 0 && html`<span class="small one-line">${unseen.length.toLocaleString('en')} not on this page: ${unseen.slice(0, NAMED_IN_BAR).join(', ')}${unseen.length > NAMED_IN_BAR && ', …'}</span>`}
    </div>
    ${may('run') && html`<button type="button" class="button" onClick=${() => askToSilence({ kind: 'jobs', names })}><${Icon} name="bell-off" />Silence</button>`}
    ${ACTIONS.filter(({ need }) => may(need)).map((action) => html`<button key=${action.word} type="button" class="button ${action.danger ? 'danger' : ''}"
      onClick=${() => perform(action)}><${Icon} name=${action.icon} />${action.word}</button>`)}
  </div>`;
}

/** {waves, leftOut, ending}: the names to act on, in groups, why the others are left out, and how many waiting runs it ends. The jobs are read again, because the ticks may be old. */
async function plan({ need, edit, objection, order = (jobs) => [jobs] }, names) {
  const jobs = [];
  const leftOut = new Map();
  const ending = new Set();
  const read = async (name) => {
    const job = await get(jobPath(name));
    const allowed = may('edit-all') || (await get('whoami', { job: name })).allows.includes(need);
    const reason = allowed ? objection?.(job, names) : 'not allowed by your roles';
    if (reason) leftOut.set(name, reason);
    else jobs.push(job);
    if (!reason && edit) (await runsEndedBy(job, { ...job, ...edit })).forEach((run) => ending.add(run));
  };
  await each(names, (name) => read(name).catch((error) => leftOut.set(name, error.status === 404 ? 'deleted or renamed meanwhile' : error.message)));
  return { waves: order(jobs, leftOut).map((wave) => wave.map(({ name }) => name)), leftOut, ending: ending.size };
}

function confirmPlan({ word, past, danger, note = '' }, names, leftOut, ending) {
  const reasons = Map.groupBy(leftOut.keys(), (name) => leftOut.get(name));
  const details = html`${ending > 0 && html`<p class="tone-warn">${endingWords(ending)}</p>`}${names.length > 0 && html`<${NameList} names=${names.toSorted()} />`}
    ${[...reasons].map(([reason, some]) => html`<p class="tone-warn">Left out (${reason}):</p><${NameList} names=${some.toSorted()} />`)}`;
  if (!names.length) return confirm(`No job can be ${past}`, 'Nothing was changed.', { action: '', refuse: 'Close', details });
  return confirm(`${word} ${counted(names.length, 'job')}`, `${word} ${names.length === 1 ? 'this job' : 'these jobs'}? ${note}`, { action: word, danger, details });
}

/** Call `act` for the names of one group after the other. Returns the groups of those that succeeded, and the errors. */
async function inWaves(waves, act) {
  const done = [];
  const failures = [];
  for (const wave of waves) {
    const succeeded = [];
    failures.push(...await each(wave, (name) => act(name).then(() => succeeded.push(name))));
    done.push(succeeded);
  }
  return { done, failures };
}

/** Undo an action, the last group first: a step can only come back after its parent. */
async function revert({ undo, danger }, waves) {
  const { done, failures } = await inWaves(waves.toReversed(), undo);
  const names = done.flat();
  if (failures.length) toast(`Undone for ${counted(names.length, 'job')}; ${failures.length} failed: ${failures[0]}`, true);
  else toast(`${names.length === 1 ? `${names[0]} is` : `${names.length} jobs are`} ${danger ? 'back' : 'as before'}.`);
}

/** Call `act` for each name, a few at a time, and return the errors. */
export async function each(names, act) {
  const left = [...names];
  const failures = [];
  const work = async () => {
    for (let name = left.shift(); name !== undefined; name = left.shift()) {
      try {
        await act(name);
      } catch (error) {
        failures.push(`${name}: ${error.message}`);
      }
    }
  };
  await Promise.all(Array.from({ length: AT_ONCE }, work));
  return failures;
}
