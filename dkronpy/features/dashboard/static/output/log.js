// The lines of an output that have been loaded, with their numbers and times. An index counts these lines from 0; a number
// counts all lines that the job wrote from 1.
import { lookAfter, PLAIN, plainText } from './ansi.js';
import { Outline } from './outline.js';

const MOST_LINES = 1_500_000;
const MOST_CHARACTERS = 24_000_000;

const folded = (text) => text.toLowerCase().replaceAll('ς', 'σ'); // as the server does

export class Log {
  outline = new Outline();
  /** The first byte that was loaded; null before any. */
  from = null;
  /** The index of the oldest line that is still in memory. */
  first = 0;
  /** The event `times`, once the run has ended. */
  times = null;
  /** Whether numbers count from the first loaded line, because nobody knows how many came before it. */
  relative = false;
  /** The bytes that are missing between the loaded ones. */
  missing = 0;
  /** The offset of the next byte. */
  next = 0;
  #texts = [];
  #looks = []; // at the beginning of each line
  #look = PLAIN;
  #unended = ''; // the last line, until it is complete
  #characters = 0;
  #gaps = []; // lines that stand for missing bytes
  #search = { word: '', upTo: 0, matches: [] };

  /** The index after the last line. */
  get end() {
    return this.#complete + (this.#unended ? 1 : 0);
  }

  get #complete() {
    return this.first + this.#texts.length;
  }

  /** Add the text of the bytes from `offset` to before `next`. */
  append(text, offset, next) {
    if (this.from === null) this.from = offset;
    else if (offset > this.next) {
      this.finish();
      this.missing += offset - this.next;
      this.#gaps.push(this.end);
      this.#add(`… ${(offset - this.next).toLocaleString('en')} bytes are missing here; to keep more, raise retention.output …`);
    }
    this.next = next;
    const lines = text.split('\n');
    lines[0] = this.#unended + lines[0];
    this.#unended = lines.pop();
    for (const line of lines) this.#add(line);
    if (this.#texts.length > MOST_LINES || this.#characters > MOST_CHARACTERS) this.#forget(this.#texts.length >> 2);
  }

  /** The last line does not continue. */
  finish() {
    if (this.#unended) this.#add(this.#unended);
    this.#unended = '';
    this.outline.endSeries(this.end);
  }

  #add(line) {
    const text = this.outline.add(this.#complete, line);
    this.#texts.push(text);
    this.#looks.push(this.#look);
    this.#look = lookAfter(text, this.#look);
    this.#characters += text.length;
  }

  #forget(count) {
    for (const text of this.#texts.splice(0, count)) this.#characters -= text.length;
    this.#looks.splice(0, count);
    this.first += count;
    this.outline.forget(this.first);
    this.#search.matches = this.#search.matches.filter((index) => index >= this.first);
  }

  // ---- Reading

  textOf(index) {
    return this.#texts[index - this.first] ?? this.#unended;
  }

  lookOf(index) {
    return this.#looks[index - this.first] ?? this.#look;
  }

  /** Null if that is not known: lines before it are missing, and the run has not said how many it wrote in all. */
  numberOf(index) {
    if (index < (this.#gaps[0] ?? Infinity) && (!this.from || this.relative)) return index + 1;
    return this.times && index > (this.#gaps.at(-1) ?? -1) ? this.times.lines - this.end + index + 1 : null;
  }

  /** Null if no such line is loaded. */
  indexOf(number) {
    const candidates = [number - 1, number - 1 + this.end - (this.times?.lines ?? 0)];
    return candidates.find((index) => index >= this.first && index < this.end && this.numberOf(index) === number) ?? null;
  }

  /** {time, exact} of the line with this number. */
  timeOf(number) {
    const mark = this.times.marks.findLast(({ line }) => line <= number);
    return { time: mark.time, exact: mark.line === number || this.times.precision_seconds === 1 };
  }

  /** The lines that no fold hides. */
  rows() {
    const { folds, unseen } = this.outline;
    const rows = [];
    for (let index = this.first, end = this.end; index < end; index += 1) {
      if (!unseen.has(index)) rows.push(index);
      const fold = folds.get(index);
      if (fold && !fold.open) index = Math.max(index, fold.last);
    }
    return rows;
  }

  /** The lines that contain a word, in any case. */
  matches(word) {
    if (!word) return [];
    if (word !== this.#search.word) this.#search = { word, upTo: 0, matches: [] };
    const search = this.#search;
    const wanted = folded(word);
    const has = (index) => folded(plainText(this.textOf(index))).includes(wanted);
    for (search.upTo = Math.max(search.upTo, this.first); search.upTo < this.#complete; search.upTo += 1) {
      if (has(search.upTo)) search.matches.push(search.upTo);
    }
    return has(this.#complete) ? [...search.matches, this.#complete] : search.matches;
  }
}
