// The structure of an output: which lines report errors, and which can be folded. Lines are named by their index.
import { plainText } from './ansi.js';

const GROUP = /^(?:::group::|##\[group\])/;
const GROUP_END = /^(?:::endgroup::|##\[endgroup\])\s*$/;
const SECTION = /(?:\x1b\[0K)?section_(start|end):\d+:[\w.-]+(\[[^\]]*\])?\r(?:\x1b\[0K)?/g;
const FRAME = /^\s+(?:at \S|File ".*", line \d|from \S+:\d+:in )/;
const ERROR = /(?<![\w/.-])(?:errors?|fatal|panic|fail(?:ed|ures?)?|exception|critical|denied|refused)(?![\w/-]|\.\w)/i;
const ERROR_CLASS = /\w(?:Error|Exception)(?::|$)/;
const NO_ERROR = /\b(?:0|no|without) (?:errors?|failed|failures?)\b|\b(?:errors?|failed|failures?)"?\s*[:=]\s*(?:0|null|nil|none|false)\b/gi;

/** Of a series of lines of one kind: how long it must be to fold, and how many lines stay before and after the fold. */
const SERIES = { repeats: { least: 10, before: 1, after: 0 }, frames: { least: 14, before: 2, after: 4 } };

const isError = (text) => ERROR_CLASS.test(text) || (ERROR.test(text) && ERROR.test(text.replace(NO_ERROR, '')));

export class Outline {
  errors = [];
  /** By the line that stays in view: {kind, last, open, stays}. `last` is the last line that it hides. */
  folds = new Map();
  /** Lines that only end a group. */
  unseen = new Set();
  #groups = []; // those that have not ended, the innermost last
  #series = null;
  #previous = null;

  /** Take note of the next complete line. Returns it without the markers of groups. */
  add(index, line) {
    const markers = markersOf(line);
    if (!markers.length) {
      this.#read(index, plainText(line));
      return line;
    }
    this.endSeries(index);
    for (const marker of markers) {
      if (marker.begins) this.#begin(index, marker.stays);
      else this.#end(index);
    }
    const rest = line.replace(GROUP, '').replace(GROUP_END, '').replace(SECTION, '');
    if (!this.folds.has(index) && !plainText(rest).trim()) this.unseen.add(index);
    return rest;
  }

  /** End the repeats or frames before this line, and fold them if they are many. */
  endSeries(index) {
    const series = this.#series;
    this.#series = null;
    this.#previous = null;
    if (!series) return;
    const { least, before, after } = SERIES[series.kind];
    if (index - series.first >= least) this.folds.set(series.first + before - 1, { kind: series.kind, last: index - 1 - after, open: false });
  }

  /** Don't fold the groups that are being written when they end. */
  keepOpen() {
    for (const group of this.#groups) group.stays = true;
  }

  /** Open the folds that hide any line from `first` to `last`. */
  unfold(first, last) {
    for (const [index, fold] of this.folds) {
      if (index < last && fold.last >= first) Object.assign(fold, { open: true, stays: true });
    }
  }

  /** Forget the lines before this one. */
  forget(first) {
    this.errors = this.errors.filter((index) => index >= first);
    this.folds = new Map([...this.folds].filter(([index]) => index >= first));
    this.unseen = new Set([...this.unseen].filter((index) => index >= first));
  }

  #read(index, text) {
    const kind = this.#series?.kind;
    if ((kind === 'frames' && /^\s/.test(text)) || (kind === 'repeats' && text === this.#previous)) return;
    const repeated = text === this.#previous;
    this.endSeries(index);
    this.#previous = text;
    if (repeated) this.#series = { kind: 'repeats', first: index - 1 };
    else if (FRAME.test(text)) this.#series = { kind: 'frames', first: index };
    else if (isError(text)) {
      this.errors.push(index);
      this.keepOpen();
    }
  }

  #begin(index, stays) {
    const group = { kind: 'group', last: Infinity, open: true, stays };
    this.folds.set(index, group);
    this.#groups.push(group);
  }

  #end(index) {
    const group = this.#groups.pop();
    if (group) Object.assign(group, { last: index - 1, open: group.open && group.stays });
  }
}

/** The groups that a line begins and ends. GitHub's are folded; GitLab's stay open, unless they ask otherwise. */
function markersOf(line) {
  if (GROUP.test(line)) return [{ begins: false }, { begins: true, stays: false }]; // these don't nest
  if (GROUP_END.test(line)) return [{ begins: false }];
  if (!line.includes('section_')) return [];
  return [...line.matchAll(SECTION)].map(([, edge, options = '']) => ({ begins: edge === 'start', stays: !options.includes('collapsed=true') }));
}
