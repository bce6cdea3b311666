// The jobs in folders, of which one is open at a time. The address names it.
import { html, useEffect } from '../../lib.js';
import { get } from '../../core/api.js';
import { overview } from '../../core/live.js';
import { useLoad, useThrottled } from '../../core/load.js';
import { href, route } from '../../core/router.js';
import { tagWords } from '../../core/targets.js';
import { Icon } from '../../parts/icons.js';
import { Card, Empty, Failure } from '../../parts/page.js';
import { BLOCKED, Shown } from '../../parts/state.js';
import { JobList } from './list.js';

const RECOUNT = 5000;
const SHOWN = 500;

export function JobFolders({ filters, onShown }) {
  const { by, folder, none } = route.value.query;
  const { data, error, reload } = useLoad((signal) => get('folders', { by, ...filters }, { signal }), [by, JSON.stringify(filters)]);
  useEffect(() => data && onShown(true), [data === null]);
  const recount = useThrottled(reload, RECOUNT);
  useEffect(recount, [overview.value]);
  const folders = data?.[by] ?? [];
  const isOpen = ({ name }) => (name ? name === folder : none === 'true');
  return html`${error && html`<${Failure} error=${error} />`}
    ${data && html`<${Card} flush title="">
      ${folders.length === 0 && html`<${Empty}>No matching jobs.<//>`}
      <ul class="folders">${folders.slice(0, SHOWN).map((one) => html`<li key=${one.name}>
        <${Folder} folder=${one} open=${isOpen(one)} />
        ${isOpen(one) && html`<${JobList} key=${by} filters=${{ ...filters, by, folder: one.name }} />`}
      </li>`)}</ul>
      ${folders.length > SHOWN && html`<${Empty}>${(folders.length - SHOWN).toLocaleString('en')} more folders: search to find them.<//>`}
    <//>`}`;
}

function Folder({ folder: { name, jobs, broken, blocked }, open }) {
  const { path, query } = route.value;
  const title = name && query.by === 'tag' ? tagWords(name) : name;
  const address = href(path, { ...query, page: '', folder: open ? '' : name, none: open || name ? '' : 'true' });
  return html`<div class="folder"><${Icon} name="down" className=${open ? '' : 'closed'} />
    <a class="opens name ${name ? '' : 'muted'}" href=${address} aria-expanded=${open ? 'true' : 'false'}>${title || 'Other jobs'}</a>
    <span class="muted">${jobs.toLocaleString('en')} ${jobs === 1 ? 'job' : 'jobs'}</span>
    ${broken > 0 && html`<span class="state tone-bad"><${Icon} name="cross" />${broken.toLocaleString('en')} still broken</span>`}
    ${blocked > 0 && html`<${Shown} ...${BLOCKED} word="${blocked.toLocaleString('en')} blocked" />`}
  </div>`;
}
