// Shows some thousand lines of a log, and stays at its end until the reader scrolls away. It updates the page in place
// because output can be long and fast.
import { Line, make } from './line.js';

const ROWS = 5000;
const NEAR = 24; // pixels from the end that still count as the end

export class Terminal {
  #log = null;
  #view = null;
  #lines = new Map(); // those on the page, by index
  #rows = []; // their indexes, in order
  #beyond = {}; // the rows just before and after them
  #most = ROWS;
  #end = 0; // the scroll position of the end when it was last scrolled to

  /** on.pick(index, extend): a line's number was clicked. on.earlier(): the reader wants lines before the log. */
  constructor(element, on) {
    this.element = element;
    this.earlier = pager('Show earlier lines', () => (this.#beyond.before === undefined ? on.earlier() : this.reveal(this.#beyond.before)));
    this.later = pager('Show later lines', () => this.reveal(this.#beyond.after));
    this.body = make('div', 'lines');
    element.replaceChildren(this.earlier, this.body, this.later);
    this.#turn(true);
    this.body.addEventListener('click', ({ target, shiftKey }) => {
      const index = Number(target.closest('.line')?.dataset.index);
      if (target.matches('.gutter')) on.pick(index, shiftKey);
      else if (target.matches('.toggle') || (target.closest('.group') && getSelection().isCollapsed)) this.#toggle(index);
    });
    element.addEventListener('scroll', () => this.#noticeScrolling());
    // Lines get their height when they are first shown, so the end moves after it was scrolled to.
    this.sizes = new ResizeObserver(() => this.following && this.#scrollToEnd());
    this.sizes.observe(this.body);
    this.sizes.observe(element);
  }

  close() {
    this.sizes.disconnect();
  }

  /**
   * `view`: {hits, current, isPicked(number), timeOf(number), more}. `hits` are the lines that match, `current` is the one
   * that the reader has stepped to, and `more` says whether lines before the log can be loaded.
   */
  show(log, view) {
    if (log !== this.#log) {
      this.#lines.clear();
      this.#rows = [];
      this.body.replaceChildren();
      this.#turn(true);
    } else if (this.following) {
      this.#noticeScrolling(); // its event comes with the next frame, and drawing would have undone it by then
    }
    this.#log = log;
    this.#view = view;
    this.#draw();
  }

  follow() {
    this.#turn(true);
    this.#draw();
  }

  /** Unfold the lines from `first` to `last`, and scroll to them unless they are in view. */
  reveal(first, last = first) {
    this.#log.outline.unfold(first, last);
    this.#turn(false);
    this.#draw(first);
    const line = this.#lines.get(this.#rows.find((index) => index >= first) ?? this.#rows.at(-1)).element;
    const approach = () => {
      const [inner, outer] = [line, this.element].map((one) => one.getBoundingClientRect());
      if (line.isConnected && (inner.top < outer.top || inner.bottom > outer.bottom)) this.element.scrollTop += inner.top - outer.top - outer.height / 3;
    };
    approach();
    requestAnimationFrame(() => requestAnimationFrame(approach)); // the lines around it have their height by then
    this.element.scrollIntoView({ block: 'nearest' });
  }

  /** Whether to stay at the end. Otherwise the lines in view stay where they are, and more fit below them. */
  #turn(following) {
    if (this.following && !following) this.#most = 2 * ROWS;
    this.following = following;
    this.element.classList.toggle('following', following);
  }

  #noticeScrolling() {
    const { scrollHeight, clientHeight, scrollTop } = this.element;
    const end = scrollHeight - clientHeight; // may have moved since it was scrolled to
    this.#turn(this.later.hidden && scrollTop > (this.following ? Math.min(this.#end, end) : end) - NEAR);
  }

  #scrollToEnd() {
    this.element.scrollTop = this.element.scrollHeight;
    this.#end = this.element.scrollTop;
  }

  #toggle(index) {
    const fold = this.#log.outline.folds.get(index);
    Object.assign(fold, { open: !fold.open, stays: true });
    this.#turn(false);
    this.#draw();
  }

  // ---- Drawing

  /** `wanted`: a line that must be on the page. */
  #draw(wanted) {
    const log = this.#log;
    if (!this.following) log.outline.keepOpen();
    const rows = log.rows();
    const [from, to] = this.#part(rows, wanted);
    this.#rows = rows.slice(from, to);
    this.#beyond = { before: rows[from - 1], after: rows[to] };
    this.earlier.hidden = from === 0 && !this.#view.more;
    this.later.hidden = to >= rows.length;
    this.element.style.setProperty('--digits', String(log.numberOf(log.end - 1) ?? log.end).length);
    this.#place();
    if (this.following) this.#scrollToEnd();
  }

  /** Where the rows on the page begin and end. */
  #part(rows, wanted) {
    if (this.following) return [Math.max(rows.length - ROWS, 0), rows.length];
    const placeOf = (line) => rows.findLastIndex((index) => index <= line);
    let from = Math.max(placeOf(this.#rows[0]), 0);
    if (wanted !== undefined && (placeOf(wanted) < from || placeOf(wanted) >= from + Math.min(this.#most, this.#rows.length + ROWS / 2))) {
      from = Math.max(placeOf(wanted) - ROWS / 2, 0);
      this.#most = ROWS;
    }
    return [from, from + this.#most];
  }

  #place() {
    const log = this.#log;
    const { hits, current, isPicked, timeOf } = this.#view;
    const shown = new Set(this.#rows);
    const [matching, errors] = [hits, log.outline.errors].map((indexes) => new Set(indexes.filter((index) => shown.has(index))));
    for (const [index, line] of this.#lines) {
      if (shown.has(index)) continue;
      line.element.remove();
      this.#lines.delete(index);
    }
    let next = this.body.firstChild;
    for (const index of this.#rows) {
      if (this.#lines.has(index)) next = next.nextSibling;
      else this.body.insertBefore(this.#lines.set(index, new Line(index)).get(index).element, next);
      const number = log.numberOf(index);
      const fold = log.outline.folds.get(index);
      const classes = ['line', fold?.kind, errors.has(index) && 'faulty', matching.has(index) && 'hit', isPicked(number) && 'picked', index === current && 'current'];
      this.#lines.get(index).draw({
        text: log.textOf(index), look: log.lookOf(index), classes: classes.filter(Boolean).join(' '), number, time: timeOf(number),
        fold: fold?.kind, open: fold?.open, hides: fold && Math.max(Math.min(fold.last, log.end - 1) - index, 0),
      });
    }
  }
}

function pager(textContent, onclick) {
  return Object.assign(make('button', 'link'), { type: 'button', hidden: true, textContent, onclick });
}
