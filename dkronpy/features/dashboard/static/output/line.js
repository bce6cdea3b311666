// The element of one line of output. It only gets text nodes: nothing a job writes can become an element. Numbers, times
// and the words on folds are attributes that the style sheet shows, so they are not copied with the text.
import { pieces, PLAIN } from './ansi.js';

const HIDES = { group: ['line', 'lines'], repeats: ['repeat', 'repeats'], frames: ['more line', 'more lines'] };

export class Line {
  #drawn = {};

  constructor(index) {
    this.element = make('div', 'line');
    this.element.dataset.index = index;
    this.gutter = this.element.appendChild(make('span', 'gutter'));
    this.text = this.element.appendChild(make('span', 'text'));
  }

  /** Change what differs from the last time. `fold`: the kind of fold that begins here; it hides `hides` lines unless it is `open`. */
  draw(next) {
    const { text, look, classes, number, time, fold, open, hides } = next;
    const drawn = this.#drawn;
    this.#drawn = next;
    if (text !== drawn.text) this.text.replaceChildren(...pieces(text, look).pieces.map(span));
    if (classes !== drawn.classes) this.element.className = classes;
    if (number !== drawn.number) this.gutter.dataset.number = number ?? '';
    if (time !== drawn.time) this.gutter.dataset.time = time;
    if (!fold || (open === drawn.open && hides === drawn.hides)) return;
    this.button ??= this.element.appendChild(make('button', 'toggle'));
    this.button.dataset.words = `${hides.toLocaleString('en')} ${HIDES[fold][hides === 1 ? 0 : 1]}`;
    this.button.ariaLabel = `${this.text.textContent.trim()}: ${this.button.dataset.words}`;
    this.button.ariaExpanded = String(open);
  }
}

export function make(tag, className) {
  return Object.assign(document.createElement(tag), { className });
}

function span({ text, look }) {
  if (look === PLAIN) return document.createTextNode(text);
  const element = document.createElement('span');
  element.textContent = text;
  const reverse = look.flags.includes('reverse');
  const [fg, bg] = reverse ? [look.bg ?? 7, look.fg ?? 0] : [look.fg, look.bg];
  element.className = look.flags.filter((flag) => flag !== 'reverse').join(' ');
  paint(element, 'fg', 'color', fg);
  paint(element, 'bg', 'backgroundColor', bg);
  return element;
}

function paint(element, prefix, property, color) {
  if (typeof color === 'number') element.classList.add(`${prefix}${color % 8}`);
  else if (color) element.style[property] = color;
}
