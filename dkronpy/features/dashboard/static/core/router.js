// The current view, from the part of the address after `#`. Every view has a link.
import { signal } from '../lib.js';
import { fromDkron } from './bookmarks.js';

/** {path: ['jobs', 'NAME'], query: {tab: 'runs'}} */
export const route = signal(read());

// Each entry of the browser's history knows its place, so that a step away from a view can be taken back and repeated.
let place = history.state?.place ?? 0;
history.replaceState({ place }, '');

let mayLeave = null;

addEventListener('hashchange', async () => {
  const to = history.state?.place ?? place + 1; // a link makes a new entry
  history.replaceState({ place: to }, '');
  const step = to - place;
  if (mayLeave && step) {
    history.go(-step);
    if (!(await mayLeave())) return;
    mayLeave = null;
    history.go(step);
    return;
  }
  place = to;
  route.value = read();
});

/** Until the returned function is called, another view only opens once `ask()` has resolved to true. */
export function holdView(ask) {
  mayLeave = ask;
  return () => {
    if (mayLeave === ask) mayLeave = null;
  };
}

/** The view in the address. An address of Dkron's is replaced first. */
function read() {
  const ours = fromDkron(parse());
  if (ours) history.replaceState(history.state, '', href(ours.path, ours.query));
  return parse();
}

function parse() {
  const [path, query = ''] = location.hash.replace(/^#\/?/, '').split('?');
  return {
    path: path.split('/').filter(Boolean).map(decode),
    query: Object.fromEntries(new URLSearchParams(query)),
  };
}

function decode(text) {
  try {
    return decodeURIComponent(text);
  } catch {
    return text; // a % that somebody typed
  }
}

/** The address of a view: `href(['jobs', name], {tab: 'runs'})`. null and '' are left out of the query. */
export function href(path, query = {}) {
  const kept = Object.entries(query).filter(([, value]) => value !== null && value !== undefined && value !== '');
  const text = new URLSearchParams(kept).toString();
  return `#/${path.map(encodeURIComponent).join('/')}${text ? `?${text}` : ''}`;
}

/** The whole address of a view, to send to somebody. */
export const linkTo = (path, query) => new URL(href(path, query), location.href).href;

export function go(path, query) {
  location.hash = href(path, query);
}

/** Go to a view without adding to the browser's history, unless the user has just left this one. */
export function replace(path, query) {
  if (href(read().path) === href(route.peek().path)) rewrite(path, query);
}

/** Go to the present address of the same view. It keeps its query. */
export const redirect = (path) => replace(path, read().query);

function rewrite(path, query) {
  history.replaceState(history.state, '', href(path, query));
  route.value = read();
}

/** Change the query of this view. */
export function setQuery(changes) {
  const { path, query } = read(); // `route` may not have followed the address yet
  rewrite(path, { ...query, ...changes });
}
