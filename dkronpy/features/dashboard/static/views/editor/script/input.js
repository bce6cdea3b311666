// The input for a script: a textarea until the editor has loaded, and for good if it doesn't.
import { html, useEffect, useLayoutEffect, useRef, useState } from '../../../lib.js';

/**
 * @typedef {object} Props
 * @property {string} value
 * @property {(text: string) => void} onValue
 * @property {Record<string, string>} shared the attributes that `Field` gives to its input
 * @property {boolean} [focused] whether it takes the focus when it appears
 */

/** @param {Props} props */
export function ScriptInput({ value, onValue, shared, focused }) {
  const plain = useRef(null);
  const [module, setModule] = useState(null);
  useLayoutEffect(() => void (focused && plain.current.focus()), []);
  useEffect(() => void import('./code-view.js').then(setModule, () => setModule(false)), []);
  const cursor = plain.current && document.activeElement === plain.current ? plain.current.selectionEnd : undefined;
  if (module) return html`<${Code} mount=${module.mount} cursor=${cursor} value=${value} onValue=${onValue} shared=${shared} />`;
  return html`<textarea ref=${plain} class="input script-plain" wrap="off" spellcheck=${false} autocapitalize="off" ...${shared} value=${value}
      onInput=${() => onValue(plain.current.value)}></textarea>
    ${module === false && html`<p class="small muted">The editor didn’t load, so the script has no colours.</p>`}`;
}

const KEYS = 'Tab indents. Esc, then Tab, leaves the script.';

/** `cursor`: where it was in the textarea, if that had the focus. @param {Props & {mount: typeof import('./code-view.js').mount, cursor?: number}} props */
function Code({ mount, cursor, value, onValue, shared }) {
  const box = useRef(null);
  const editor = useRef(null);
  const write = useRef(null);
  write.current = onValue;
  const invalid = shared['aria-invalid'] ?? 'false';
  useLayoutEffect(() => {
    editor.current = mount(box.current.firstChild, value, (text) => write.current(text));
    if (cursor !== undefined) editor.current.focus(cursor);
    return editor.current.close;
  }, []);
  useLayoutEffect(() => editor.current.show(value, { 'aria-label': 'Script', 'aria-description': KEYS, 'aria-invalid': invalid }), [value, invalid]);
  // The dashboard's shortcuts can't see that a key was pressed in a shadow root's text, so they don't get it.
  return html`<div ref=${box} class="script-editor" id=${shared.id} data-path=${shared['data-path']} data-invalid=${invalid} tabindex="-1"
      onFocus=${() => editor.current.focus()} onKeyDown=${(/** @type {Event} */ event) => event.stopPropagation()}>
    <div></div><p class="small muted" aria-hidden="true">${KEYS}</p></div>`;
}
