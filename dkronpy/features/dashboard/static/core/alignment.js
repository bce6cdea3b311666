// Aligns the lines of two texts, and the words of two lines.
import { diffArrays } from '../vendor/diff.js';

const PATIENCE = 500; // ms to look for the best alignment
const LONGEST = 1000; // characters of a line whose words are compared
const CONTEXT = 3; // equal lines that are shown around a difference
const EDGE = 150; // rows that are shown at each end of a long difference

const WORDS = /[\p{L}\p{N}]+|\s+|./gu;

const DATE = String.raw`\d{4}[-/]\d\d[-/]\d\d[T ]|(?:[A-Z][a-z]{2} )?[A-Z][a-z]{2} {1,2}\d\d? `; // 2030-01-31, Thu Jan 31
const TIME = String.raw`\d\d:\d\d:\d\d(?:[.,]\d+)?(?:Z| ?[+-]\d\d:?\d\d)?`;
const STAMP = new RegExp(String.raw`^(?:\[?(?:${DATE})${TIME}\]?|\[${TIME}\])`);

/** The time stamp with which a line begins, or ''. @param {string} text */
export const stampOf = (text) => STAMP.exec(text)?.[0] ?? '';

/** @param {string} text */
export const withoutStamp = (text) => text.slice(stampOf(text).length);

/** [{same, before, after}]: alternating stretches of two lists, with the number of items on each side. Undefined if that takes too long. */
function stretches(before, after) {
  const parts = diffArrays(before, after, { timeout: PATIENCE });
  return parts?.reduce((list, { added, removed, count }) => {
    const same = !added && !removed;
    if (list.at(-1)?.same !== same) list.push({ same, before: 0, after: 0 });
    if (!added) list.at(-1).before += count;
    if (!removed) list.at(-1).after += count;
    return list;
  }, []);
}

/**
 * {rows, rough}. A row is {kind, before, after}; each side is {number, text}, or null if it has no line there. Its `kind` is same, changed,
 * or restamped if only the time stamps at the start differ. `rough`: the texts differ too much to be aligned, so lines with the same number stand side by side.
 */
export function align(before, after) {
  const [old, fresh] = [before, after].map((lines) => lines.map(withoutStamp));
  const best = stretches(old, fresh);
  const rows = [];
  let [left, right] = [0, 0];
  for (const stretch of best ?? [{ before: old.length, after: fresh.length }]) {
    for (let step = 0; step < Math.max(stretch.before, stretch.after); step += 1) {
      const one = step < stretch.before ? { text: before[left], number: ++left } : null;
      const other = step < stretch.after ? { text: after[right], number: ++right } : null;
      const alike = one && other && old[left - 1] === fresh[right - 1];
      rows.push({ kind: !alike ? 'changed' : one.text === other.text ? 'same' : 'restamped', before: one, after: other });
    }
  }
  return { rows, rough: !best };
}

/**
 * The rows in blocks [{kind, from, rows}]; `kind` is that of the rows, or folded. Rows far from a difference are folded, and so is the middle of a
 * long difference, except for the ranges [from, to) in `opened`.
 */
export function blocksOf(rows, opened) {
  const shown = new Set(['changed', 'restamped'].flatMap((kind) => { // each by itself, so that many time stamps crowd out no other change
    const near = [...rows.keys()].filter((at) => rows.slice(Math.max(at - CONTEXT, 0), at + CONTEXT + 1).some((row) => row.kind === kind));
    return [...near.slice(0, EDGE), ...near.slice(-EDGE)];
  }));
  const isShown = (at) => shown.has(at) || opened.some(([from, to]) => from <= at && at < to);
  const blocks = [];
  rows.forEach((row, at) => {
    const alone = (at === 0 || isShown(at - 1)) && (at === rows.length - 1 || isShown(at + 1)); // its fold would be as high
    const kind = !isShown(at) && !alone ? 'folded' : row.kind;
    if (blocks.at(-1)?.kind !== kind) blocks.push({ kind, from: at, rows: [] });
    blocks.at(-1).rows.push(row);
  });
  return blocks;
}

/** {before, after}: two lines as pieces [{text, same}]. Null if they have too little in common for that to help. */
export function alignWords(before, after) {
  if (Math.max(before.length, after.length) > LONGEST) return null;
  const words = { before: before.match(WORDS) ?? [], after: after.match(WORDS) ?? [] };
  const parts = stretches(words.before, words.after) ?? [];
  const piecesOf = (side) => parts.map((part) => ({ text: words[side].splice(0, part[side]).join(''), same: part.same })).filter(({ text }) => text);
  const pieces = { before: piecesOf('before'), after: piecesOf('after') };
  const common = pieces.before.reduce((sum, { text, same }) => sum + (same ? text.trim().length : 0), 0);
  return common * 2 >= Math.min(before.length, after.length) ? pieces : null;
}
