// The search over everything: its button and its field. They come with the page, so that no key is lost while the rest loads.
import { html, useRef, useState } from '../lib.js';
import { openSearch, searching } from '../core/keys.js';
import { Dialog } from './dialog.js';
import { Icon } from './icons.js';
import { lazy } from './lazy.js';

const LONGEST = 200;

const Results = lazy(() => import('../views/search/results.js'), 'Results');

export function SearchButton() {
  return html`<button type="button" class="search-button" aria-haspopup="dialog" aria-keyshortcuts="/ Control+K Meta+K" onClick=${openSearch}>
    <${Icon} name="search" /><span class="roomy">Search</span><kbd aria-hidden="true">/</kbd></button>`;
}

export function Search() {
  return searching.value && html`<${SearchDialog} key=${searching.value} search=${searching.value} />`;
}

function SearchDialog({ search }) {
  const field = useRef(null);
  const [text, setText] = useState('');
  const [entered, setEntered] = useState(false); // Enter waits for the results
  const [active, setActive] = useState(undefined);
  const close = () => {
    field.current?.closest('dialog').close(); // at once, so that what follows can take the focus
    if (searching.value === search) searching.value = null;
  };
  const type = (event) => {
    setText(event.target.value);
    setEntered(false);
  };
  const submit = (event) => {
    event.preventDefault();
    setEntered(true);
  };
  return html`<${Dialog} title="Search" onClose=${close}>
    <form class="finder" onSubmit=${submit}>
      <${Icon} name="search" />
      <input ref=${field} role="combobox" aria-label="Search everything" aria-autocomplete="list" aria-controls="results" aria-expanded="true"
        aria-activedescendant=${active} placeholder="Jobs, runs, outputs, nodes, actions…" maxlength=${LONGEST} autofocus autocomplete="off"
        autocapitalize="off" spellcheck=${false} enterkeyhint="go" dir="auto" onInput=${type} />
      <button type="button" class="button plain" aria-label="Close" onClick=${close}><${Icon} name="cross" /></button>
    </form>
    <${Results} field=${field} text=${text.trim()} entered=${entered} onIdle=${() => setEntered(false)} onActive=${setActive} onClose=${close} />
  <//>`;
}
