// The timeline: runs of the past and fires to come as bars, by job, node or concurrency group.
import { computed, html, useEffect, useLayoutEffect, useMemo, useRef, useState } from '../../lib.js';
import { get } from '../../core/api.js';
import { useLoad } from '../../core/load.js';
import { href, route, setQuery } from '../../core/router.js';
import { ms, now, show } from '../../core/time.js';
import { Choice, TextFilter } from '../../parts/filters.js';
import { Icon } from '../../parts/icons.js';
import { Empty, Failure } from '../../parts/page.js';
import { Pager } from '../../parts/pager.js';
import { TabbedHeading } from '../../parts/tabbed.js';
import { AxisLabels, Grid, iso, PeriodButtons, scaleOf, shownPeriod } from './axis.js';
import { AwayButton, AwayPanel, tonesOf, useAbsence, wishedAbsence } from './away.js';
import { MovePanel, useMove, wishedMove } from './move.js';
import { OverlapList } from './overlaps.js';
import { Track } from './track.js';
import { isComing, listed, periodWords, roughly } from './words.js';

const ROWS = 50;
const CELL = 2; // px
const KINDS = [['node', 'By node'], ['group', 'By group']];
const beat = computed(() => Math.floor(now.value / 15_000));
const LEGEND = [['tl-bar good', 'Succeeded'], ['tl-bar good long', 'Longer than usual'], ['tl-bar bad', 'Failed'], ['tl-bar warn missed', 'Missed'], ['tl-bar quiet skipped', 'Skipped'],
  ['tl-bar busy', 'Running'], ['tl-bar coming', 'To come'], ['tl-bar coming many', 'Many']];

