// What the search can do, as far as the roles allow it. A `harmful` result is never selected by itself.
import { may } from '../../core/access.js';
import { get } from '../../core/api.js';
import { helping } from '../../core/keys.js';
import { overview } from '../../core/live.js';
import { theme } from '../../core/prefs.js';
import { href } from '../../core/router.js';
import { linkHere } from '../../core/saved-views.js';
import { copy } from '../../parts/copy.js';
import { openDialog } from '../../parts/dialog.js';
import { canTurn, endAfterAsking, turn } from '../../parts/job-actions.js';
import { undrain } from '../../parts/node-actions.js';
import { PauseDialog } from '../../parts/pause.js';
import { RerunDialog, runJob, startsHere } from '../../parts/run-job.js';
import { askToSave } from '../../parts/saved-views.js';
import { take } from '../../parts/hand-over.js';
import { askToSilence } from '../../parts/silence-dialog.js';
import { isTroubled } from '../../parts/trouble.js';
import { viewOf } from '../index.js';

// ---- With a job

/** By the word that asks for it: the words that `also` do, the role that it needs, whether it `fits` the job, and the result. */
const WITH_JOB = {
  run: { need: 'run', fits: startsHere, result: ({ name }) => ({ icon: 'play', harmful: true, act: () => runJob(name) }) },
  rerun: { need: 'run', fits: (job) => startsHere(job) && job.status.endsWith('failed'), result: ({ name }) => ({ title: `Run ${name} again`, icon: 'play', harmful: true, act: () => openDialog(RerunDialog, { job: name }) }) },
  edit: { need: 'edit', result: ({ name }) => ({ icon: 'pencil', href: href(['edit', name]) }) },
  end: { need: 'run', fits: (job) => job.running > 0 && job.executor !== 'external', result: (job) => ({ icon: 'stop', harmful: true, act: () => endAfterAsking(job) }) },
  acknowledge: { also: ['ack', 'take'], need: 'run', fits: (job) => isTroubled(job) && !job.taken_by, result: ({ name }) => ({ icon: 'person', harmful: true, act: () => take(name) }) },
  silence: { need: 'run', result: (job) => ({ icon: 'bell-off', harmful: true, act: () => askToSilence({ kind: 'jobs', names: [job.name], troubled: isTroubled(job) }) }) },
  enable: { need: 'edit', fits: (job) => job.disabled, result: (job) => ({ icon: 'power', harmful: true, act: () => turn(job) }) },
  disable: { need: 'edit', fits: (job) => !job.disabled && canTurn(job), result: (job) => ({ icon: 'power', harmful: true, act: () => turn(job) }) },
};

export const VERBS = Object.keys(WITH_JOB);

/** The verb that a word asks for, if any. */
export const verbOf = (word) => VERBS.find((verb) => verb === word || WITH_JOB[verb].also?.includes(word));

/** The actions of these verbs that the user may do with a job. It only asks the server if the roles leave that open. */
export async function jobActions(job, verbs, signal) {
  if (!may('run')) return [];
  const allows = may('edit-all') ? ['run', 'edit'] : (await get('whoami', { job: job.name }, { signal })).allows;
  return verbs.filter((verb) => allows.includes(WITH_JOB[verb].need) && (WITH_JOB[verb].fits?.(job) ?? true))
    .map((verb) => ({ title: `${verb[0].toUpperCase()}${verb.slice(1)} ${job.name}`, ...WITH_JOB[verb].result(job) }));
}

// ---- With a node

export function nodeActions({ name, drained }) {
  const change = drained ? { title: `Undrain ${name}`, act: () => undrain(name) } : { title: `Drain ${name}`, href: href(['nodes', name], { dialog: 'drain' }) };
  return [
    may('admin') && { ...change, also: 'node', icon: 'nodes', harmful: true },
    may('edit-all') && { title: `Silence ${name}`, also: 'node', icon: 'bell-off', harmful: true, act: () => askToSilence({ kind: 'nodes', names: [name] }) },
  ].filter(Boolean);
}

// ---- Others

const FORMS = [
  ['new', 'New job'], ['import', 'Paste a crontab'], ['channel', 'New channel'], ['silence', 'New silence'], ['maintenance', 'New maintenance window'],
  ['calendar', 'New calendar'],
];

/** Whether the user may open the view of this name. */
export const mayOpen = (name) => may(viewOf({ path: [name], query: {} }).need);

export function generalActions() {
  const colours = (value, word) => theme.value !== value && { title: `${word} colours`, also: 'colors theme mode', icon: 'shadow', act: () => (theme.value = value) };
  return [
    ...FORMS.map(([name, title]) => mayOpen(name) && { title, also: `create add ${name}`, icon: 'plus', href: href([name]) }),
    { title: 'Save this view', also: 'bookmark share rename delete', icon: 'bookmark', act: askToSave },
    { title: 'Copy link', also: 'share view address url', icon: 'link', act: () => copy(linkHere()) },
    may('admin') && overview.value?.pause.paused === false && { title: 'Pause scheduling', icon: 'pause', harmful: true, act: () => openDialog(PauseDialog) },
    colours('dark', 'Dark'), colours('light', 'Light'), colours('auto', 'Automatic'),
    { title: 'List the keys', also: 'help keyboard shortcuts', icon: 'question', act: () => (helping.value = true) },
  ].filter(Boolean);
}
