// A button that copies a text.
import { html } from '../lib.js';
import { attempt } from './dialog.js';
import { Icon } from './icons.js';

/** Browsers only offer the clipboard to pages from this machine or over TLS. Others can answer the copy command. */
function write(text) {
  if (navigator.clipboard) return navigator.clipboard.writeText(text).catch(() => false);
  const fill = (event) => {
    event.preventDefault();
    event.clipboardData.setData('text/plain', text);
  };
  document.addEventListener('copy', fill);
  const copied = document.execCommand('copy');
  document.removeEventListener('copy', fill);
  return copied;
}

/** Copy a text, and say how it went. */
export function copy(text) {
  return attempt(async () => {
    if ((await write(text)) === false) throw new Error('The browser doesn’t allow that. Select the text to copy it.');
  }, 'Copied.');
}

export function Copy({ text, label = 'Copy' }) {
  return html`<button type="button" class="button" onClick=${() => copy(text)}><${Icon} name="copy" />${label}</button>`;
}
