// Which jobs are shown: a search for words, filters whose choices come from the server, and folders. All are in the address.
import { html, useState } from '../../lib.js';
import { get } from '../../core/api.js';
import { overview } from '../../core/live.js';
import { useLoad } from '../../core/load.js';
import { route } from '../../core/router.js';
import { tagWords } from '../../core/targets.js';
import { Choice, TextFilter } from '../../parts/filters.js';

/** The states to choose from, and what the API calls them. An address can combine several with commas. */
const STATES = {
  '': ['All states', {}],
  outage: ['Still broken', { outage: true }],
  flapping: ['Flapping', { flapping: true }],
  running: ['Running', { running: true }],
  waiting: ['Waiting', { waiting: true }],
  failed: ['Last run failed', { status: 'failed' }],
  partially_failed: ['Last run partly failed', { status: 'partially_failed' }],
  success: ['Succeeded', { status: 'success' }],
  untriggered: ['Never ran', { status: 'untriggered' }],
  shadow: ['Shadows', { shadow: true }],
  disabled: ['Disabled', { disabled: true }],
  enabled: ['Enabled', { disabled: false }],
};

/** Filters by what jobs have in common: the name in the address and in `/v1/folders`, and the words for each. */
const COMMON = [
  { name: 'owner', label: 'Owner', all: 'All owners' }, { name: 'tag', label: 'Tag', all: 'All tags' },
  { name: 'group', label: 'Concurrency group', all: 'All groups' }, { name: 'calendar', label: 'Calendar', all: 'All calendars' },
];
const MOST = 500; // choices of a filter

/** The filters in the address as the API takes them. */
export function filtersOf({ q, status = '', owner, tag, group, calendar }) {
  const found = Object.assign({ search: q, owner, group, calendar }, ...status.split(',').map((state) => STATES[state]?.[1]));
  const [, key, value] = /^([^=]+)=(.*)$/s.exec(tag ?? '') ?? [];
  if (key) found[`tags[${key}]`] = value;
  return Object.fromEntries(Object.entries(found).filter(([, one]) => one !== undefined));
}

/** `listed`: whether the jobs are shown. The choices can wait for them. */
export function JobFilters({ listed }) {
  const [open, setOpen] = useState(false); // only matters on a phone
  const { data } = useLoad((signal) => (listed ? get('folders', { by: [...COMMON.map(({ name }) => name), 'metadata'] }, { signal }) : Promise.resolve(null)), [listed, overview.value?.jobs.total]);
  const named = (folders) => data?.[folders].filter(({ name }) => name) ?? [];
  const sorters = [
    ['', 'No folders'], ['name', 'Folders by name'],
    ...COMMON.filter(({ name }) => named(name).length).map(({ name, label }) => [name, `Folders by ${label.toLowerCase()}`]),
    ...named('metadata').map(({ name }) => [`metadata[${name}]`, `Folders by ${name}`]),
  ];
  return html`<div class="filters jobs-filters ${open ? 'open' : ''}" role="search">
    <${TextFilter} name="q" label="Search jobs" placeholder="Name, command, owner, tag…" className="search" />
    <button type="button" class="button fold" aria-expanded=${open} onClick=${() => setOpen(!open)}>Filter</button>
    <${Choice} name="status" label="State" choices=${Object.entries(STATES).map(([value, [word]]) => [value, word])}
      wordsOf=${(value) => value.split(',').map((state) => STATES[state]?.[0] ?? state).join(', ')} />
    ${COMMON.map(({ name, label, all }) => html`<${Common} key=${name} name=${name} label=${label} all=${all} folders=${named(name)} />`)}
    <${Choice} name="by" label="Folders" choices=${sorters} also=${{ folder: '', none: '' }} />
  </div>`;
}

/** A filter that is only shown if jobs differ in it. */
function Common({ name, label, all, folders }) {
  if (!folders.length && !route.value.query[name]) return null;
  const largest = new Set([...folders].sort((a, b) => b.jobs - a.jobs).slice(0, MOST));
  const options = folders.filter((folder) => largest.has(folder)).map((folder) => [folder.name, `${name === 'tag' ? tagWords(folder.name) : folder.name} (${folder.jobs.toLocaleString('en')})`]);
  return html`<${Choice} name=${name} label=${label} choices=${[['', all], ...options]} />`;
}
