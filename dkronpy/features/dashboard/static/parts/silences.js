// Silences and taken failures: in words, as a list, and the buttons that begin and end them.
import { html } from '../lib.js';
import { useMayRun } from '../core/access.js';
import { ask } from '../core/api.js';
import { overview } from '../core/live.js';
import { byPerson, myName, personOf } from '../core/person.js';
import { href } from '../core/router.js';
import { dayKey, now, show } from '../core/time.js';
import { attempt, confirm, openDialog } from './dialog.js';
import { HandOverDialog, take } from './hand-over.js';
import { Icon } from './icons.js';
import { Remark } from './page.js';
import { askToSilence } from './silence-dialog.js';

// ---- In words

const at = (time) => show(time, dayKey(time) === dayKey(now.value) ? 'minute' : 'short');

const kindOf = ({ taken, windows }) => (taken ? 'Acknowledged' : windows.length ? 'Maintenance' : 'Silenced');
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

/** Who has made a silence or has a failure, and their note. `end` stands between them. */
function byWhom({ created_by: author, handed_over_by: passed, reason }, end = '') {
  const facts = [byPerson(author).trim(), passed && `from ${personOf(passed)}`, end].filter(Boolean).join(', ');
  return [facts, reason].filter(Boolean).join(': ');
}

/** Acknowledged by bob, from ann, until 15:30: the disk is ordered */
export const whoHas = (silence) => `${kindOf(silence)} ${byWhom(silence, silence.active_until && `until ${at(silence.active_until)}`)}`;

/** Marks a row that is silenced, or says who has taken it. With the `silence` itself, it also says why. */
export function Silenced({ silence, takenBy }) {
  if (takenBy) { // a column only has room for the name
    return html`<span class="silenced small" title="Acknowledged by ${personOf(takenBy)}"><${Icon} name="person" />
      <span><span class="unseen">Acknowledged by </span><bdi>${personOf(takenBy)}</bdi></span></span>`;
  }
  const words = silence ? whoHas(silence) : 'Silenced';
  return html`<span class="silenced small"><${Icon} name=${silence?.taken ? 'person' : 'bell-off'} /><span><${Remark} text=${words} /></span></span>`;
}

// ---- Buttons

const isMine = (silence) => silence.created_by === myName();

const isSilenced = (job) => silencesOf('jobs', job).some(({ active, taken, nodes, channels }) => active && !taken && !nodes.length && !channels.length);

/** The buttons for a job that is broken or flaps, if the user may run it. `plain` ones only have their icon. */
export function TakeOrSilence({ job, ...others }) {
  return useMayRun(job) && html`<${UntakenButtons} job=${job} ...${others} />`;
}

function UntakenButtons({ job, taken, silenced, plain = false }) {
  const silence = () => askToSilence({ kind: 'jobs', names: [job], troubled: true });
  const quiet = taken ? isSilenced(job) : silenced; // an acknowledgement counts as a silence, but soon ends
  return html`${!taken && html`<${Button} icon="person" word="Acknowledge" name=${job} plain=${plain} onClick=${() => take(job)} />`}
    ${!quiet && html`<${Button} icon="bell-off" word="Silence" name=${job} plain=${plain} onClick=${silence} />`}`;
}

/** The user hands their own failure over, and takes that of others over. */
function PassButton({ silence, trouble }) {
  const [job] = silence.jobs;
  return isMine(silence) ? html`<${Button} icon="send" word="Hand over" name=${job} onClick=${() => openDialog(HandOverDialog, { silence, trouble })} />`
    : html`<${Button} icon="person" word="Take over" name=${job} onClick=${() => take(job)} />`;
}

/** What somebody who may run a broken job can do about it. `silence` covers it or is null, and `trouble` describes it in a line. */
export function FailureButtons({ job, silence, trouble }) {
  if (!silence?.taken) return html`<${UntakenButtons} job=${job} silenced=${silence !== null} />`;
  return html`<${PassButton} silence=${silence} trouble=${trouble} />${isMine(silence) && html`<${EndButton} silence=${silence} />`}
    <${UntakenButtons} job=${job} taken />`;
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
  const [word, done] = silence.taken ? ['Unacknowledge', 'The failure is no longer acknowledged.']
    : silence.windows.length ? ['Remove', 'The maintenance window is removed.'] : ['End', 'The silence has ended.'];
  const end = async () => {
    const text = `Remove it for ${scopeOf(silence)}? It will not apply again.`;
    if (silence.windows.length && !(await confirm('Remove the maintenance window', text, { action: word, danger: true }))) return;
    await attempt(() => ask('DELETE', `silences/${encodeURIComponent(silence.id)}`), done);
  };
  return html`<button type="button" class="button" aria-label="${word}: ${kindOf(silence).toLowerCase()}, ${scopeOf(silence)}" onClick=${end}>${word}</button>`;
}

// ---- Lists

/** The silences that name this job, node or channel, or a pattern that fits it. `kind` is jobs, nodes or channels. */
export function silencesOf(kind, name) {
  const fits = (pattern) => new RegExp(`^${pattern.replace(/[^*\w]/g, '\\$&').replace(/\*+/g, '.*')}$`).test(name);
  return (overview.value?.silences ?? []).filter((silence) => silence[kind].some(fits));
}

export function SilenceList({ silences }) {
  return html`<ul class="list troubles">${silences.map((silence) => html`<${SilenceRow} key=${silence.id} silence=${silence} />`)}</ul>`;
}

/** `trouble` describes a taken failure in a line. */
export function SilenceRow({ silence, trouble }) {
  const [job, ...others] = silence.jobs;
  const mayEnd = useMayRun(job ?? '*');
  const alone = job && !job.includes('*') && !others.length;
  return html`<li class="silence">
    <span class="state tone-quiet"><${Icon} name=${iconOf(silence)} />${kindOf(silence)}</span>
    <span class="what">${alone ? html`<a href=${href(['jobs', job])}>${scopeOf(silence)}</a>` : scopeOf(silence)}
      <span class="cause"><${Remark} text=${byWhom(silence)} /></span></span>
    <span class="since">${lasting(silence)}${silence.windows.map(({ schedule, duration }) => schedule && html`<br /><code>${schedule}</code> for ${duration}`)}</span>
    ${mayEnd && html`<span class="buttons">${silence.taken && html`<${PassButton} silence=${silence} trouble=${trouble} />`}<${EndButton} silence=${silence} /></span>`}
  </li>`;
}
