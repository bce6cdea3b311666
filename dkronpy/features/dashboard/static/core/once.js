// No button acts twice. A handler that returns a promise counts as an action: its button or form is busy until the promise
// settles, and the rest of a double click or of a held Enter key is dropped. Other buttons, such as pagers, take every click.

const CONTROLS = 'a, button, summary, label, input, select, textarea, dialog';
const BUSY = ['aria-busy', 'aria-disabled']; // `disabled` would take the focus away

/** The newest click or press of Enter: the control that it began on, whether it started an action, and whether its repetition is dropped. */
let gesture = {};
const working = new WeakSet();

/** Wrap the handler of a button's click or a form's submit. */
export const once = (handler) => (event) => {
  const { currentTarget: element, submitter } = event;
  if (working.has(element)) return event.preventDefault();
  const result = handler(event);
  if (!(result instanceof Promise)) return result;
  const button = event.type === 'submit' ? submitter : element;
  gesture.acted = true;
  working.add(element);
  BUSY.forEach((name) => button?.setAttribute(name, 'true'));
  return result.finally(() => {
    working.delete(element);
    BUSY.forEach((name) => button?.removeAttribute(name));
  });
};

function drop(event) {
  event.preventDefault();
  event.stopImmediatePropagation();
}

/** Drop a repetition that follows an action, or that hits another control: a dialog or another view has appeared there. */
function press(event, repeated) {
  const control = event.target.closest?.(CONTROLS);
  if (!repeated) gesture = { control };
  else gesture.dropped = gesture.acted || control !== gesture.control;
  if (gesture.dropped) drop(event);
}

addEventListener('mousedown', (event) => press(event, event.detail > 1), true);
addEventListener('click', (event) => event.detail > 1 && gesture.dropped && drop(event), true);
addEventListener('keydown', (event) => event.key === 'Enter' && press(event, event.repeat), true);
