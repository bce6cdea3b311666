// The frame of a question "What if …?". It stays at the lower edge, so the bars above it don't shift.
import { html, useEffect, useState } from '../../lib.js';
import { useLoad } from '../../core/load.js';
import { setQuery } from '../../core/router.js';

const PAUSE = 150; // ms after the last key

/** The parameters of the address without any question. */
export const NO_QUESTION = { move: '', fire: '', to: '', schedule: '', away: '', during: '' };

export const discard = () => setQuery(NO_QUESTION);

/**
 * {data, error, fresh, reload} of `ask(question, signal)`; nothing for a question of null. While the next answer is on its
 * way, the last one about the same `subject` stays, and `fresh` is false.
 */
export function useAnswer(subject, question, ask) {
  const text = JSON.stringify(question);
  const [asked, setAsked] = useState(text);
  useEffect(() => {
    const timer = setTimeout(() => setAsked(text), PAUSE);
    return () => clearTimeout(timer);
  }, [text]);
  const { data: answer, reload } = useLoad(async (signal) => (question
    ? ask(question, signal).then((data) => ({ subject, text, data }), (error) => ({ subject, text, error })) : {}), [asked]);
  const { data, error } = question && answer?.subject === subject ? answer : {};
  return { data, error, fresh: answer?.text === text, reload };
}

/** `fault`: why the fields are no question. It is shown in place of the answer to the last one. */
export function Panel({ title, fields, actions, answer: { error, fresh }, fault, children }) {
  useEffect(() => {
    const escape = (event) => event.key === 'Escape' && !document.querySelector('dialog[open]') && discard();
    addEventListener('keydown', escape);
    return () => removeEventListener('keydown', escape);
  }, []);
  const why = fault || (error && (error.errors?.[0]?.message ?? error.message));
  return html`<section class="tl-panel" aria-label="What if">
    <div class="stack-small"><h2>${title}</h2><div class="tl-fields">${fields}</div></div>
    <div class="tl-answer" role="status" aria-busy=${!fresh && !fault} tabindex="0">${why ? html`<p class="tone-warn">${why[0].toUpperCase()}${why.slice(1)}</p>` : children}</div>
    <div class="tl-actions">${actions}</div>
  </section>`;
}
