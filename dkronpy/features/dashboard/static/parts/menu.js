// A button with a menu of rarely used actions.
import { html, useEffect, useRef } from '../lib.js';
import { Icon } from './icons.js';

/** `children`: links and buttons. A click outside, Escape and choosing one of them close the menu. */
export function Menu({ label, children }) {
  const element = useRef(null);
  const close = () => {
    element.current.open = false;
  };
  useEffect(() => {
    const elsewhere = (event) => !element.current || element.current.contains(event.target) || close();
    document.addEventListener('click', elsewhere);
    return () => document.removeEventListener('click', elsewhere);
  }, []);
  const toSummary = () => element.current.querySelector('summary').focus();
  const chosen = () => {
    toSummary(); // a dialog returns the focus to what had it
    close();
  };
  const leave = (event) => {
    if (event.key !== 'Escape' || !element.current.open) return;
    toSummary();
    close();
  };
  return html`<details class="menu" ref=${element} onKeyDown=${leave}>
    <summary class="button">${label}<${Icon} name="down" /></summary>
    <div class="menu-items" onClickCapture=${chosen}>${children}</div>
  </details>`;
}
