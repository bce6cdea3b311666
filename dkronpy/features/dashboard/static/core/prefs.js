// The viewer's preferences, stored in their browser.
import { effect, signal } from '../lib.js';

function kept(name, choices) {
  const key = `dkronpy.${name}`;
  const stored = localStorage.getItem(key);
  const found = signal(choices.includes(stored) ? stored : choices[0]);
  effect(() => localStorage.setItem(key, found.value));
  return found;
}

/** 'auto' follows the system. */
export const theme = kept('theme', ['auto', 'light', 'dark']);

/** Whose time zone is used for times: the viewer's, or each job's own. */
export const clock = kept('clock', ['viewer', 'job']);

/** Whether the lines of an output have time stamps. */
export const stamps = kept('stamps', ['hidden', 'shown']);

effect(() => {
  document.documentElement.dataset.theme = theme.value;
});
