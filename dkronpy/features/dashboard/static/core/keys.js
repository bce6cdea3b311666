// Keys that work in every view: / or Ctrl+K to search, j and k for the rows, ? for the list of keys.
import { signal } from '../lib.js';

/** Whether the list of keys is shown. */
export const helping = signal(false);

/** The search that is open, or null. Each is a new object, because the browser tells late that an earlier one was closed. */
export const searching = signal(null);

export const openSearch = () => (searching.value = {});

/** What each key does, for that list. */
export const KEYS = [
  ['/', 'search everything'], ['Ctrl+K', 'the same, also from a field (⌘K on a Mac)'], ['j', 'next row'], ['k', 'previous row'], ['Enter', 'open the row'],
  ['e', 'next error in an output'], ['Shift+E', 'previous error'], ['?', 'this list'],
];

const shown = (selector) => [...document.querySelectorAll(`#main ${selector}`)].filter((one) => one.checkVisibility({ visibilityProperty: true }));

function step(by) {
  const rows = shown('a.opens');
  const at = rows.indexOf(document.activeElement?.closest('tr, li')?.querySelector('a.opens'));
  rows[at < 0 ? 0 : Math.min(Math.max(at + by, 0), rows.length - 1)]?.focus();
}

const ACTIONS = {
  '/': openSearch,
  j: () => step(1),
  k: () => step(-1),
  e: () => shown('[data-key="e"]')[0]?.click(),
  E: () => shown('[data-key="E"]')[0]?.click(),
  '?': () => (helping.value = true),
};

/** The key of `ACTIONS` that an event stands for, if any. */
function keyOf({ key, target, ctrlKey, metaKey, altKey, shiftKey }) {
  if (altKey || !document.getElementById('main')) return undefined; // nobody is signed in without it
  if (ctrlKey || metaKey) return key?.toLowerCase() === 'k' && !shiftKey && (searching.value || !target.closest?.('dialog[open]')) ? '/' : undefined;
  if (target.closest?.('dialog:not([open])')) return key; // a closed dialog keeps the focus until the next frame
  return target.closest?.('input, textarea, select, [contenteditable], dialog') ? undefined : key;
}

addEventListener('keydown', (event) => {
  const action = ACTIONS[keyOf(event)];
  if (!action) return;
  event.preventDefault();
  action();
});
