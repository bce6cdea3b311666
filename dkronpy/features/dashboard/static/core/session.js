// The signed-in user: the token and its permissions.
import { signal } from '../lib.js';

const KEY = 'dkronpy.token';

/** The token, or ''. Stored for this tab, or for this browser if the user chose to stay signed in. */
export const token = signal(sessionStorage.getItem(KEY) ?? localStorage.getItem(KEY) ?? '');

/** Why the user has to sign in: the server's words when it rejected a request, or true after signing out. */
export const locked = signal(false);

/** The answer of `whoami`; null until there is one. */
export const who = signal(null);

/** `found` is the server's answer about the token; see `who`. */
export function signIn(text, stay, found) {
  (stay ? localStorage : sessionStorage).setItem(KEY, text);
  token.value = text;
  who.value = found;
  locked.value = false;
}

/** The server rejected a request with this token. Ignored if another one is in use by now. */
export function refused(asked, message) {
  if (asked === token.value) locked.value = message;
}

export function signOut() {
  sessionStorage.removeItem(KEY);
  localStorage.removeItem(KEY);
  token.value = '';
  who.value = null;
  locked.value = true;
}
