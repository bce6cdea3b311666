// A job's name, typed as people write it. What can't be in a name becomes the job's title.
import { html, useState } from '../../lib.js';
import { Field } from './field.js';

const ALLOWED = /^[\p{Ll}0-9_-]*$/u;

/** The name made from a text; a text without any letter stays as it is, for the server to explain. */
function nameOf(text) {
  if (ALLOWED.test(text)) return text;
  return text.toLowerCase().replace(/[^\p{Ll}0-9_-]+/gu, '-').replace(/^-+|-+$/g, '') || text;
}

export function Name({ form }) {
  const { draft, changeAll } = form;
  const [typed, setTyped] = useState('');
  const own = nameOf(typed) !== draft.name; // it was changed elsewhere, such as in the JSON
  const write = (text = '') => {
    const name = nameOf(text);
    const untitled = !draft.displayname || draft.displayname === typed.trim();
    setTyped(text);
    changeAll({ ...draft, name, ...(untitled ? { displayname: name === text.trim() ? '' : text.trim() } : {}) });
  };
  const made = !own && draft.name !== typed.trim();
  return html`<div class="fields"><${Field} form=${form} field=${{
    path: 'name', label: 'Name', kind: 'text', wide: true, onlyNew: true, required: true, shown: own ? draft.name : typed, write,
    help: made ? `Its name will be ${draft.name}${draft.displayname === typed.trim() ? ', and this its title' : ''}.` : '',
  }} /></div>`;
}
