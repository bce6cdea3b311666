// Two texts side by side, or as one column where there is no room. Equal stretches are folded.
import { html, useMemo, useState } from '../lib.js';
import { align, alignWords, blocksOf, stampOf, withoutStamp } from '../core/alignment.js';

const STEP = 200; // rows that one click unfolds
const LONGEST = 2000; // characters of a line that are shown

/** "1 line", "2,000 lines". `kind` stands before the noun. */
export const countLines = (count, kind = '') => `${count.toLocaleString('en')} ${kind} ${count === 1 ? 'line' : 'lines'}`.replace('  ', ' ');

export function TextDifference({ before, after }) {
  const { rows } = useMemo(() => align(...[before, after].map((text) => (text ? text.split('\n') : []))), [before, after]);
  return html`<${AlignedLines} rows=${rows} />`;
}

/** `rows` come from `align`. */
export function AlignedLines({ rows }) {
  const [opened, setOpened] = useState([]);
  const unfold = (event, from) => {
    event.currentTarget.closest('.aligned').focus({ preventScroll: true }); // the button is about to go
    setOpened([...opened, [from, from + STEP]]);
  };
  const blocks = useMemo(() => blocksOf(rows, opened).map((block) => (block.kind === 'folded'
    ? html`<button key=${block.from} type="button" class="folded" onClick=${(event) => unfold(event, block.from)}>${foldText(block.rows)}</button>`
    : html`<div key=${block.from} class=${block.kind}>${block.rows.map(linesIn)}</div>`)), [rows, opened]);
  return html`<div class="aligned" tabindex="-1">${blocks}</div>`;
}

function foldText(rows) {
  const differing = rows.filter((row) => row.kind !== 'same').length;
  const what = differing ? `${countLines(rows.length, 'more')}, of which ${differing.toLocaleString('en')} differ` : countLines(rows.length, 'equal');
  return rows.length > STEP ? `Show ${STEP} of ${what}` : `Show ${what}`;
}

function linesIn(row) {
  const words = row.kind === 'changed' && row.before && row.after && alignWords(withoutStamp(row.before.text), withoutStamp(row.after.text));
  return [['before', '−'], ['after', '+']].map(([side, sign]) => {
    if (!row[side]) return html`<div class="gap"></div>`;
    const { number, text } = row[side];
    const stamp = stampOf(text);
    const marked = words && words[side].map((piece) => (piece.same ? piece.text : html`<mark>${piece.text}</mark>`));
    return html`<div class=${side}><span class="place">${number}</span><span class="sign">${row.kind !== 'same' && sign}</span>
      <span class="text">${stamp && html`<span class="muted">${stamp}</span>`}${marked || text.slice(stamp.length, LONGEST)}${text.length > LONGEST && html`<em> … and ${(text.length - LONGEST).toLocaleString('en')} more characters</em>`}</span></div>`;
  });
}
