// The signed-in user: the token and its permissions. All tabs of a cluster's dashboard have the same user.
import { batch, signal } from '../lib.js';
import { setQuery } from './router.js';

/** A proxy may serve several clusters under one host name, whose pages share the browser's storage. */
const PREFIX = new URL('..', document.baseURI).pathname.slice(0, -1);
const TOKEN = `dkronpy.token${PREFIX}`;
/** The user's name. The browser has that of the present user, and a tab that of the user whose token it keeps. */
const PERSON = `dkronpy.person${PREFIX}`;

/** The present user, as far as this page knows; null if there is none. */
let person = localStorage.getItem(PERSON);
if (sessionStorage.getItem(PERSON) !== person) sessionStorage.removeItem(TOKEN); // its user has signed out in another tab

/** The token, or ''. Stored for this tab, or for this browser if the user chose to stay signed in. */
export const token = signal(localStorage.getItem(TOKEN) ?? sessionStorage.getItem(TOKEN) ?? '');

/** Why the user has to sign in: the server's words when it rejected a request, or true after signing out. */
export const locked = signal(false);

/** The answer of `whoami`; null until there is one. */
export const who = signal(null);

/** How often the user's roles have changed while the page was open. */
export const roleChanges = signal(0);

/** Whether the page has had a user. Then it holds their data, dialogs and messages, so the next one gets a new page. */
let used = false;

/** `found` is the server's answer about the token; see `who`. */
export function signIn(text, stay, found) {
  forgetToken();
  (stay ? localStorage : sessionStorage).setItem(TOKEN, text);
  announce(found.name);
  if (used) {
    restart();
    return;
  }
  batch(() => {
    token.value = text;
    locked.value = false;
    identified(found);
  });
}

/** The server has said who the user is. */
export function identified(found) {
  const known = who.peek();
  if (known && known.name !== found.name) { // a session or a proxy names somebody else
    restart();
    return;
  }
  used = true;
  if (!known && found.tokens) announce(found.name);
  if (JSON.stringify(known) === JSON.stringify(found)) return;
  who.value = found;
  if (known && JSON.stringify(known.roles) !== JSON.stringify(found.roles)) roleChanges.value += 1;
}

/** The server rejected a request with this token. Ignored if another one is in use by now.
 * The first refusal counts, because it cuts off the answers to other requests. */
export function refused(asked, message) {
  if (asked === token.value && !locked.peek()) locked.value = message;
}

export function forgetToken() {
  sessionStorage.removeItem(TOKEN);
  localStorage.removeItem(TOKEN);
}

/** Sign out in all tabs. */
export function signOut() {
  forgetToken();
  localStorage.removeItem(PERSON);
  person = null;
  lock();
}

function announce(name) {
  person = name;
  sessionStorage.setItem(PERSON, name);
  localStorage.setItem(PERSON, name);
}

function lock() {
  batch(() => {
    token.value = '';
    who.value = null;
    locked.value = true;
    setQuery({ dialog: '' });
  });
}

function restart() {
  lock();
  setTimeout(() => location.reload()); // by then, no form is left that could hold the page
}

/** Follow another tab in which somebody has signed out or in. */
function follow() {
  const present = localStorage.getItem(PERSON);
  if (present === person) return adoptToken();
  person = present;
  sessionStorage.removeItem(TOKEN);
  return present === null ? lock() : restart();
}

/** Use the token with which the same user has signed in again in another tab, to stay. */
function adoptToken() {
  const kept = localStorage.getItem(TOKEN);
  if (kept === null || kept === token.peek()) return;
  sessionStorage.removeItem(TOKEN);
  if (locked.peek()) restart();
  else token.value = kept;
}
addEventListener('storage', follow);
addEventListener('pageshow', follow); // a page that the browser has kept for Back gets no events meanwhile
