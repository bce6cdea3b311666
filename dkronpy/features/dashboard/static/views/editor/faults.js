// The list of errors after saving failed, each linked to its field.
import { html, useLayoutEffect, useRef, useState } from '../../lib.js';

/** Gets the focus after each `attempt`. `onElsewhere` opens the JSON for errors without a field in the form. */
export function Faults({ errors, attempt, onElsewhere, title = 'Not saved.' }) {
  const box = useRef(null);
  useLayoutEffect(() => box.current.focus(), [attempt]);
  const [labels, setLabels] = useState({}); // read after the form is drawn, because some errors get their place only then
  useLayoutEffect(() => setLabels(Object.fromEntries(errors.map(({ field }) => [field, labelOf(field)]))), [errors]);
  const lead = (path) => () => leadTo(path) || onElsewhere();
  return html`<div class="error-box" role="alert" tabindex="-1" ref=${box}>${errors.some(({ inDoubt }) => inDoubt) ? 'No answer: this may have worked, or not.' : title}
    <ul>${errors.map(({ field, message }) => html`<li key=${field + message}>${field
      ? html`<button type="button" class="link" onClick=${lead(field)}>${labels[field] ?? field}</button>: ` : ''}${message}</li>`)}</ul></div>`;
}

/** What the form calls the value at a path, such as "Parameter 2, Name". One that is only in the JSON keeps its path. */
function labelOf(path) {
  const place = placeOf(path);
  const around = place?.closest('[role=group], fieldset:not(.entry)');
  const own = place?.ariaLabel ?? (place?.labels?.[0] ?? place?.parentElement.querySelector(':scope > label'))?.textContent;
  const label = (['radio', 'checkbox', undefined].includes(place?.type) && (around?.ariaLabel ?? around?.querySelector('legend')?.textContent)) || own;
  return [place?.closest('.entry.box')?.querySelector('legend').textContent, label?.replace(' (required)', '')].filter(Boolean).join(', ') || path;
}

/** Focus the element for the value at a path, and unfold what it is in. Returns whether there is one. */
export function leadTo(path) {
  const place = placeOf(path);
  for (let fold = place?.closest('details'); fold; fold = fold.parentElement.closest('details')) fold.open = true;
  place?.focus();
  return place !== null;
}

/** Find the element for the value at a path, or for the closest parent that has one. */
function placeOf(path) {
  for (let at = path; at; at = at.slice(0, Math.max(at.lastIndexOf('.'), 0))) {
    const found = [...document.querySelectorAll('.editor [data-path]')].filter((one) => one.dataset.path === at);
    const place = found.find((one) => one.ariaInvalid === 'true') ?? found[0];
    if (place) return place;
  }
  return null;
}
