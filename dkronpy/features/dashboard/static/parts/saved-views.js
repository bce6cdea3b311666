// The saved views in the menu, and the button that saves or shares the one that is open.
import { html } from '../lib.js';
import { here, savedViews } from '../core/saved-views.js';
import { openDialog } from './dialog.js';
import { Icon } from './icons.js';
import { lazy } from './lazy.js';

const SaveDialog = lazy(() => import('../views/search/save.js'), 'SaveDialog');

export const askToSave = () => openDialog(SaveDialog);

export const iconOfView = ({ shared }) => (shared ? 'people' : 'bookmark');

export const audienceOf = ({ shared }) => (shared ? 'for everybody' : 'for me');

export function SavedViews() {
  const open = savedViews.value.some(({ address }) => address === here.value);
  return html`<div class="saved-views" role="group" aria-label="Saved views">
    ${savedViews.value.map((view) => html`<a key=${`${view.shared} ${view.name}`} href=${view.address} title="${view.name}, ${audienceOf(view)}"
        aria-current=${view.address === here.value ? 'true' : undefined}><${Icon} name=${iconOfView(view)} /><bdi>${view.name}</bdi></a>`)}
    <button type="button" onClick=${askToSave}><${Icon} name=${open ? 'pencil' : 'plus'} />${open ? 'Share or rename view' : 'Share or save view'}</button>
  </div>`;
}
