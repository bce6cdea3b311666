// Who did or tried what, and from where, newest first.
import { html } from '../lib.js';
import { get } from '../core/api.js';
import { useEvents } from '../core/live.js';
import { useLoad, useThrottled } from '../core/load.js';
import { limitsOf, period } from '../core/period.js';
import { byPerson, personOf, recordedName } from '../core/person.js';
import { href, route, setQuery } from '../core/router.js';
import { relative, show } from '../core/time.js';
import { Dialog, openDialog } from '../parts/dialog.js';
import { Difference } from '../parts/difference.js';
import { Card, Empty, Failure, Heading, Remark } from '../parts/page.js';
import { PeriodFilter } from '../parts/period.js';
import { Choice, TextFilter } from '../parts/filters.js';

const FIRST = 100;
const MOST = 1000;

const ACTIONS = {
  created: 'Created', changed: 'Changed', enabled: 'Enabled', disabled: 'Disabled', deleted: 'Deleted', restored: 'Restored', ran: 'Started', ended: 'Ended',
  approved: 'Approved', rejected: 'Rejected',
  renamed: 'Renamed', cleared: 'Cleared history', paused: 'Paused', resumed: 'Resumed', drained: 'Drained', undrained: 'Undrained', used: 'Used', tested: 'Tested', acknowledged: 'Acknowledged', read: 'Looked up', reported: 'Reported',
  imported: 'Imported', left: 'Removed', drilled: 'Drilled', 'signed-in': 'Signed in', 'signed-out': 'Signed out', refused: 'Refused',
};

/** For each kind of object: the word before its name, the word for all of them, and the view that shows one. */
const KINDS = {
  job: ['Job', 'Jobs', ({ name, action }) => href(['jobs', name], { tab: action === 'cleared' ? 'runs' : 'changes' })],
  run: ['Run of', 'Runs', ({ name, run_id: run, execution }) => href(execution ? ['jobs', name, 'executions', execution] : ['jobs', name, 'runs', run])],
  backfill: ['Backfill of', 'Backfills', ({ name }) => href(['jobs', name])],
  link: ['Link to', 'Links', ({ name }) => href(['jobs', name])],
  ping: ['Ping URL of', 'Ping URLs', ({ name }) => href(['jobs', name])],
  calendar: ['Calendar', 'Calendars', ({ name }) => href(['calendars', name])],
  group: ['Group', 'Groups', () => href(['groups'])],
  channel: ['Channel', 'Channels', ({ name }) => href(['notifications'], { channel: name })],
  silence: ['Silence of', 'Silences', ({ name }) => href(name ? ['jobs', name] : ['notifications'])],
  node: ['Node', 'Nodes', ({ name }) => href(['nodes', name])],
  scheduling: ['Scheduling', 'Scheduling'],
  settings: ['Settings', 'Settings'],
  keyring: ['Keys of the cluster', 'Keys of the cluster'],
  role: ['Role', 'Roles'],
  token: ['Token', 'Tokens'],
  session: ['Session of', 'Sessions'],
  secret: ['Secret', 'Secrets'],
  view: ['Saved view', 'Saved views'],
};

export function Activity() {
  const { by = '', from = '', action = '', kind = '', name = '', older } = route.value.query;
  const limit = older ? MOST : FIRST;
  const { data, error, reload } = useLoad(
    (signal) => get('activity', { by: recordedName(by), from, action, kind, name, ...limitsOf(period()), limit }, { signal }),
    [by, from, action, kind, name, period(), limit],
  );
  const soon = useThrottled(reload, 1000);
  useEvents(['activity'], [], (event) => (event === 'ready' || event === 'activity') && soon());
  return html`<${Heading} title="Activity" />
    <div class="filters" role="search">
      <${PeriodFilter} />
      <${Choice} name="action" label="Action" choices=${[['', 'All actions'], ...Object.entries(ACTIONS)]} />
      <${Choice} name="kind" label="Kind" choices=${[['', 'Everything'], ...Object.entries(KINDS).map(([one, [, all]]) => [one, all])]} />
      <${TextFilter} name="name" label="Name" hint="exact name of a job, node or other object" /><${TextFilter} name="by" label="Who" hint="exact name" />
      <${TextFilter} name="from" label="From" hint="exact address" />
    </div>
    ${error && html`<${Failure} error=${error} />`}
    ${data && html`<${Card} flush title="">
      ${data.length ? html`<${Acts} acts=${data} />` : html`<${Empty}>No matching activity.<//>`}
      ${data.length === limit && html`<p class="pager">${limit < MOST ? html`<button type="button" class="button" onClick=${() => setQuery({ older: 'true' })}>Show older activity</button>`
        : 'Choose a time to see older activity.'}</p>`}
    <//>`}`;
}

function Acts({ acts }) {
  return html`<div class="scroll"><table class="table as-cards">
    <thead><tr>${['Time', 'Who', 'From', 'Action', 'What', 'Details'].map((title) => html`<th key=${title} scope="col" class=${title === 'From' && 'from'}>${title}</th>`)}</tr></thead>
    <tbody>${acts.map((act) => html`<tr key=${act.id}>
      <td class="nowrap muted" title=${relative(act.at)}>${show(act.at, 'short')}</td>
      <td class="short" title=${act.by}>${act.by ? personOf(act.by) : html`<span class="muted">unknown</span>`}</td>
      <td class="short muted from" title=${act.from}>${act.from}</td>
      <td class="nowrap ${act.allowed ? '' : 'tone-bad'}">${ACTIONS[act.action] ?? act.action}${act.count > 1 && ` ${act.count} times`}</td>
      <td class="first nowrap"><${What} act=${act} /></td>
      <td class="wide details muted path">${act.detail && html`<${Remark} text=${detailOf(act)} /> `}${Object.keys(act.changes ?? {}).length > 0
        && html`<button type="button" class="link" onClick=${() => openDialog(Values, { act })}>Values…</button>`}</td>
    </tr>`)}</tbody></table></div>`;
}

/** The audit log has the names that the API uses. */
function detailOf({ kind, detail }) {
  if (kind === 'link') return detail.replace(/(?<=^made by )[^,]+/, personOf);
  return kind === 'job' ? detail.replace(/\bexecutor_config\b/, 'what it runs') : detail;
}

function Values({ act, onClose }) {
  const changes = Object.entries(act.changes).map(([field, { old, new: fresh }]) => (
    [field, { old: old ?? undefined, new: old === fresh ? `${fresh} (changed)` : fresh ?? undefined }] // both values of a secret look the same
  ));
  return html`<${Dialog} title=${`${KINDS[act.kind]?.[0] ?? act.kind} ${act.name}`} onClose=${onClose}>
    <p class="muted">${ACTIONS[act.action] ?? act.action}${byPerson(act.by)}, ${show(act.at, 'full')}</p>
    <${Difference} changes=${Object.fromEntries(changes)} />
    ${act.cut && html`<p class="tone-warn">These values were too large: some are shortened or left out.</p>`}
    <div class="actions"><button type="button" class="button" onClick=${onClose}>Close</button></div>
  <//>`;
}

/** The object of an act. It is a link unless it is gone, or may never have existed. */
function What({ act }) {
  const [usual, , view] = KINDS[act.kind] ?? [act.kind];
  const word = act.action === 'acknowledged' ? 'Failure of' : usual;
  const text = html`${act.name && html`<span class="muted">${word}</span> `}<span class="name">${act.name || word.replace(/ of$/, '')}</span>`;
  return view && act.allowed && act.action !== 'deleted' ? html`<a class="opens" href=${view(act)}>${text}</a>` : text;
}
