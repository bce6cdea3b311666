// The channels, the silences, and what was sent.
import { html } from '../lib.js';
import { may } from '../core/access.js';
import { get } from '../core/api.js';
import { overview, useEvents } from '../core/live.js';
import { useLoad, useThrottled } from '../core/load.js';
import { limitsOf, period } from '../core/period.js';
import { href, route, setQuery } from '../core/router.js';
import { relative, show } from '../core/time.js';
import { KINDS } from '../parts/channel-kinds.js';
import { Choice } from '../parts/filters.js';
import { Icon } from '../parts/icons.js';
import { Delay, Delivery, receiver, testChannel } from '../parts/notifications.js';
import { Card, Empty, Failure, Heading } from '../parts/page.js';
import { PeriodFilter } from '../parts/period.js';
import { SilenceButton, Silenced, SilenceList, silencesOf } from '../parts/silences.js';

const FIRST = 50;
const ALL = 500;
const NAMED = 6;

export function Notifications() {
  const { job = '', channel = '', older } = route.value.query;
  const limit = older ? ALL : FIRST;
  const channels = useLoad((signal) => get('channels', {}, { signal }), []);
  const sent = useLoad((signal) => get('notifications', { job, channel, limit, ...limitsOf(period()) }, { signal }), [job, channel, limit, period()]);
  const soon = useThrottled(() => {
    channels.reload();
    sent.reload();
  }, 1000);
  useEvents(['channel', 'notification'], [], (name) => ['ready', 'channel', 'notification'].includes(name) && soon());
  const names = [...(channels.data ?? []).map((one) => one.name), 'owner'];
  return html`<${Heading} title="Notifications">
      ${may('edit-all') && html`<a class="button primary" href=${href(['channel'])}><${Icon} name="plus" />New channel</a>`}
    <//>
    <div class="stack">
      ${channels.error && html`<${Failure} error=${channels.error} />`}
      ${channels.data && html`<${Channels} channels=${channels.data} />`}
      ${channels.data && html`<${Silences} />`}
      ${sent.error && html`<${Failure} error=${sent.error} />`}
      <section aria-label="Messages"><div class="filters"><h2 class="grow">Messages</h2>
          ${job && html`<span class="pill">about ${job}</span><button type="button" class="link" onClick=${() => setQuery({ job: '' })}>all jobs</button>`}
          <${PeriodFilter} />
          <${Choice} name="channel" label="Channel" choices=${[['', 'All channels'], ...names.map((name) => [name, name])]} /></div>
        <${Card} title="" flush>${sent.data && html`<${Messages} messages=${sent.data} />`}
        ${sent.data?.length === limit && limit < ALL && html`<div class="pager"><button type="button" class="button" onClick=${() => setQuery({ older: 'true' })}>Show older messages</button></div>`}<//>
      </section>
    </div>`;
}

function Channels({ channels }) {
  if (!channels.length && !may('view-all')) {
    return html`<${Card} title="Channels"><p class="empty">There is no channel that your team may use. An administrator can add one.</p><//>`;
  }
  if (!channels.length) {
    return html`<${Card} title="Channels"><p class="empty">There is no channel, so nobody hears of failures. A channel sends messages by mail, to a webhook, or to Slack, Teams, PagerDuty and other services.</p><//>`;
  }
  return html`<${Card} title="Channels" flush><div class="scroll"><table class="table as-cards">
    <thead><tr><th scope="col">Name</th><th scope="col">Sends to</th><th scope="col">Notified about</th><th scope="col"><span class="unseen">Actions</span></th></tr></thead>
    <tbody>${channels.map((channel) => html`<tr key=${channel.name}>
      <td class="first"><span class="name">${channel.name}</span>${channel.description && html`<div class="muted small path">${channel.description}</div>`}</td>
      <td class="wide path">${KINDS[channel.type]?.title ?? channel.type} <span class="muted">${channel.target !== KINDS[channel.type]?.title && channel.target}</span>
        ${channel.fault && html`<div class="small tone-bad">${channel.fault}</div>`}
        <${Notice} channel=${channel} />
        ${silencesOf('channels', channel.name).some(isTotal) && html`<${Silenced} />`}</td>
      <td class="wide"><${Scope} channel=${channel} />${channel.unused && html`<div class="small tone-warn sentence">${channel.unused}</div>`}</td>
      <td class="acts"><div class="row"><${SilenceButton} kind="channels" name=${channel.name} />
        ${may('edit-all') && html`<${Actions} name=${channel.name} />`}</div></td>
    </tr>`)}</tbody></table></div>
    ${may('view-all') && !channels.some((channel) => channel.default || channel.receives === 'all') && html`<p class="pager"><span class="tone-warn">No channel is a default one. Jobs that neither name a channel nor match a rule notify nobody${channels.some((channel) => channel.receives) && ', unless they are urgent'}.</span></p>`}<//>`;
}

