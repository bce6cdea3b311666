// How well a text fits what was typed.
import { html } from '../../lib.js';

export const wordsOf = (text) => text.toLowerCase().split(/\s+/).filter(Boolean);

const plain = (text) => wordsOf(text.replace(/[-_]/g, ' ')).join(' ');

/** The ranks of results, the best first. */
export const RANK = { same: 0, begins: 1, contains: 2, elsewhere: 3, related: 4 };

export const hasAll = (text, words) => words.every((word) => text.toLowerCase().includes(word));

/** The rank of a result with this title. */
export function rankOf(title, words) {
  const [name, typed] = [plain(title), plain(words.join(' '))];
  if (name === typed) return RANK.same;
  if (name.startsWith(typed)) return RANK.begins;
  return hasAll(title, words) ? RANK.contains : RANK.elsewhere;
}

/** The results that have all words in their `title` or among the words that they are `also` known by, with their ranks, the best first. */
export function matching(results, words) {
  return results.filter(({ title, also = '' }) => hasAll(`${title} ${also}`, words))
    .map((result) => ({ ...result, rank: rankOf(result.title, words) })).sort((a, b) => a.rank - b.rank);
}

const patternOf = (words) => new RegExp(`(${words.map((word) => word.replace(/[\\^$.*+?()[\]{}|]/g, '\\$&')).join('|')})`, 'i');

const LEAD = 24; // characters before the match

/** The first of the lines that has one of the words, from shortly before that word; '' if none has. */
export function excerpt(lines, words) {
  const pattern = patternOf(words);
  const line = lines.find((one) => pattern.test(one)) ?? '';
  const start = Math.max(line.search(pattern) - LEAD, 0);
  return (start ? '…' : '') + line.slice(start, start + 200).trim();
}

/** A text in which the words stand out. */
export function Marked({ text, words }) {
  return words.length ? text.split(patternOf(words)).map((part, place) => (place % 2 ? html`<mark>${part}</mark>` : part)) : text;
}
