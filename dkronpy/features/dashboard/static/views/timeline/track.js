// The bars of one row. A pointer finds the nearest bar, and the keyboard steps through them.
import { html, useMemo, useRef, useState } from '../../lib.js';
import { go, route, setQuery } from '../../core/router.js';
import { between } from '../../core/period.js';
import { ms, now, show } from '../../core/time.js';
import { toneOf } from '../../parts/state.js';
import { iso, revealing, shownPeriod, snapped, zoomIn } from './axis.js';
import { showAbsence } from './away.js';
import { showMove, wishedMove } from './move.js';
import { barWords, isComing, periodWords } from './words.js';

const REACH = { mouse: 6, pen: 12, touch: 20 }; // px around a bar that still hit it
const DRAG = 4; // px after which a press is a drag
const WIDE = 8; // px from which a bar has room for the mark of its usual length
const NAMED = 48; // px from which it has room for its job's name

const isMovable = (bar) => isComing(bar) && bar.job;

/**
 * `by`: the kind of row. `marks`: [{from, to, kind}] behind the bars. `ghosts`: the bars of the job that is being moved, as
 * they would be. `fateOf(bar)`: the class of a bar that a change concerns.
 */
export function Track({ row, by, scale, marks, ghosts, fateOf }) {
  const [pointed, setPointed] = useState(null); // the bar that is described
  const [drag, setDrag] = useState(null); // {bar, from, to}; without a bar it is a time in which the node is away
  const press = useRef(null);
  const lanes = Math.max(1, ...row.bars.map((bar) => bar.lane + 1));
  const index = pointed ? row.bars.findIndex((bar) => bar.from === pointed.from && bar.lane === pointed.lane && bar.state === pointed.state) : -1;
  const current = row.bars[index];
  const drawn = useMemo(() => row.bars.map((bar) => html`<${Bar} bar=${bar} scale=${scale} className=${fateOf(bar)} named=${by !== 'job'} />`), [row, scale, fateOf]);

  const timeAt = (event) => scale.start + (event.clientX - event.currentTarget.getBoundingClientRect().left) * scale.perPixel;
  const barAt = (event) => nearest(event, [...(ghosts ?? []), ...row.bars], timeAt(event), scale);
  const down = (event) => {
    if (event.button !== 0) return;
    press.current = { x: event.clientX, time: timeAt(event), bar: barAt(event) };
    event.currentTarget.setPointerCapture(event.pointerId);
  };
  const dragOf = (event) => {
    const { x, time, bar } = press.current;
    if (!drag && Math.abs(event.clientX - x) < DRAG) return null;
    const { step } = shownPeriod();
    const toCome = (moment) => Math.max(snapped(moment, step), snapped(now.peek(), step, Math.ceil));
    if (bar && isMovable(bar)) return { bar, from: toCome(ms(bar.from) + timeAt(event) - time) };
    const [from, to] = [time, timeAt(event)].map(toCome).sort((a, b) => a - b);
    return by === 'node' && from < to ? { from, to } : null;
  };
  const move = (event) => (press.current ? setDrag(dragOf(event)) : setPointed(barAt(event)));
  const release = () => {
    press.current = null;
    setDrag(null);
  };
  const up = (event) => {
    if (!press.current) return;
    const [dropped, { bar, x }] = [dragOf(event), press.current];
    release();
    setPointed(null);
    if (dropped && !dropped.bar) showAbsence(row.name, dropped.from, dropped.to);
    else if (dropped && ghosts?.includes(bar)) nudge(dropped.from - ms(bar.from));
    else if (dropped) showMove(bar.job, bar.from, dropped.from);
    else if (bar && !ghosts?.includes(bar) && Math.abs(event.clientX - x) < DRAG) open(bar);
  };
  const key = (event) => {
    const side = { ArrowLeft: -1, ArrowRight: 1 }[event.key];
    const moving = wishedMove() && (ghosts || current?.job === wishedMove().job);
    if (event.altKey || event.ctrlKey || event.metaKey) return;
    if (side && moving) nudge(side * shownPeriod().step);
    else if (side) setPointed(row.bars[Math.max(index + side, 0)] ?? current);
    else if (event.key === 'Home' || event.key === 'End') setPointed(row.bars.at(event.key === 'Home' ? 0 : -1));
    else if (event.key === 'ArrowUp' || event.key === 'ArrowDown') focusNeighbour(event.currentTarget, event.key === 'ArrowUp' ? -1 : 1);
    else if (event.key === 'Enter' && moving) document.querySelector('.tl-panel input').focus();
    else if (event.key === 'Enter' && current) open(current);
    else if (event.key === 'Escape') setPointed(null);
    else return;
    event.preventDefault();
  };
  const first = row.bars.find(isComing) ?? row.bars.at(-1);
  const words = first && barWords(current ?? first, by);
  const slider = first && {
    role: 'slider', tabindex: 0, 'aria-label': `Runs of ${row.name}`, 'aria-describedby': 'tl-help', 'aria-valuemin': 1, 'aria-valuemax': row.bars.length,
    'aria-valuenow': row.bars.indexOf(current ?? first) + 1, 'aria-valuetext': words.join(', '),
    onKeyDown: key, onFocus: () => press.current || setPointed(current ?? first), onBlur: () => setPointed(null),
  };
  const grips = drag?.bar || (pointed && isMovable(pointed));
  return html`<div class="tl-track ${grips ? 'grips' : current ? 'opens' : ''}" style=${{ '--lanes': lanes + (ghosts ? 1 : 0) }} ...${slider}
      onPointerDown=${down} onPointerMove=${move} onPointerUp=${up} onPointerCancel=${release} onPointerLeave=${() => setPointed(null)}>
    ${marks.map(({ from, to, kind }) => html`<span class="tl-mark ${kind}" style=${scale.box(from, to)}></span>`)}
    ${first ? drawn : !ghosts && html`<span class="tl-note muted small">${row.note}</span>`}
    ${ghosts?.map((bar) => html`<${Bar} bar=${{ ...bar, lane: lanes }} scale=${scale} className="ghost" />`)}
    ${current && !drag && html`<${Bar} bar=${current} scale=${scale} className="pointed" />`}
    ${drag && html`<${Dragged} drag=${drag} scale=${scale} />`}
    ${current && !drag && !ghosts && html`<${Tip} at=${scale.part(current.from)} lines=${words} />`}
  </div>`;
}

