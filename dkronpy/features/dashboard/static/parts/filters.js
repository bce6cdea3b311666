// Filters in the address: a choice, and a text.
import { html, useEffect, useRef, useState } from '../lib.js';
import { route, setQuery } from '../core/router.js';

const PAUSE = 200;

/**
 * `name`: the parameter of the address. `choices`: [value, word] of each. `wordsOf` names a value that is not among them.
 * `also`: other parameters that a choice changes.
 */
export function Choice({ name, label, choices, wordsOf = (value) => value, also = {} }) {
  const value = route.value.query[name] ?? '';
  const all = choices.some(([one]) => one === value) ? choices : [...choices, [value, wordsOf(value)]];
  return html`<select class="input" aria-label=${label} value=${value} onChange=${(event) => setQuery({ [name]: event.target.value, page: '', ...also })}>
    ${all.map(([one, word]) => html`<option key=${one} value=${one}>${word}</option>`)}
  </select>`;
}

/** Applies shortly after the last key. `hint`: what to type, for screen readers. */
export function TextFilter({ name, label, hint, placeholder = label, className = 'when' }) {
  const value = route.value.query[name] ?? '';
  const [text, setText] = useState(value);
  const timer = useRef(0);
  const typed = useRef(value); // what the address has from here
  useEffect(() => () => clearTimeout(timer.current), []);
  useEffect(() => {
    if (value === typed.current) return;
    typed.current = value; // a link was followed
    clearTimeout(timer.current);
    setText(value);
  }, [value]);
  const type = (event) => {
    setText(event.target.value);
    clearTimeout(timer.current);
    timer.current = setTimeout(() => {
      typed.current = event.target.value.trim();
      setQuery({ [name]: typed.current, page: '' });
    }, PAUSE);
  };
  return html`<input class="input ${className}" type="search" placeholder=${placeholder} aria-label=${hint ? `${label}, ${hint}` : label} value=${text} onInput=${type} />`;
}
