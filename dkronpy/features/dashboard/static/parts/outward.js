// Links that users have written, to other sites. They open in a new tab.
import { html } from '../lib.js';

/** The address that a text is, if it has one of these protocols; otherwise null. */
export function addressIn(text, protocols = ['http:', 'https:']) {
  if (!URL.canParse(text)) return null;
  const url = new URL(text);
  return protocols.includes(url.protocol) ? url.href : null;
}

export function Outward({ to, children }) {
  return html`<a href=${to} title=${to} target="_blank" rel="noreferrer">${children}</a>`;
}
