// Addresses that have a name: the viewer's own, stored in their browser, and those for everybody, stored by the servers.
import { computed, effect, signal } from '../lib.js';
import { may } from './access.js';
import { ask, get } from './api.js';
import { connection } from './live.js';
import { href, linkTo, route } from './router.js';
import { visible } from './visible.js';

const PREFIX = 'dkronpy.view.';

const inBrowser = () => Object.entries(localStorage).filter(([key, address]) => key.startsWith(PREFIX) && address.startsWith('#/'))
  .map(([key, address]) => ({ name: key.slice(PREFIX.length), address, shared: false }));

const own = signal(inBrowser());
addEventListener('storage', () => (own.value = inBrowser())); // from other tabs

const sharedViews = signal([]);

/** Why the views for everybody may be missing or old; null if they are not. */
export const sharedFault = signal(null);

/** All views as {name, address, shared}, by name. */
export const savedViews = computed(() => [...own.value, ...sharedViews.value].sort((a, b) => a.name.localeCompare(b.name)));

/** The address of the view that is open. */
export const here = computed(() => href(route.value.path, route.value.query));

/** The link to the view that is open. */
export const linkHere = () => linkTo(route.value.path, route.value.query);

export function loadShared() {
  return get('views').then((views) => {
    sharedViews.value = views.map((view) => ({ ...view, shared: true }));
    sharedFault.value = null;
  }, (error) => (sharedFault.value = error));
}

effect(() => {
  if (!may('view')) sharedViews.value = [];
  else if (visible.value && connection.value === 'live') loadShared();
});

/** Save a view. Without an address, delete it. */
export async function putView({ name, shared }, address) {
  if (shared) {
    await ask(address ? 'PUT' : 'DELETE', `views/${encodeURIComponent(name)}`, { body: address && { address } });
    await loadShared();
    return;
  }
  if (address) localStorage.setItem(PREFIX + name, address);
  else localStorage.removeItem(PREFIX + name);
  own.value = inBrowser();
}
