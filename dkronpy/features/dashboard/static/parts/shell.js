// The frame around every view: navigation, cluster-wide notices and the current view.
import { computed, effect, html, signal, useEffect, useLayoutEffect, useRef } from '../lib.js';
import { may } from '../core/access.js';
import { connection, overview } from '../core/live.js';
import { helping } from '../core/keys.js';
import { loading, stale, useWaiting } from '../core/load.js';
import { period } from '../core/period.js';
import { personOf } from '../core/person.js';
import { clock, theme } from '../core/prefs.js';
import { href, route } from '../core/router.js';
import { locked, who } from '../core/session.js';
import { show } from '../core/time.js';
import { OpenedDialog, Question, Toasts } from './dialog.js';
import { Icon } from './icons.js';
import { Keys } from './keys.js';
import { Login, NoRole, SignOut } from './login.js';
import { Heading, Logo } from './page.js';
import { resume } from './pause.js';
import { SavedViews } from './saved-views.js';
import { Search, SearchButton } from './search.js';
import { entryOf, manualPageOf, viewOf, VIEWS } from '../views/index.js';

const PATIENCE = 200; // ms of waiting that need no sign

/** Whether the user has been waiting for long enough to notice it. */
const slow = signal(performance.now() > 2 * PATIENCE); // by then, the frame in index.html shows the sign
effect(() => {
  const timer = setTimeout(() => (slow.value = loading.value), loading.value ? PATIENCE : 0);
  return () => clearTimeout(timer);
});
const mainClass = computed(() => (slow.value && stale.value ? 'main stale' : 'main'));

function Loading() {
  return html`<div class="floating" role="status">${slow.value && html`<p class="loading">Loading…</p>`}</div>`;
}

export function Shell() {
  if (locked.value) return html`<${Login} /><${Loading} />`;
  if (who.value?.roles?.length === 0) return html`<${NoRole} />`;
  return html`<div class="shell">
    <a class="skip" href="#main" onClick=${skip}>Skip to content</a>
    <${Side} />
    <main class=${mainClass} id="main" tabindex="-1" aria-busy=${loading}>
      <${Notices} />
      <${View} />
    </main>
    <${Loading} />
    <${Question} />
    <${OpenedDialog} />
    <${Keys} />
    <${Search} />
    <${Toasts} />
  </div>`;
}

function skip(event) {
  event.preventDefault(); // the address tells the view
  document.getElementById('main').focus();
}

function Side() {
  const state = overview.value;
  const current = entryOf(route.value.path);
  const running = connection.value === 'lost' ? 0 : state?.in_flight.running;
  return html`<header class="side">
    <a class="brand" href=${href([])}><${Logo} />dkronpy</a>
    <nav class="nav" aria-label="Views">
      <${SearchButton} />
      ${VIEWS.filter(({ name, wanted }) => !wanted || wanted(state) || current === name).map((view) => html`<a key=${view.name} href=${href(view.name === 'overview' ? [] : [view.name], { time: period() })}
          class=${view.apart && 'apart'} aria-current=${current === view.name ? 'page' : undefined}>
        <${Icon} name=${view.icon} />${view.title}
        ${view.name === 'runs' && running ? html`<span class="count" aria-label="${running} running">${running}</span>` : null}
      </a>`)}
      <${SavedViews} />
    </nav>
    <div class="side-foot">
      <label><span>Times</span>
        <select class="input" value=${clock.value} onChange=${(event) => (clock.value = event.target.value)}>
          <option value="viewer">My time</option><option value="job">Job’s time</option>
        </select></label>
      <label><span>Colours</span>
        <select class="input" value=${theme.value} onChange=${(event) => (theme.value = event.target.value)}>
          <option value="auto">Auto</option><option value="light">Light</option><option value="dark">Dark</option>
        </select></label>
      <button type="button" class="link" onClick=${() => (helping.value = true)}><kbd>?</kbd> Keys</button>
      <p class="manual">Manual: <a href=${manualPageOf(route.value.path)} target="_blank">${manualPageOf(route.value.path)}</a></p>
      ${who.value?.tokens && html`<${SignOut} />`}
      ${state && html`<p class="node">${state.node}, ${state.version}</p>`}
    </div>
  </header>`;
}

function Notices() {
  const state = overview.value;
  return html`
    ${connection.value === 'lost' && html`<div class="notice bad" role="status"><${Icon} name="alert" />
      Can’t reach this server. The page may be out of date. Reconnecting…</div>`}
    ${state?.pause.standby && html`<div class="notice" role="status"><${Icon} name="pause" />
      <span class="grow">This cluster has been standing by since ${show(state.pause.since)}. Jobs run in the other cluster, and are changed there.</span>
    </div>`}
    ${state?.pause.paused && !state.pause.standby && html`<div class="notice" role="status"><${Icon} name="pause" />
      <span class="grow">Scheduling has been paused since ${show(state.pause.since)} by <bdi>${personOf(state.pause.by)}</bdi>${state.pause.reason && html`: <bdi>${state.pause.reason}</bdi>`}.</span>
      ${may('admin') && html`<button type="button" class="button" onClick=${resume}>Resume</button>`}
    </div>`}
    ${may('view') && !may('run') && html`<div class="notice" role="status">
      Signed in as ${who.value.name}, who may not run or change jobs.</div>`}`;
}

function View() {
  const { component, props, key, need } = viewOf(route.value);
  const first = useRef(true);
  useWaiting(!overview.value && connection.value !== 'lost' && (!who.value || may('view')));
  useLayoutEffect(() => { // before the view can be used: later, this would take the focus from a field that is being typed in
    if (!first.current) document.getElementById('main').focus({ preventScroll: true }); // for screen readers
    first.current = false;
    scrollTo(0, 0);
  }, [key]);
  useEffect(() => {
    document.querySelector('.nav [aria-current]')?.scrollIntoView({ block: 'nearest', inline: 'nearest' }); // on a phone the navigation scrolls
  }, [key, who.value]);
  if (who.value && !may(need)) {
    return html`<${Heading} title="Not allowed" /><p>Your roles don’t allow this. An administrator can change that.</p>`;
  }
  return html`<${component} key=${key} ...${props} />`;
}