function Bar({ bar, scale, className, named }) {
  const [from, to] = [ms(bar.from), ms(bar.to)];
  const usual = (bar.usual_seconds ?? 0) * 1000;
  const marked = bar.id && from >= scale.start && usual > WIDE * scale.perPixel && to - from > usual + 2 * scale.perPixel;
  const shown = Math.min(to, scale.end) - Math.max(from, scale.start);
  const style = { ...scale.box(from, to), '--lane': bar.lane };
  if (marked) style['--usual'] = `${(usual / shown) * 100}%`;
  if (bar.state === 'running') style['--done'] = `${((now.peek() - Math.max(from, scale.start)) / shown) * 100}%`;
  const classes = [bar.state, isComing(bar) ? '' : toneOf(bar.state), bar.count > 1 && 'many', marked && 'long', shown < WIDE * scale.perPixel && 'thin', className];
  return html`<span class="tl-bar ${classes.filter(Boolean).join(' ')}" style=${style}>${named && bar.count === 1 && shown > NAMED * scale.perPixel && bar.job}</span>`;
}

function Dragged({ drag: { bar, from, to }, scale }) {
  return html`${bar ? html`<${Bar} bar=${{ ...bar, lane: 0, from, to: from + ms(bar.to) - ms(bar.from) }} scale=${scale} className="ghost" />`
    : html`<span class="tl-mark away" style=${scale.box(from, to)}></span>`}
    <${Tip} at=${scale.part(from)} lines=${[bar ? show(from, 'short') : `Away ${periodWords(from, to)}`]} />`;
}

/** Shifts by as much of its own width as its place is of the track's, so it never leaves the track. */
function Tip({ at, lines }) {
  return html`<div class="tl-tip" style=${{ left: `${at * 100}%`, translate: `${-at * 100}%` }}>${lines.map((line) => html`<div>${line}</div>`)}</div>`;
}

/** The bar that a pointer means: the nearest one in reach, and of several under it the one in its lane. */
function nearest(event, bars, time, scale) {
  const track = event.currentTarget;
  const { top, height } = track.getBoundingClientRect();
  const lane = ((event.clientY - top) / height) * Number(track.style.getPropertyValue('--lanes')) - 0.5;
  let [best, least] = [null, Infinity];
  for (const bar of bars) {
    const aside = Math.max(ms(bar.from) - time, time - ms(bar.to), 0) / scale.perPixel;
    const distance = aside + Math.abs(bar.lane - lane) * REACH.mouse;
    if (aside <= (REACH[event.pointerType] ?? REACH.mouse) && distance < least) [best, least] = [bar, distance];
  }
  return best;
}

/** A past bar opens its run and a coming one its move. One of many runs comes closer first. */
function open(bar) {
  if (bar.id) go(['jobs', bar.job, 'executions', bar.id]);
  else if (bar.count > 1 && zoomIn(ms(bar.from))) return;
  else if (isMovable(bar)) showMove(bar.job, bar.from, ms(bar.from));
  else if (!isComing(bar)) go(['runs'], { job: bar.job, node: route.value.query.node, time: between(ms(bar.from) - 1000, ms(bar.to) + 1000) });
}

/** Move the fire in question further. */
function nudge(by) {
  const to = snapped(wishedMove().to + by, shownPeriod().step, Math.abs(by) > shownPeriod().step ? Math.round : by > 0 ? Math.floor : Math.ceil);
  setQuery({ to: iso(to), schedule: '', ...revealing(to) });
}

function focusNeighbour(track, side) {
  const tracks = [...document.querySelectorAll('.tl-track[tabindex]')];
  tracks[tracks.indexOf(track) + side]?.focus();
}
