// The name under which the user acknowledges and silences failures, and the names of others.
import { effect, signal } from '../lib.js';
import { who } from './session.js';

const KEY = 'dkronpy.name';

/** The name that the user has given, kept in their browser. It only counts on a server without sign-in. */
export const givenName = signal(localStorage.getItem(KEY) ?? '');
effect(() => localStorage.setItem(KEY, givenName.value));

export const isSignedIn = () => Boolean(who.value?.tokens);

/** The user's name; '' if they have neither signed in nor given one. */
export const myName = () => (isSignedIn() ? who.value.name : givenName.value);

/** The name that a server without sign-in records for everybody. With sign-in, it could be that of a token. */
const ANONYMOUS = 'api';
const SOMEONE = 'someone';
const isKnown = (name) => Boolean(name) && (name !== ANONYMOUS || isSignedIn());

/** Who did something, given the name that the server has recorded. */
export const personOf = (name) => (isKnown(name) ? name : SOMEONE);

/** The reverse of `personOf`. */
export const recordedName = (person) => (person === SOMEONE && !isSignedIn() ? ANONYMOUS : person);

/** ' by ann', to follow a verb; '' if nobody knows who it was. */
export const byPerson = (name) => (isKnown(name) ? ` by ${name}` : '');