export function Timeline() {
  const { by: kind = '', q = '', job = '', node = '', page: pageText } = route.value.query;
  const by = KINDS.some(([name]) => name === kind) ? kind : '';
  const page = Math.max(Number.parseInt(pageText, 10) || 1, 1);
  const [ruler, width] = useWidth();
  const { start, end } = shownPeriod();
  const axis = { from: iso(start), to: iso(end), cells: Math.min(Math.max(Math.round(width / CELL / 50) * 50, 50), 1000) };
  const filter = { ...axis, search: q, job: job.split(','), node };
  const rows = useLoad(async (signal) => (width ? get('timeline', { ...filter, by, offset: (page - 1) * ROWS, limit: ROWS }, { signal }) : null), [JSON.stringify(filter), by, page, width > 0]);
  const overlaps = useLoad((signal) => get('timeline/overlaps', { ...filter, cells: '' }, { signal }), [start, end, q, job, node]);
  useEvery(beat.value, rows.refresh);
  useEvery(Math.floor(beat.value / 4), overlaps.refresh);
  const [move, absence] = [useMove(axis), useAbsence()];
  const { data } = rows;
  const scale = useMemo(() => scaleOf(data ?? axis, width || 1), [data?.from, data?.to, width]);
  const error = rows.error ?? overlaps.error;
  const saved = () => [rows, overlaps].forEach((each) => each.reload());
  return html`<${TabbedHeading} name="timeline" about=${periodWords(start, end)}><${PeriodButtons} /><//>
    <div class="filters">
      <${TextFilter} name="q" label="Search jobs" className="search" />
      <${Choice} name="by" label="Rows" choices=${[[by ? '' : kind, 'By job'], ...KINDS]} />
      ${job && html`<${Only} name="job" text=${listed(job.split(','))} />`}
      ${node && html`<${Only} name="node" text=${node} />`}
    </div>
    <div class="stack">
      ${error && html`<${Failure} error=${error} />`}
      ${overlaps.data ? html`<${OverlapList} answer=${overlaps.data} withNodes=${by === 'node'} />` : !error && html`<p class="muted">Looking for overlaps…</p>`}
      <section class="tl card" aria-label="Past and coming runs">
        <div class="tl-axis" aria-hidden="true">${data?.by === 'job' && html`<b>usually</b>`}<div ref=${ruler}>${data && html`<${AxisLabels} scale=${scale} />`}</div></div>
        ${data?.rows.length > 0 && html`<${Rows} data=${data} scale=${scale} overlaps=${overlaps.data?.overlaps ?? []} move=${move.data} absence=${absence.data} />`}
        ${data?.rows.length === 0 && html`<${Empty}>${q || job || node || data.total ? 'Nothing matches.' : by === 'group' ? 'No job is in a concurrency group.' : 'There are no jobs yet.'}<//>`}
        ${(data?.total > ROWS || page > 1) && html`<${Pager} page=${page} size=${ROWS} total=${data?.total ?? 0} empty=${data?.rows.length === 0} onPage=${(other) => setQuery({ page: other })} />`}
      </section>
      <${Legend} by=${by} />
    </div>
    ${wishedMove() ? html`<${MovePanel} key=${wishedMove().job} answer=${move} onSaved=${saved} />` : wishedAbsence() && html`<${AwayPanel} answer=${absence} />`}`;
}

/** A `ref`, and the width of its element in px; 0 until that is known. */
function useWidth() {
  const element = useRef(null);
  const [width, setWidth] = useState(0);
  useLayoutEffect(() => {
    const observer = new ResizeObserver(([{ contentRect }]) => setWidth(contentRect.width));
    observer.observe(element.current);
    return () => observer.disconnect();
  }, []);
  return [element, width];
}

/** Call `action` each time that `turn` changes. */
function useEvery(turn, action) {
  const first = useRef(turn);
  useEffect(() => {
    if (turn !== first.current) action();
  }, [turn]);
}

function Only({ name, text }) {
  return html`<button type="button" class="button tl-only" aria-label="Only ${text}: show all" onClick=${() => setQuery({ [name]: '', page: '' })}>
    <span>Only ${text}</span><${Icon} name="cross" /></button>`;
}

/** `move` and `absence`: the answers to the questions in the address, if any. */
function Rows({ data: { by, rows }, scale, overlaps, move, absence }) {
  const moved = move && Object.keys(move.changes).length > 0 && wishedMove().job;
  const away = wishedAbsence();
  const fateOf = useMemo(() => {
    const toneOf = absence && tonesOf(absence);
    return (bar) => (!isComing(bar) ? '' : bar.job === moved ? 'vacated' : toneOf?.(bar));
  }, [moved, absence]);
  const expected = moved ? [...overlaps.filter(({ jobs }) => !jobs.includes(moved)), ...move.after.overlaps] : overlaps;
  const inGroups = (row) => expected.filter(({ kind, jobs }) => by === 'job' && kind === 'group' && jobs.includes(row.name));
  const markedUntil = (row) => Math.min(...inGroups(row).filter(({ times, times_total: total }) => total > times.length).map(({ times }) => ms(times.at(-1).to)));
  const marksOf = (row) => [
    ...row.overlaps.map((time) => ({ ...time, kind: by === 'node' ? 'shared' : 'overlap' })),
    ...inGroups(row).flatMap(({ times }) => times.map((time) => ({ ...time, kind: 'overlap' }))),
    row.known_from && { from: scale.start, to: row.known_from, kind: 'unknown' },
    row.known_until && { from: row.known_until, to: scale.end, kind: 'unknown' },
    away && (by !== 'node' || row.name === away.node) && { ...away, kind: 'away' },
  ].filter((mark) => mark && scale.meets(mark.from, mark.to));
  const asked = wishedMove()?.job ?? away?.node;
  const list = useRef(null);
  useEffect(() => list.current.querySelector('.tl-asked')?.scrollIntoView({ block: 'nearest' }), [asked, rows.length]);
  const hasMoved = (row) => moved && (by === 'job' ? row.name === moved : row.bars.some((bar) => bar.job === moved));
  return html`<div class="tl-rows by-${by}"><${Grid} scale=${scale} />
    <ul ref=${list}>${rows.map((row) => html`<li key=${row.name} class="tl-row ${row.name === asked ? 'tl-asked' : ''}">
      <${Label} row=${row} by=${by} />
      <${Track} row=${row} by=${by} scale=${scale} marks=${marksOf(row)} ghosts=${hasMoved(row) ? move.bars : null} fateOf=${fateOf} />
      <${Cut} row=${row} />
      ${markedUntil(row) < scale.end && html`<p class="tl-cut muted small">The overlaps go on, but are too many to mark after ${show(markedUntil(row), 'short')}.</p>`}
    </li>`)}</ul>
  </div>`;
}

function Label({ row: { name, note, usual_seconds: usual, places }, by }) {
  const link = by === 'group' ? href(['groups']) : href([`${by}s`, name]);
  const words = by === 'group' ? `${places} at a time` : usual && roughly(usual);
  return html`<div class="tl-label" title=${[name, note, usual && `usually ${roughly(usual)}`].filter(Boolean).join('\n')}>
    <a href=${link}>${name}</a>${by === 'node' ? html`<${AwayButton} node=${name} />` : html`<span class="muted small">${words}</span>`}
  </div>`;
}

function Cut({ row: { known_from: from, known_until: until } }) {
  const missing = [from && `runs before ${show(from, 'short')}`, until && `runs from ${show(until, 'short')} on`].filter(Boolean);
  return missing.length > 0 && html`<p class="tl-cut muted small">Too many to show: ${missing.join(' and ')} are missing. Choose a shorter period or fewer jobs.</p>`;
}

function Legend({ by }) {
  const own = [...(by ? [['tl-bar possible', `May get another ${by}`]] : []), [by === 'node' ? 'tl-mark shared' : 'tl-mark overlap', 'Overlap']];
  return html`<div class="stack-small">
    <div class="legend tl-legend">${[...LEGEND, ...own].map(([classes, word]) => html`<span key=${word}><span class=${classes}></span>${word}</span>`)}</div>
    <p id="tl-help" class="muted small">Drag a coming bar to see what would change; nothing does until you save.
      ${by === 'node' && ' Drag across a row to see what the node’s absence would do.'} With the keyboard, ← and → choose a bar, and Enter opens it.</p>
  </div>`;
}
