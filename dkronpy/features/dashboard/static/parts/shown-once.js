// A secret text that the server gives out once, with a button that copies it.
import { html } from '../lib.js';
import { Copy } from './copy.js';

/** @param {{text: string, onDone: () => void}} props */
export function ShownOnce({ text, onDone }) {
  return html`<pre class="to-send whole" tabindex="0">${text}</pre>
    <div class="actions"><${Copy} text=${text} /><button type="button" class="button" onClick=${onDone}>Done</button></div>`;
}
