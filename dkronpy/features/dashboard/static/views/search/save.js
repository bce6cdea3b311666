// The dialog that copies the link to the open view, saves it under a name, renames it or deletes it.
import { html, useState } from '../../lib.js';
import { may } from '../../core/access.js';
import { here, linkHere, putView, savedViews, sharedFault } from '../../core/saved-views.js';
import { Copy } from '../../parts/copy.js';
import { Dialog, toast } from '../../parts/dialog.js';
import { Failure } from '../../parts/page.js';

const LONGEST = 64;

const mayChange = (view) => !view.shared || may('edit-all');
const same = (one, other) => one.name === other?.name && one.shared === other.shared;

export function SaveDialog({ onClose }) {
  const [old] = useState(() => savedViews.value.find((view) => view.address === here.value && mayChange(view)));
  const [name, setName] = useState(old?.name ?? '');
  const [shared, setShared] = useState(old?.shared ?? false);
  const [fault, setFault] = useState(null);
  const view = { name: name.trim(), shared };
  const replaces = !same(view, old) && savedViews.value.some((other) => same(view, other));
  const finish = (work, done) => work.then(() => {
    toast(done);
    onClose();
  }, setFault);
  const write = async () => {
    await putView(view, here.value);
    if (old && !same(view, old)) await putView(old);
  };
  const save = (event) => {
    event.preventDefault();
    return finish(write(), `Saved “${view.name}” ${shared ? 'for everybody' : 'in this browser'}.`);
  };
  const error = fault ?? sharedFault.value;
  return html`<${Dialog} title="Share or ${old ? 'rename' : 'save'} this view" onClose=${onClose}>
    <form class="stack save-view" onSubmit=${save}>
      ${error && html`<${Failure} error=${error} />`}
      <div class="row"><input class="input grow" readonly aria-label="Link" value=${linkHere()} onFocus=${(event) => event.target.select()} />
        <${Copy} text=${linkHere()} label="Copy link" /></div>
      <div><label for="view-name">Name in the menu</label>
        <input id="view-name" class="input" required autofocus autocomplete="off" dir="auto" maxlength=${LONGEST} pattern="[^\\/]*[^\\/.\\s][^\\/]*"
          title="Words, without a slash" value=${name} onInput=${(event) => setName(event.target.value)} /></div>
      ${may('edit-all') && html`<fieldset class="modes"><legend>Who sees it</legend>
        ${[false, true].map((one) => html`<label key=${one} class="mode"><input type="radio" name="audience" checked=${shared === one}
          onChange=${() => setShared(one)} /><span>${one ? 'Everybody' : 'Only me'}</span></label>`)}</fieldset>`}
      <p class="muted" role="status">${shared ? 'Everybody gets it in their menu.' : 'It is kept in this browser.'}
        ${replaces && ` It replaces the other view of this name ${shared ? 'for everybody' : 'in this browser'}.`}</p>
      <div class="actions">
        ${old && html`<button type="button" class="button danger" onClick=${() => finish(putView(old), `Deleted “${old.name}”.`)}>Delete</button><span class="grow"></span>`}
        <button type="button" class="button" onClick=${onClose}>Close</button>
        <button type="submit" class="button primary">${replaces ? 'Replace' : 'Save'}</button></div>
    </form>
  <//>`;
}
