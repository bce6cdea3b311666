// Dialogs and notifications.
import { effect, html, signal, useLayoutEffect, useRef } from '../lib.js';
import { UNREACHABLE } from '../core/api.js';
import { connection } from '../core/live.js';
import { Icon } from './icons.js';

const toasts = signal([]);
let last = 0;

/** Show a notification. `bad` ones stay until they are closed, or until there is good news `about` the same thing.
 * With `undo`, it has a button that calls this, and stays longer.
 * @param {string} text @param {() => Promise<unknown>} [undo] */
export function toast(text, bad = false, about = '', undo = undefined) {
  const id = ++last;
  if (!bad || about) solved((one) => one.about === about);
  toasts.value = [...toasts.peek().slice(-4), { id, text, bad, about, undo }];
  if (!bad) setTimeout(() => close(id), undo ? 20_000 : 5000);
}

/** Take away the bad notifications that `fits` is true of. */
const solved = (fits) => (toasts.value = toasts.peek().filter((one) => !(one.bad && fits(one))));

/** Run an action and show how it went. Returns its result, or undefined if it failed. */
export async function attempt(action, done) {
  const about = String(action); // each click makes a new function, but with the same text
  try {
    const result = await action();
    solved((one) => one.about === about);
    if (done) toast(done, false, about);
    return result;
  } catch (error) {
    toast(error.message, true, about);
    return undefined;
  }
}

effect(() => {
  const unanswered = ({ text }) => text.includes(UNREACHABLE);
  if (connection.value !== 'live' || !toasts.peek().some(unanswered)) return;
  solved(unanswered);
  toast('The server is back. Check whether your last change was made.', false, 'connection');
});

const close = (id) => (toasts.value = toasts.value.filter((one) => one.id !== id));

const dialogs = signal(0);

/** While a dialog is open, it shows them, because the page behind it takes no clicks. The errors that it has caused and shown go with it. */
export function Toasts({ inDialog = false }) {
  const shown = inDialog || !dialogs.value ? toasts.value : [];
  const seen = useRef(null);
  seen.current = shown;
  useLayoutEffect(() => {
    const earlier = last;
    return () => inDialog && solved((one) => one.id > earlier && seen.current.includes(one));
  }, []);
  return html`<div class="toasts" role="status" aria-live="polite">
    ${shown.map((/** @type {{id: number, text: string, bad: boolean, undo?: () => Promise<unknown>}} */ { id, text, bad, undo }) => html`<div key=${id} class="toast ${bad ? 'bad' : ''}">
      <span class="grow">${text}</span>
      ${undo && html`<button type="button" onClick=${() => { close(id); return undo(); }}><strong>Undo</strong></button>`}
      <button type="button" aria-label="Close" onClick=${() => close(id)}><${Icon} name="cross" /></button>
    </div>`)}
  </div>`;
}

/** Whether a mouse event is on a dialog's backdrop. Its padding is the same element. */
function isOutside({ target, currentTarget: dialog, clientX: x, clientY: y }) {
  const { left, right, top, bottom } = dialog.getBoundingClientRect();
  return target === dialog && (x < left || x > right || y < top || y > bottom);
}

/** A modal dialog; Escape and its buttons close it. So does a click beside it, until something is entered. */
export function Dialog({ title, onClose, children }) {
  const element = useRef(null);
  useLayoutEffect(() => {
    const dialog = element.current;
    dialog.showModal();
    dialogs.value += 1;
    return () => {
      dialog.close(); // restores the focus
      dialogs.value -= 1;
    };
  }, []);
  const closed = (event) => event.target.isConnected && onClose(); // once it is removed, `onClose` would act on the next view
  const state = useRef({ pressedOutside: false, entered: false }).current;
  return html`<dialog ref=${element} aria-label=${title} onClose=${closed} onInput=${({ target }) => (state.entered ||= !target.closest('.finder'))}
      onMouseDown=${(event) => (state.pressedOutside = isOutside(event))} onClick=${(event) => state.pressedOutside && isOutside(event) && !state.entered && onClose()}>
    <div class="stack"><h2>${title}</h2>${children}</div>
    <${Toasts} inDialog />
  </dialog>`;
}

const opened = signal(null);

/** Open a dialog with these properties. It stays open if the row with its button disappears. */
export const openDialog = (component, props) => (opened.value = { component, props });

export function OpenedDialog() {
  const shown = opened.value;
  const close = () => opened.value === shown && (opened.value = null); // the next dialog may have opened
  return shown && html`<${shown.component} ...${shown.props} onClose=${close} />`;
}

const question = signal(null);

/** Ask for confirmation; resolves to true if the user confirms. Without an `action`, there is nothing to confirm.
 * `refuse`: the words on the other button; `details`: what is shown below the text. */
export function confirm(title, text, { action = 'Yes', refuse = 'Cancel', danger = false, details = null } = {}) {
  return new Promise((answer) => {
    question.value = { title, text, action, refuse, danger, details, answer };
  });
}

export function Question() {
  if (!question.value) return null;
  const asked = question.value;
  const { title, text, action, refuse, danger, details, answer } = asked;
  const end = (yes) => {
    if (question.value === asked) question.value = null;
    answer(yes);
  };
  return html`<${Dialog} title=${title} onClose=${() => end(false)}>
    <p>${text}</p>
    ${details && html`<div class="stack-small" onClick=${({ target }) => target.closest('a') && end(false)}>${details}</div>`}
    <div class="actions">
      <button type="button" class="button" autofocus=${danger || !action} onClick=${() => end(false)}>${refuse}</button>
      ${action && html`<button type="button" class="button ${danger ? 'danger' : 'primary'}" autofocus=${!danger} onClick=${() => end(true)}>${action}</button>`}
    </div>
  <//>`;
}
