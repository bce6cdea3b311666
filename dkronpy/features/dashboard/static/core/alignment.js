// Aligns the lines of two texts, and the words of two lines.
import { diffArrays } from '../vendor/diff.js';

const PATIENCE = 500; // ms to look for the best alignment
const LONGEST = 1000; // characters of a line whose words are compared
const CONTEXT = 3; // equal lines that are shown around a difference
const EDGE = 150; // rows that are shown at each end of a long difference

const DAY = '(?:Mon|Tue|Wed|Thu|Fri|Sat|Sun)';
const MONTH = '(?:Jan|Feb|Mar|Apr|May|Jun|Jul|Aug|Sep|Oct|Nov|Dec)';
const TIME = String.raw`\d\d?:\d\d:\d\d(?:[.,]\d+)?(?:Z| ?[+-]\d\d:?\d\d)?`;

const DURATION = String.raw`(?:\d+[hm]){0,2}\d+(?:\.\d+)? ?(?:[nuµm]?s|sec(?:ond)?s?|min(?:ute)?s?)\b`; // 1m3.5s
/** What comes before a duration that was measured. Others, such as a timeout, were set. */
const MEASURED = String.raw`(?<![\w-])(?:in|[Tt]ook|[Ee]lapsed|[Dd]uration|[Ll]atency|[Tt]ime|real|user|sys)\W{1,8}|\s\(`;
// How far a time stamp may be from its run: because clocks differ, and because its time zone may be any.
const SKEW = 10 * 60_000;
const ANY_ZONE = 14 * 3_600_000;

/** Times that say in full when they are. */
const STAMP = [
  String.raw`\b\d{4}[-/]\d\d[-/]\d\d[T ](?:${TIME}|\d\d:\d\d)`, // 2030-01-31T03:00:00Z
  String.raw`(?<!\d)20\d\d[01]\d[0-3]\d[T_-]?\d{6}(?!\d)`, // 20300131-030000
  String.raw`\b[12]\d{9}(?:\d{3}){0,3}(?:\.\d+)?\b`, // since 1970, as in the ids of runs
].join('|');

/** What differs between any two runs. A date without a time is not among it: that is often a value, such as a cutoff. */
const NOISE = [
  `(${STAMP})`,
  String.raw`\b(?:${DAY},? )?(?:${MONTH} {1,2}\d\d?|\d\d?[ /-]${MONTH}[ /-]\d{4})[ :]${TIME}`, // Thu Jan 31 03:00:00, 31/Jan/2030:03:00:00
  String.raw`\b${TIME}`,
  String.raw`\b(?=\d)(?<=${MEASURED})${DURATION}`,
  String.raw`\b[\da-f]{8}(?:-[\da-f]{4}){3}-[\da-f]{12}\b`,
  String.raw`\b(?:pid|PID)[ =:]{1,2}\d+|(?<=[a-z])\[\d+\](?=:)`, // pid 71, cron[71]:
  String.raw`/tmp/tmp\.?\w+`,
].join('|');
const ALL_NOISE = new RegExp(NOISE, 'g');
const WORDS = new RegExp(String.raw`${NOISE}|[\p{L}\p{N}]+|\s+|.`, 'gu');

/** A text in which measured durations, random ids and the time stamps within `periods` are alike. Those are the [start, end] (ms) of runs. */
export const withoutNoise = (text, periods) => text.replace(ALL_NOISE, (noise, stamp) => (!stamp || isWithin(stamp, periods) ? '\0' : noise));

function isWithin(stamp, periods) {
  const [, seconds] = /^(\d{10})(?:\d{3})*(?:\.\d+)?$/.exec(stamp) ?? [];
  const [, zone] = /:\d\d(?:[.,]\d+)? ?(Z|[+-]\d\d:?\d\d)$/.exec(stamp) ?? [];
  const [century, year, month, day, hour, minute] = stamp.replace(/[T ](\d):/, ' 0$1:').match(/\d\d/g);
  const time = seconds ? seconds * 1000 : Date.parse(`${century}${year}-${month}-${day}T${hour}:${minute}${zone?.replace(/(?<=\d\d):?(?=\d\d)/, ':') ?? 'Z'}`);
  const slack = seconds || zone ? SKEW : ANY_ZONE;
  return periods.some(([start, end]) => start - slack <= time && time <= end + slack);
}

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
 * {rows, rough}. A row is {same, before, after}; each side is {number, text}, or null if it has no line there. Lines are the same if
 * their `key` is. `rough`: the texts differ too much to be aligned, so lines with the same number stand side by side.
 */
export function align(before, after, key) {
  const [old, fresh] = [before, after].map((lines) => lines.map(key));
  const best = stretches(old, fresh);
  const rows = [];
  let [left, right] = [0, 0];
  for (const stretch of best ?? [{ before: old.length, after: fresh.length }]) {
    for (let step = 0; step < Math.max(stretch.before, stretch.after); step += 1) {
      const one = step < stretch.before ? { text: before[left], number: ++left } : null;
      const other = step < stretch.after ? { text: after[right], number: ++right } : null;
      rows.push({ same: Boolean(one && other) && old[left - 1] === fresh[right - 1], before: one, after: other });
    }
  }
  return { rows, rough: !best };
}

/**
 * The rows in blocks [{kind, from, rows}]; `kind` is same, changed or folded. Rows far from a difference are folded, and so is the middle of a
 * long difference, except for the ranges [from, to) in `opened`.
 */
export function blocksOf(rows, opened) {
  const near = [...rows.keys()].filter((at) => rows.slice(Math.max(at - CONTEXT, 0), at + CONTEXT + 1).some((row) => !row.same));
  const shown = new Set([...near.slice(0, EDGE), ...near.slice(-EDGE)]);
  const isShown = (at) => shown.has(at) || opened.some(([from, to]) => from <= at && at < to);
  const blocks = [];
  rows.forEach((row, at) => {
    const alone = (at === 0 || isShown(at - 1)) && (at === rows.length - 1 || isShown(at + 1)); // its fold would be as high
    const kind = !isShown(at) && !alone ? 'folded' : row.same ? 'same' : 'changed';
    if (blocks.at(-1)?.kind !== kind) blocks.push({ kind, from: at, rows: [] });
    blocks.at(-1).rows.push(row);
  });
  return blocks;
}

/** {before, after}: two lines as pieces [{text, same}]. Null if they have too little in common for that to help. */
export function alignWords(before, after, key) {
  if (Math.max(before.length, after.length) > LONGEST) return null;
  const words = { before: before.match(WORDS) ?? [], after: after.match(WORDS) ?? [] };
  const parts = stretches(words.before.map(key), words.after.map(key)) ?? [];
  const piecesOf = (side) => parts.map((part) => ({ text: words[side].splice(0, part[side]).join(''), same: part.same })).filter(({ text }) => text);
  const pieces = { before: piecesOf('before'), after: piecesOf('after') };
  const common = pieces.before.reduce((sum, { text, same }) => sum + (same ? text.trim().length : 0), 0);
  return common * 2 >= Math.min(before.length, after.length) ? pieces : null;
}
