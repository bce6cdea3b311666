// Whether the page is visible.
import { signal } from '../lib.js';

const HIDDEN_FOR = 5000; // ms until a page counts as hidden

export const visible = signal(!document.hidden);

let hiding;
document.addEventListener('visibilitychange', () => {
  clearTimeout(hiding);
  if (document.hidden) hiding = setTimeout(() => (visible.value = false), HIDDEN_FOR);
  else visible.value = true;
});

/** Resolves when the page is visible. */
export function shown() {
  return new Promise((done) => {
    const stop = visible.subscribe((is) => is && queueMicrotask(() => done(stop())));
  });
}
