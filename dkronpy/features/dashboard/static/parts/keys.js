// The list of keys.
import { html } from '../lib.js';
import { helping, KEYS } from '../core/keys.js';
import { Dialog } from './dialog.js';

export function Keys() {
  const close = () => (helping.value = false);
  return helping.value && html`<${Dialog} title="Keys" onClose=${close}>
    <dl class="facts">${KEYS.map(([key, does]) => html`<dt key=${key}><kbd>${key}</kbd></dt><dd>${does}</dd>`)}</dl>
    <div class="actions"><button type="button" class="button" onClick=${close}>Close</button></div>
  <//>`;
}
