// The entries of the menu that hold several pages, and the heading with their tabs.
import { html } from '../lib.js';
import { may } from '../core/access.js';
import { period } from '../core/period.js';
import { href } from '../core/router.js';
import { Heading } from './page.js';

/**
 * @typedef {object} Tab
 * @property {string} name The first part of its address.
 * @property {string} title
 * @property {string} icon
 * @property {string} [need] What the user must be allowed to do, if that is more than to view.
 */

/** @typedef {{name: string, title: string, icon: string, tabs: Tab[]}} TabbedEntry Its `name` is that of its first tab, which every role may open. */

/** @type {TabbedEntry} */
export const TIMELINE = {
  name: 'timeline', title: 'Timeline', icon: 'timeline',
  tabs: [
    { name: 'timeline', title: 'Runs over time', icon: 'timeline' },
    { name: 'load', title: 'Upcoming load', icon: 'load' },
  ],
};

/** @type {TabbedEntry} */
export const SETTINGS = {
  name: 'groups', title: 'Settings', icon: 'settings',
  tabs: [
    { name: 'groups', title: 'Groups', icon: 'groups' },
    { name: 'calendars', title: 'Calendars', icon: 'calendar' },
    { name: 'secrets', title: 'Secrets', icon: 'lock', need: 'edit' },
    { name: 'cluster', title: 'Cluster', icon: 'settings', need: 'admin' },
    { name: 'access', title: 'Access', icon: 'key', need: 'admin' },
  ],
};

/** The tabs by name, each with its entry. */
export const TABS = Object.fromEntries([TIMELINE, SETTINGS].flatMap((entry) => entry.tabs.map((tab) => [tab.name, { ...tab, entry }])));

/**
 * The heading of the tab `name`. What belongs to that tab alone, its `about` and its buttons, comes below the tabs, so that these never move.
 * @param {{name: string, about?: string, children?: unknown}} props
 */
export function TabbedHeading({ name, about, children }) {
  const { entry, title } = TABS[name];
  return html`<${Heading} title=${entry.title} windowTitle="${title} · ${entry.title}" />
    <nav class="tabs of-entry" aria-label=${entry.title}>
      ${entry.tabs.filter(({ need }) => !need || may(need)).map((tab) => html`
        <a key=${tab.name} href=${href([tab.name], { time: period() })} aria-current=${tab.name === name ? 'page' : undefined}>${tab.title}</a>`)}
    </nav>
    ${about && html`<div class="tab-head"><p class="muted">${about}</p><div class="row">${children}</div></div>`}`;
}
