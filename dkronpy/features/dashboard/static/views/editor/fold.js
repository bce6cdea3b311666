// A section of the form that is folded away behind its heading, which says what is set there.
import { html, useEffect, useRef } from '../../lib.js';

/** Opens itself when something is `set` in it, or `wrong`. */
export function Fold({ title, words, set, wrong, children }) {
  const box = useRef(null);
  useEffect(() => {
    if (set || wrong) box.current.open = true;
  }, [set, wrong]);
  return html`<details class="card fold" ref=${box}>
    <summary><h2>${title}</h2><span class="small muted">${words}</span></summary>
    <div class="stack">${children}</div>
  </details>`;
}
