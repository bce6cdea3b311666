// Parts that most views share: headings, errors and cards.
import { html, useEffect } from '../lib.js';
import { href, route } from '../core/router.js';

/** From this many characters on, the heading may cut off a title. */
export const LONG_TITLE = 40;

/** The view's title, for the tab and for the page. */
export function Heading({ title, windowTitle = title, crumbs, children, aside }) {
  useEffect(() => {
    document.title = `${windowTitle} · dkronpy`;
  }, [windowTitle]);
  return html`<div class="heading">
    <div>${crumbs && html`<nav class="crumbs" aria-label="Path">${crumbs}</nav>`}<h1 class="two-lines" dir="auto" title=${title.length > LONG_TITLE ? title : undefined}>${title}</h1>${aside}</div>
    <div class="row">${children}</div>
  </div>`;
}

export function Logo() {
  return html`<img class="logo" src=${new URL('../icon.svg', import.meta.url).href} alt="" />`;
}

export function Card({ title, aside, flush, children, className = '' }) {
  return html`<section class="card ${flush ? 'flush' : ''} ${className}" aria-label=${title}>
    ${title && html`<header><h2>${title}</h2>${aside && html`<div class="aside">${aside}</div>`}</header>`}
    ${children}
  </section>`;
}

/** The address of this view of a job under its new name, or else of the job's page. */
function renamed(name) {
  const { path: [view, old, ...rest], query } = route.value;
  return view === 'jobs' && old ? href([view, name, ...rest], query) : href(['jobs', name]);
}

export function Failure({ error }) {
  return html`<div class="error-box" role="alert">${error.message}${error.newName && html`. <a href=${renamed(error.newName)}>Open ${error.newName}</a>`}</div>`;
}

export function Empty({ children }) {
  return html`<p class="empty">${children}</p>`;
}

/** A text such as `by ann: the disk is full`. What follows the colon is somebody's own, and may run from right to left. */
export function Remark({ text }) {
  const [first, ...rest] = text.split(/(?<=: )/);
  return html`${first}<bdi>${rest.join('')}</bdi>`;
}

/** A list of names and values. Entries without a value are left out. */
export function Facts({ facts }) {
  const told = facts.filter(([, value]) => value !== null && value !== undefined && value !== '' && value !== false);
  return html`<dl class="facts">${told.map(([name, value]) => html`<dt>${name}</dt><dd>${value}</dd>`)}</dl>`;
}
