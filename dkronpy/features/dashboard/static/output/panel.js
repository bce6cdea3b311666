// The output of an execution: live, with a search, links to lines, time stamps and a way to each error.
// The address has the search as `find`, and the marked lines as `line`: 12, or 12-20.
import { html, useEffect, useLayoutEffect, useRef, useState } from '../lib.js';
import { stamps } from '../core/prefs.js';
import { route, setQuery } from '../core/router.js';
import { show } from '../core/time.js';
import { counted } from '../core/words.js';
import { zoneOfJob } from '../core/zones.js';
import { attempt } from '../parts/dialog.js';
import { TextFilter } from '../parts/filters.js';
import { Icon } from '../parts/icons.js';
import { isOpen } from '../parts/state.js';
import { extentOf, isPartial } from './extent.js';
import { download, useOutput } from './source.js';
import { Terminal } from './terminal.js';

export function OutputPanel({ path, run, onEnd }) {
  const { find = '', line = '' } = route.value.query;
  const range = rangeOf(line);
  const live = isOpen(run.state);
  const [far, setFar] = useState(Boolean(find || range));
  const output = useOutput(path, { far, live, onEnd });
  const { log, word, more } = output;
  const [current, setCurrent] = useState(null); // the line from which the next match or error is sought
  const hits = log.matches(find);
  const { errors } = log.outline;
  const linked = range && log.indexOf(range[0]);
  const timed = Boolean(log.times) && stamps.value === 'shown';

  const unnumbered = (live || word === 'ended') && log.numberOf(log.first) === null;
  useEffect(() => {
    if (more && (find || (range && linked === null) || unnumbered)) setFar(true);
  });

  const [element, terminal] = useTerminal({
    pick: (index, extend) => setQuery({ line: picked(range, log.numberOf(index), extend) }),
    earlier: () => setQuery({ line: log.numberOf(log.first) - 1 }),
  });
  const zone = zoneOfJob(run.job_name);
  const timeOf = timed ? stampsOf(log, zone) : () => '';
  useLayoutEffect(() => {
    const isPicked = (number) => range !== null && number >= range[0] && number <= range[1];
    terminal.current.show(log, { hits, current, isPicked, timeOf, more: more && !far });
  }, [output, find, line, current, timed, show(0, 'time', zone)]);

  const go = (first, last) => {
    terminal.current.reveal(first, last);
    setCurrent(first);
  };
  useEffect(() => setCurrent(null), [log]);
  useEffect(() => {
    if (hits.length) go(hits[0]);
  }, [log, find, hits.length > 0]);
  useEffect(() => {
    if (linked !== null) go(linked, linked + range[1] - range[0]);
  }, [log, line, linked]);

  const stepToMatch = (event) => {
    if (event.key === 'Enter' && hits.length) go(neighbour(hits, current, event.shiftKey));
  };
  const stepToError = (back) => {
    const index = neighbour(errors, current, back);
    go(index);
    setQuery({ line: log.numberOf(index) });
  };
  const absent = range && linked === null && word === 'ended' && (far || !more) ? `; line ${range[0]} is not here` : '';
  const size = run.output_size ?? 0;
  const partial = isPartial(output, size);
  return html`<section class="card flush output" aria-label="Output">
    <div class="output-bar">
      <h2>Output</h2><span class="${partial ? 'tone-warn' : 'muted'} small grow" role="status">${extentOf(output, { size, live, far })}${absent}</span>
      <span class="output-tools seek">
        <span class="sought" onKeyDown=${stepToMatch} onInput=${() => line && setQuery({ line: '' })}>
          <${TextFilter} name="find" label="Search the output" placeholder="Search" className="search" />
          <span class="muted small nowrap" role="status">${find && placeAmong(hits, current, 'line')}${find && partial && ' in this part'}</span></span>
        ${errors.length > 0 && html`<span class="errors">
          <button type="button" class="button plain" data-key="e" title="Next error (e)" onClick=${() => stepToError(false)}>
            <${Icon} name="alert" />${placeAmong(errors, current, 'error')}<${Icon} name="down" /></button>
          <button type="button" class="button plain" data-key="E" title="Previous error (Shift+E)" aria-label="Previous error" onClick=${() => stepToError(true)}>
            <${Icon} name="down" className="up" /></button></span>`}
      </span>
      <span class="output-tools">
        ${log.times && html`<${Tool} icon="clock" label="Time stamps" pressed=${timed} onClick=${() => (stamps.value = timed ? 'hidden' : 'shown')} />`}
        <${Tool} icon="end" label="Jump to end" onClick=${() => terminal.current.follow()} />
        <${Tool} icon="download" label="Download" onClick=${() => attempt(() => download(path, run))} />
      </span>
    </div>
    <div class="terminal" data-timed=${timed} ref=${element} tabindex="0" role="log" aria-label="Output" aria-live="off"></div>
  </section>`;
}

function Tool({ icon, label, pressed, onClick }) {
  return html`<button type="button" class="button plain" title=${label} aria-label=${label} aria-pressed=${pressed} onClick=${onClick}><${Icon} name=${icon} /></button>`;
}

/** Refs for the element and its terminal, which calls the newest handlers. */
function useTerminal(handlers) {
  const element = useRef(null);
  const terminal = useRef(null);
  const on = Object.assign(useRef({}).current, handlers);
  useLayoutEffect(() => {
    terminal.current = new Terminal(element.current, on);
    return () => terminal.current.close();
  }, []);
  return [element, terminal];
}

// ---- Lines

/** The first and last number in `12` or `12-20`; null for any other text. */
function rangeOf(text) {
  const [, first, last = first] = /^([1-9]\d*)(?:-([1-9]\d*))?$/.exec(text) ?? [];
  return first ? [Number(first), Number(last)].sort((a, b) => a - b) : null;
}

/** What the address marks after a click on a number. A second click takes the mark away. */
function picked(range, number, extend) {
  if (!range || number === null) return number;
  if (range.every((end) => end === number)) return '';
  return extend && number !== range[0] ? `${Math.min(range[0], number)}-${Math.max(range[0], number)}` : number;
}

/** The line after the current one, or before it. After the last comes the first. */
function neighbour(lines, current, back) {
  return back ? (lines.findLast((index) => index < (current ?? Infinity)) ?? lines.at(-1)) : (lines.find((index) => index > (current ?? -1)) ?? lines[0]);
}

function placeAmong(lines, current, noun) {
  const place = lines.length > 1 ? lines.indexOf(current) + 1 : 0;
  return `${place ? `${place.toLocaleString('en')} of ` : ''}${counted(lines.length, noun)}`;
}

/** A function that returns the time stamp for a line's number. */
function stampsOf(log, zone) {
  const texts = new Map();
  return (number) => {
    if (number === null) return '';
    const { time, exact } = log.timeOf(number);
    if (!texts.has(time)) texts.set(time, show(time, 'time', zone));
    return `${exact ? '' : '~'}${texts.get(time)}`;
  };
}
