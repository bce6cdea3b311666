// Notifications: who is told about a job, and what has become of each message.
import { html } from '../lib.js';
import { get, jobPath, post } from '../core/api.js';
import { useLoad } from '../core/load.js';
import { href, setQuery } from '../core/router.js';
import { relative, show } from '../core/time.js';
import { attempt } from './dialog.js';
import { Icon } from './icons.js';

export const channelPath = (name) => `channels/${encodeURIComponent(name)}`;

/** Send a test message, and show how that went. */
export const testChannel = (name) => attempt(() => post(`${channelPath(name)}/test`), `${name} has accepted a test message.`);

const isNobody = ({ recipients, reports }) => !recipients.length && !reports.length;

/** Says who is told about a job, and of what. Links to where that is changed. `mayEdit`: whether the user may change the job. `maySilence` offers the dialog of the job's page. */
export function Bell({ job, beat, mayEdit, maySilence = false }) {
  const { data } = useLoad((signal) => get(jobPath(job.name, 'recipients'), {}, { signal }), [job.name, job.updated_at, beat]);
  if (!data) return html`<p class="bell small"></p>`; // keeps its place
  const nobody = isNobody(data);
  const own = data.chosen_by === 'job' || !job.notify.on.length;
  const faulty = data.recipients.filter((one) => one.fault);
  return html`<p class="bell small"><${Icon} name=${nobody ? 'bell-off' : 'bell'} />
    <span><span class="muted">Notifies </span>${own && !mayEdit ? data.description
      : html`<a class=${nobody ? 'tone-warn' : ''} title="Change who is notified" href=${own ? href(['edit', job.name], { at: 'notify' }) : href(['notifications'])}>${data.description}</a>`}
      <span class="muted"> · </span><a class="muted" href=${href(['notifications'], { job: job.name })}>messages</a>
      ${maySilence && !nobody && html`<span class="muted"> · </span><button type="button" class="link" onClick=${() => setQuery({ dialog: 'silence' })}>silence…</button>`}
      ${faulty.map((one) => html`<span key=${one.channel} class="tone-bad"> ${one.channel}: ${one.fault}</span>`)}</span></p>`;
}

/** The same in a table: the first channel, and the number of others. */
export function Told({ told }) {
  if (!told) return null;
  const nobody = isNobody(told);
  const names = told.recipients.map((one) => (one.channel === 'owner' ? 'the owner' : one.channel));
  const short = nobody ? 'nobody' : `${names[0] ?? 'reports'}${names.length > 1 ? ` +${names.length - 1}` : ''}`;
  return html`<span class="told small ${told.recipients.some((one) => one.fault) ? 'tone-warn' : 'muted'}" title="Notifies ${told.description}">
    <${Icon} name=${nobody ? 'bell-off' : 'bell'} /><span class="unseen">Notifies ${told.description}</span><span aria-hidden="true">${short}</span></span>`;
}

const STATES = {
  waiting: { word: 'Sending', tone: 'busy', icon: 'send' },
  held: { word: 'Held back', tone: 'quiet', icon: 'pause' },
  sent: { word: 'Sent', tone: 'good', icon: 'check' },
  failed: { word: 'Not sent', tone: 'bad', icon: 'cross' },
};
const AGAIN = { word: 'Trying again', tone: 'warn', icon: 'clock' };

export function Delivery({ notification: { state, error } }) {
  const { word, tone, icon } = state === 'waiting' && error ? AGAIN : STATES[state] ?? { word: state, tone: 'quiet', icon: 'question' };
  return html`<span class="state tone-${tone}"><${Icon} name=${icon} />${word}</span>`;
}

/** Why a message has not been sent, when that is tried again, and for which channels it stands in. */
export function Delay({ notification: { state, error, attempts, next_attempt_at: next, subjects } }) {
  const again = state === 'held' ? `until ${show(next, 'short')}` : next && attempts ? `next attempt ${relative(next)}` : '';
  const instead = subjects.filter((one) => one.instead_of).map((one) => `instead of ${one.instead_of}: ${one.undelivered}`);
  return [...new Set(instead), error, again].filter(Boolean).join('; ');
}

/** The channel of a message, or the address of the job's owner. */
export const receiver = ({ channel, address }) => (channel === 'owner' ? `owner, ${address}` : channel);
