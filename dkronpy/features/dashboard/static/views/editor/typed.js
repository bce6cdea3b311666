// Inputs whose text is read as a value: numbers, times, lists and pairs.
import { html, useEffect, useLayoutEffect, useRef, useState } from '../../lib.js';
import { localTime } from '../../core/time.js';

/**
 * @typedef {object} Format
 * @property {Record<string, string>} [input] the attributes of its input; without them, it has a textarea
 * @property {string} [needs] what the user is asked for if the browser can't read the input
 * @property {(value: any) => string} write
 * @property {(text: string, before: any) => any} read `before` is the value so far
 * @property {(text: string) => string} [fault] why the text can't be saved
 * @property {(value: any) => string | undefined} [doubt] an entry that may be meant as several
 */

/** Shows a line break within an entry. */
const BREAK = '↵';

const linesOf = (/** @type {string} */ text) => text.split('\n').map((line) => line.trim()).filter(Boolean);
const inOneLine = (/** @type {unknown} */ text) => String(text).replaceAll('\n', BREAK);
const listOf = (/** @type {unknown} */ items) => (Array.isArray(items) ? items : []);
const pairLine = (/** @type {[string, unknown]} */ [key, value]) => inOneLine(`${key}=${value}`);

/**
 * The entries of a text. A line that is as it was keeps its entry, whose blanks and breaks a line can't hold.
 * @template Entry
 * @param {string} text @param {Entry[]} before @param {(entry: Entry) => string} lineOf @param {(line: string) => Entry} read
 */
function entriesOf(text, before, lineOf, read) {
  const known = new Map(before.map((entry) => [lineOf(entry), entry]));
  return text.split('\n').filter((line) => line.trim()).map((line) => known.get(line) ?? read(line.trim().replaceAll(BREAK, '\n')));
}

/** @param {string} line @returns {[string, string]} */
function readPair(line) {
  const [key, ...value] = line.split('=');
  return [key.trim(), value.join('=').trim()];
}

/** @param {string} text */
function findRepeatedKey(text) {
  const keys = linesOf(text).map((line) => readPair(line)[0]);
  const repeated = keys.find((key, index) => keys.indexOf(key) < index);
  return repeated === undefined ? '' : `has “${repeated}” twice: remove one of them`;
}

/** @type {Record<string, Format>} */
export const FORMATS = {
  number: { input: { type: 'number' }, needs: 'a whole number', write: (value) => String(value ?? ''), read: (text) => (text ? Number(text) : undefined) },
  time: {
    input: { type: 'datetime-local', step: '1', max: '9999-12-31T23:59:59' }, needs: 'a date and a time',
    write: (value) => localTime(value), read: (text) => (text ? new Date(text).toISOString() : undefined),
  },
  hour: { input: { type: 'time', required: 'required' }, needs: 'a time', write: (value) => value, read: (text) => text.slice(0, 5) },
  items: {
    write: (items) => listOf(items).map(inOneLine).join('\n'),
    read: (text, before) => entriesOf(text, listOf(before), inOneLine, (line) => line),
    doubt: (items) => listOf(items).find((item) => /^[^=]+,/.test(item)), // not an LDAP name
  },
  // For names that can contain neither a comma nor a blank.
  words: { write: (items) => listOf(items).join('\n'), read: (text) => text.split(/[\s,;]+/).filter(Boolean) },
  pairs: {
    write: (pairs) => Object.entries(pairs ?? {}).map(pairLine).join('\n'),
    read: (text, before) => Object.fromEntries(entriesOf(text, Object.entries(before ?? {}), pairLine, readPair)),
    fault: findRepeatedKey,
    doubt: (pairs) => Object.entries(pairs ?? {}).map(pairLine).find((line) => /, ?[\w.-]+=/.test(line)),
  },
};

/**
 * The text stays as typed while the input has the focus. A required input that is empty or out of range leaves the value as it is,
 * and `findUnfinished` then keeps the form from being saved.
 * @param {{format: Format, value: any, onValue: (value: any) => void, shared: Record<string, unknown>, rows?: number}} props
 */
export function Typed({ format: { input, needs, write, read, fault }, value, onValue, shared, rows = 3 }) {
  const element = useRef(null);
  const written = write(value);
  const [text, setText] = useState(written);
  useEffect(() => {
    if (document.activeElement !== element.current) setText(written);
  }, [written]);
  useLayoutEffect(() => element.current.setCustomValidity(fault?.(text) ?? ''), [text]);
  const type = (/** @type {{target: HTMLInputElement}} */ { target }) => {
    setText(target.value);
    if (!target.required || target.validity.valid) onValue(read(target.value, value));
  };
  const own = input ? { class: 'input', 'data-needs': needs, ...input } : { class: 'input mono', rows, spellcheck: false };
  return html`<${input ? 'input' : 'textarea'} ...${own} ...${shared} ref=${element} value=${text} onInput=${type} />`;
}

/** The errors of the inputs that show something which is not in the draft, such as a date without a time. The browser gives these no value. */
export function findUnfinished() {
  /** @type {NodeListOf<HTMLInputElement>} */
  const inputs = document.querySelectorAll('form[novalidate] :is(input, textarea):invalid');
  return [...inputs].map(({ dataset, validationMessage }) => ({
    field: dataset.path ?? dataset.partOf ?? '', message: dataset.needs ? `needs ${dataset.needs}` : validationMessage,
  }));
}
