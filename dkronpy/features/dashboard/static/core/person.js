// The name under which the user takes and silences failures.
import { effect, signal } from '../lib.js';
import { who } from './session.js';

const KEY = 'dkronpy.name';

/** The name that the user has given, kept in their browser. It only counts on a server without sign-in. */
export const givenName = signal(localStorage.getItem(KEY) ?? '');
effect(() => localStorage.setItem(KEY, givenName.value));

export const isSignedIn = () => Boolean(who.value?.tokens);

/** The user's name; '' if they have neither signed in nor given one. */
export const myName = () => (isSignedIn() ? who.value.name : givenName.value);