/** The warning about a channel's service, if there is one. */
function Notice({ channel: { type, target } }) {
  const { notice } = KINDS[type === 'apprise' ? target.replace('://', '') : type] ?? {};
  return notice ? html`<div class="small tone-warn">${notice}.</div>` : null;
}

/** Whether a silence of a channel holds back all its messages now. */
const isTotal = ({ active, jobs, nodes }) => active && !jobs.length && !nodes.length;

function Silences() {
  const silences = overview.value?.silences ?? [];
  const links = may('run') && html`<div class="row"><a class="button" href=${href(['silence'])}>New silence</a>
    <a class="button" href=${href(['maintenance'])}>New maintenance window</a></div>`;
  return html`<${Card} title="Silences" flush aside=${links}>
    ${silences.length ? html`<${SilenceList} silences=${silences} />` : html`<${Empty}>Nothing is silenced.<//>`}<//>`;
}

/** What a channel is told about. */
function Scope({ channel: { default: normal, cluster, receives, rules, escalate } }) {
  const told = receives === 'all' ? ['all jobs', 'the cluster'] : [
    receives && 'urgent jobs and alarms',
    ...rules.map(inWords),
    normal && 'jobs without a channel of their own',
    (normal || cluster) && 'the cluster',
  ].filter(Boolean);
  return html`<ul class="small">${told.length ? told.map((text) => html`<li key=${text} class="path">${text}</li>`) : html`<li class="muted">jobs that name it</li>`}
    ${escalate && html`<li class="muted path">escalates to ${escalate.to.join(', ')} after ${escalate.after}</li>`}</ul>`;
}

/** A rule as text: jobs with name db-* and tag role=web. */
function inWords({ jobs = [], tags, metadata, groups = [], owner }) {
  const pairs = (word, table) => Object.entries(table ?? {}).map(([key, value]) => `${word} ${key}=${value}`);
  const conditions = [
    jobs.length && `name ${jobs.join(' or ')}`, ...pairs('tag', tags), ...pairs('metadata', metadata),
    groups.length && `group ${groups.join(' or ')}`, owner && `owner ${owner}`,
  ];
  return `jobs with ${conditions.filter(Boolean).join(' and ')}`;
}

function Actions({ name }) {
  return html`<button type="button" class="button" aria-label="Test ${name}" onClick=${() => testChannel(name)}><${Icon} name="send" />Test</button>
    <a class="button" aria-label="Edit ${name}" href=${href(['channel', name])}><${Icon} name="pencil" />Edit</a>`;
}

function Messages({ messages }) {
  if (!messages.length) return html`<${Empty}>No messages.<//>`;
  return html`<div class="scroll"><table class="table as-cards">
    <thead><tr>${['State', 'Time', 'Channel', 'Message'].map((title) => html`<th key=${title} scope="col">${title}</th>`)}</tr></thead>
    <tbody>${messages.map((message) => html`<tr key=${message.id}>
      <td><${Delivery} notification=${message} /></td>
      <td class="nowrap muted" title=${show(message.made_at)}>${relative(message.made_at)}</td>
      <td class="short" title=${receiver(message)}>${receiver(message)}</td>
      <td class="wide"><${Title} message=${message} /><div class="muted small path"><${Delay} notification=${message} /></div></td>
    </tr>`)}</tbody></table></div>`;
}

/** The title. It links to the job, or there are links to the jobs below it. */
function Title({ message: { title, subjects, more, reminder, digest } }) {
  const jobs = subjects.filter((subject) => subject.problem !== 'fault').map((subject) => subject.name);
  const others = Math.max(jobs.length - NAMED, 0) + (jobs.length ? more : 0);
  const alone = jobs.length === 1 && !more;
  const marks = [
    subjects.some(({ urgent }) => urgent) && 'urgent', subjects.some(({ occasion }) => occasion === 'escalated') && 'escalated', reminder && 'reminder', digest && 'digest',
  ].filter(Boolean);
  return html`<div class="path">${alone ? html`<a class="opens" href=${href(['jobs', jobs[0]])}>${title}</a>` : title}${marks.map((mark) => html` <span key=${mark} class="pill">${mark}</span>`)}</div>
    ${jobs.length > 0 && !alone && html`<div class="links small path">${jobs.slice(0, NAMED).map((name) => html`<a key=${name} href=${href(['jobs', name])}>${name}</a>`)}
      ${others > 0 && html`<span class="muted">and ${others} more</span>`}</div>`}`;
}
