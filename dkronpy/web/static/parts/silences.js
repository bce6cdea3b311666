// Silences and taken failures: in words, as a list, and the buttons that begin and end them.
import { html } from '../lib.js';
import { useMayRun } from '../core/access.js';
import { ask, jobPath, post } from '../core/api.js';
import { overview } from '../core/live.js';
import { href } from '../core/router.js';
import { dayKey, now, show } from '../core/time.js';
import { attempt, confirm } from './dialog.js';
import { Icon } from './icons.js';
import { askToSilence } from './silence-dialog.js';

// ---- In words

const at = (time) => show(time, dayKey(time) === dayKey(now.value) ? 'minute' : 'short');

const kindOf = ({ taken, windows }) => (taken ? 'Taken' : windows.length ? 'Maintenance' : 'Silenced');
const iconOf = ({ taken, windows }) => (taken ? 'person' : windows.length ? 'calendar' : 'bell-off');

/** Until when a silence applies, or from when it does next. */
function lasting({ active, active_until: end, until_success: success, next_window_at: next }) {
  if (!active) return `from ${at(next)}`;
  return `until ${[end && at(end), success && 'recovery'].filter(Boolean).join(' or ')}`;
}

/** What a silence is about: backup-* on the node n1, to the channel ops. */
function scopeOf({ jobs, nodes, channels }) {
  const named = (one, names) => `${one}${names.length > 1 ? 's' : ''} ${names.join(', ')}`;
  return [
    jobs.includes('*') ? 'all jobs' : jobs.join(', '),
    nodes.length && `${jobs.length ? 'on ' : ''}${named('node', nodes)}`,
    channels.length && `${jobs.length || nodes.length ? 'to ' : ''}${named('channel', channels)}`,
  ].filter(Boolean).join(' ');
}

/** Marks a row that is silenced, or says who has taken it. */
export function Silenced({ takenBy }) {
  return html`<span class="silenced small"><${Icon} name=${takenBy ? 'person' : 'bell-off'} /><span>${takenBy ? `Taken by ${takenBy}` : 'Silenced'}</span></span>`;
}

// ---- Buttons

export const take = (job) => attempt(() => post(jobPath(job, 'acknowledgement'), {}), `You have taken ${job}. Reminders stop.`);

/** The buttons for a job that is broken or flaps, if the user may run it. `plain` ones only have their icon. */
export function TakeOrSilence({ job, taken, silenced, plain = false }) {
  if (!useMayRun(job)) return null;
  const silence = () => askToSilence({ kind: 'jobs', names: [job], troubled: true });
  return html`${!taken && html`<${Button} icon="person" word="Take" name=${job} plain=${plain} onClick=${() => take(job)} />`}
    ${!silenced && html`<${Button} icon="bell-off" word="Silence" name=${job} plain=${plain} onClick=${silence} />`}`;
}

/** `kind` is nodes or channels. That concerns all jobs, so the user must be allowed to run them all. */
export function SilenceButton({ kind, name }) {
  return useMayRun('*') && html`<${Button} icon="bell-off" word="Silence" name=${name} onClick=${() => askToSilence({ kind, names: [name] })} />`;
}

function Button({ icon, word, name, plain, onClick }) {
  return html`<button type="button" class="button ${plain ? 'plain' : ''}" aria-label="${word} ${name}" title=${plain ? word : undefined} onClick=${onClick}>
    <${Icon} name=${icon} />${!plain && word}</button>`;
}

function EndButton({ silence }) {
  const [word, done] = silence.taken ? ['Give back', 'The failure is given back.']
    : silence.windows.length ? ['Remove', 'The maintenance window is removed.'] : ['End', 'The silence has ended.'];
  const end = async () => {
    const text = `Remove it for ${scopeOf(silence)}? It will not apply again.`;
    if (silence.windows.length && !(await confirm('Remove the maintenance window', text, { action: word, danger: true }))) return;
    await attempt(() => ask('DELETE', `silences/${encodeURIComponent(silence.id)}`), done);
  };
  return html`<button type="button" class="button" aria-label="${word}: ${kindOf(silence).toLowerCase()}, ${scopeOf(silence)}" onClick=${end}>${word}</button>`;
}

// ---- Lists

/** The silences that name this node or channel, or a pattern that fits it. `kind` is nodes or channels. */
export function silencesOf(kind, name) {
  const fits = (pattern) => new RegExp(`^${pattern.replace(/[^*\w]/g, '\\$&').replace(/\*+/g, '.*')}$`).test(name);
  return (overview.value?.silences ?? []).filter((silence) => silence[kind].some(fits));
}

export function SilenceList({ silences }) {
  return html`<ul class="list troubles">${silences.map((silence) => html`<${SilenceRow} key=${silence.id} silence=${silence} />`)}</ul>`;
}

export function SilenceRow({ silence }) {
  const [job, ...others] = silence.jobs;
  const mayEnd = useMayRun(job ?? '*');
  const alone = job && !job.includes('*') && !others.length;
  return html`<li class="silence">
    <span class="state tone-quiet"><${Icon} name=${iconOf(silence)} />${kindOf(silence)}</span>
    <span class="what">${alone ? html`<a href=${href(['jobs', job])}>${scopeOf(silence)}</a>` : scopeOf(silence)}
      <span class="cause">${[silence.created_by && `by ${silence.created_by}`, silence.reason].filter(Boolean).join(': ')}</span></span>
    <span class="since">${lasting(silence)}${silence.windows.map(({ schedule, duration }) => schedule && html`<br /><code>${schedule}</code> for ${duration}`)}</span>
    ${mayEnd && html`<span class="buttons"><${EndButton} silence=${silence} /></span>`}
  </li>`;
}
