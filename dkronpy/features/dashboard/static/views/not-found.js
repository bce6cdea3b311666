// Shown for unknown addresses.
import { html } from '../lib.js';
import { href } from '../core/router.js';
import { Heading } from '../parts/page.js';

export function NotFound() {
  return html`<${Heading} title="Page not found" /><p>The <a href=${href([])}>overview</a> links to every page.</p>`;
}
