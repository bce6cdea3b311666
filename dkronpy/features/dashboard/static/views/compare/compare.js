// How all jobs that move here compare with their old schedulers, the worst first.
import { html, useState } from '../../lib.js';
import { may } from '../../core/access.js';
import { inOwnWords } from '../../core/remedies.js';
import { href, route, setQuery } from '../../core/router.js';
import { show } from '../../core/time.js';
import { counted } from '../../core/words.js';
import { TextFilter } from '../../parts/filters.js';
import { Card, Empty, Failure, Heading } from '../../parts/page.js';
import { Pager } from '../../parts/pager.js';
import { Shown } from '../../parts/state.js';
import { agreedOf, GreenAfter, isSwitching, LookNow, schedulerOf, sideOf, standingOf, STANDINGS, useComparisons } from './parts.js';
import { isReady, SwitchDialog, switchOf, switchOne, cutOverGreen, wayOf, withMoves } from './switch.js';

const SIZE = 50;
const ORDER = Object.keys(STANDINGS);
const isCalledOff = (comparison) => Boolean(comparison.move?.failure);

/** The parts of the summary, each of which is a filter. Those that are `rare` only appear if they have jobs. */
const FILTERS = [
  { name: '', word: 'All', has: () => true },
  ...ORDER.map((name) => ({ name, ...STANDINGS[name], rare: name === 'no_counterpart', has: (one) => standingOf(one) === name })),
  { name: 'switching', word: 'Being switched', tone: 'busy', icon: 'send', rare: true, has: isSwitching },
  { name: 'called_off', word: 'Called off', tone: 'bad', icon: 'alert', rare: true, has: isCalledOff },
];

/** The counts of fires in the table: [heading, the count, its tone]. */
const FIRES = [
  ['Both', (counts) => counts.both, ''],
  ['Only there', (counts) => counts.only_there, 'tone-bad'],
  ['Only here', (counts) => counts.only_here, 'tone-bad'],
  ['Earlier, later', (counts) => counts.earlier + counts.later, 'tone-bad'],
];

function search(comparisons, text) {
  const words = text.toLowerCase().split(/\s+/);
  return comparisons.filter(({ job, summary, counterpart }) => {
    const all = [job, summary, ...Object.values(counterpart ?? {})].join(' ').toLowerCase();
    return words.every((word) => all.includes(word));
  });
}

/** Within a standing, switches come first, and then the server's order. */
const rankOf = (comparison) => ORDER.indexOf(standingOf(comparison)) * 2 + (isSwitching(comparison) || isCalledOff(comparison) ? 0 : 1);

export function Compare() {
  const { q = '', status = '' } = route.value.query;
  const { data, error, refresh, change } = useComparisons('comparisons');
  const [wish, setWish] = useState(null);
  if (data?.length === 0 && !error) return html`<${Heading} title="Compare" /><${Beginning} />`;
  const matching = search(data ?? [], q);
  const filter = FILTERS.find(({ name }) => name === status) ?? FILTERS[0];
  const ready = error ? [] : matching.filter(isReady);
  return html`<${Heading} title="Compare" aside=${html`<p class="muted small roomy">What old schedulers did (there), beside what this cluster does or would do (here).</p>`}>
      <${LookNow} onDone=${refresh} />
      ${may('edit') && html`<button type="button" class="button primary" disabled=${!ready.length} onClick=${() => setWish(cutOverGreen(ready))}>Cut over all green</button>`}
    <//>
    <div class="filters" role="search">
      <${TextFilter} name="q" label="Search comparisons" placeholder="Name, cause, old scheduler…" className="search" /><${GreenAfter} />
    </div>
    <div class="stack">
      ${error && html`<${Failure} error=${error} />`}
      ${data && html`<${Summary} comparisons=${matching} chosen=${filter} />
        <${List} comparisons=${matching.filter(filter.has).sort((a, b) => rankOf(a) - rankOf(b))} onWish=${setWish} />`}
    </div>
    ${wish && html`<${SwitchDialog} wish=${wish} comparisons=${data} onClose=${() => setWish((open) => (open === wish ? null : open))}
      onMoves=${(moves) => change((all) => all.map((one) => withMoves(one, moves)))} />`}`;
}

