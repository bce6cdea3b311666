// What every component needs, from one module.
import './core/old-trees.js';
import { once } from './core/once.js';
import htm from './vendor/htm.js';
import { h } from './vendor/preact.js';

export { Fragment, render } from './vendor/preact.js';
export { useEffect, useLayoutEffect, useMemo, useRef, useState } from './vendor/preact-hooks.js';
export { batch, computed, effect, signal } from './vendor/signals.js';

/**
 * Preact's `h`, with htm's cache of static elements turned off. Preact links each element to the tree that it is shown in,
 * so a cached one would keep every older tree alive. Buttons and forms act only once.
 */
function element(type, props, ...children) {
  this[0] = 3; // tells htm that the element has changing parts
  if (type === 'button' && props?.onClick) props.onClick = once(props.onClick);
  if (type === 'form' && props?.onSubmit) props.onSubmit = once(props.onSubmit);
  return h(type, props, ...children);
}

/** Create elements from a template. Values in it become text or components, never HTML.
 * @type {(strings: TemplateStringsArray, ...values: unknown[]) => any} */
export const html = htm.bind(element);