function Summary({ comparisons, chosen }) {
  return html`<nav class="standings" aria-label="Summary">${FILTERS.map((filter) => {
    const count = comparisons.filter(filter.has).length;
    if (filter.rare && !count && filter !== chosen) return null;
    return html`<a key=${filter.name} href=${href(['compare'], { ...route.value.query, status: filter.name, page: '' })} aria-current=${filter === chosen ? 'true' : undefined}>
      ${filter.icon ? html`<${Shown} ...${filter} tone=${count ? filter.tone : 'quiet'} />` : filter.word} <b>${count.toLocaleString('en')}</b></a>`;
  })}</nav>`;
}

function List({ comparisons, onWish }) {
  if (!comparisons.length) return html`<${Card} flush title=""><${Empty}>No matching jobs.<//><//>`;
  const page = Math.min(Math.max(Math.floor(route.value.query.page) || 1, 1), Math.ceil(comparisons.length / SIZE));
  return html`<${Card} flush title=""><div class="scroll"><table class="table as-cards comparisons">
    <thead><tr><th scope="col">Job</th><th scope="col">Status</th><th scope="col">Runs</th>
      ${[...FIRES.map(([title]) => title), 'Agreed for'].map((title) => html`<th key=${title} scope="col" class="number">${title}</th>`)}
      ${may('edit') && html`<th scope="col"><span class="unseen">Switch</span></th>`}</tr></thead>
    <tbody>${comparisons.slice((page - 1) * SIZE, page * SIZE).map((one) => html`<${Row} key=${one.job} comparison=${one} onWish=${onWish} />`)}</tbody>
  </table></div>
  <${Pager} page=${page} size=${SIZE} total=${comparisons.length} onPage=${(to) => setQuery({ page: to })} /><//>`;
}

/** What the columns don't say. */
function sentenceOf(comparison) {
  const { follows, summary, move, counts } = comparison;
  if (follows.length) return `Follows ${follows.join(', ')}.`;
  switch (standingOf(comparison)) {
    case 'green': return '';
    case 'here': return [
      `Cut over from ${schedulerOf(comparison)} on ${show(move.cut, 'short')}.`,
      counts.once > 0 && `${counted(counts.once, 'run')} started on exactly one side.`,
      comparison.status === 'unwatched' && inOwnWords(summary),
    ].filter(Boolean).join(' ');
    default: return inOwnWords(summary);
  }
}

function Row({ comparison, onWish }) {
  const { job, counts } = comparison;
  const [way, sentence, switching] = [wayOf(comparison), sentenceOf(comparison), switchOf(comparison)];
  return html`<tr>
    <td class="first"><a class="name opens" href=${href(['compare', job], { agreed_for: route.value.query.agreed_for })}>${job}</a>
      ${sentence && html`<div class="muted small path">${sentence}</div>`}
      ${switching && html`<div class="small path ${isSwitching(comparison) ? 'tone-busy' : 'tone-bad'}">${switching}</div>`}</td>
    <td><${Shown} ...${STANDINGS[standingOf(comparison)]} /></td>
    <td class="nowrap" data-label="Runs">${sideOf(comparison)}</td>
    ${FIRES.map(([title, count, tone]) => html`<td key=${title} class="number ${tone}" data-label=${title}>${count(counts) ? count(counts).toLocaleString('en') : null}</td>`)}
    <td class="number nowrap" data-label="Agreed for">${agreedOf(comparison) || null}</td>
    ${may('edit') && html`<td class="acts number">${way && html`<button type="button" class="button" aria-label="${way.word} ${job}" onClick=${() => onWish(switchOne(comparison))}>${way.word}</button>`}</td>`}
  </tr>`;
}

function Beginning() {
  return html`<${Card} title="No jobs are compared yet"><div class="prose beginning">
    <p>Jobs can run beside their old scheduler before they move here: cron, systemd, Kubernetes, Dkron or dsari.</p>
    <ol>
      <li>Import them as shadows, which start nothing. For example:<pre>dkron import crontab /etc/crontab --tag node=db1 --shadow</pre></li>
      <li>Watch this page. It shows where the two sides differ, and why.</li>
      <li>Cut each job over when it is green. You can give it back at any time.</li>
    </ol>
  </div><//>`;
}
