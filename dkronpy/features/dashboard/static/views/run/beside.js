// What helps to understand an output: the job's notes, the last good run, and what has changed since.
import { html } from '../../lib.js';
import { useLoad } from '../../core/load.js';
import { changedFields, differences } from '../../parts/difference.js';
import { lazy } from '../../parts/lazy.js';
import { Failure } from '../../parts/page.js';
import { compareHref } from '../../parts/pick-runs.js';
import { dueOf, elapsed, runHref } from '../../parts/runs.js';
import { hasBegun, toneOf } from '../../parts/state.js';
import { definitionOf, Edits, editsBetween, runBefore } from './past.js';

const Markdown = lazy(() => import('../../parts/markdown.js'), 'Markdown');

/** {data: {good, previous}, error}: the last good run before an execution, and the last one that started. */
export function useEarlier(run) {
  return useLoad(async (signal) => {
    if (!run) return null;
    const previous = await runBefore(run, '', signal);
    return { previous, good: previous && (previous.state === 'success' ? previous : await runBefore(run, 'success', signal)) };
  }, [run?.id]);
}

/** `earlier` and `changes` are the results of `useEarlier` and `useChanges`. */
export function Beside({ run, job, earlier, changes }) {
  const error = earlier.error ?? changes.error;
  const good = earlier.data?.good;
  return html`<aside class="run-aside" aria-label="About this run">
    ${job.notes && html`<${Section} title="Notes"><div class="notes" tabindex="0"><${Markdown} text=${job.notes} /></div><//>`}
    ${error && html`<${Failure} error=${error} />`}
    ${good && changes.data && html`<${Section} title="Since the last good run"><${Since} run=${run} good=${good} job=${job} changes=${changes.data} /><//>`}
    ${earlier.data && html`<${Section} title="Last good run"><${Earlier} run=${run} job=${job} ...${earlier.data} /><//>`}
  </aside>`;
}

function Section({ title, children }) {
  return html`<section class="stack-small" aria-label=${title}><h2>${title}</h2>${children}</section>`;
}

function Since({ run, good, job, changes }) {
  const [before, after] = [good, run].map((one) => definitionOf(one, job, changes));
  const edits = editsBetween(changes, good, run);
  const same = before && after && !changedFields(differences(before, after));
  const variables = hasBegun(run) ? Object.keys(differences(good.env, run.env)) : [];
  return html`
    ${same ? html`<p class="muted">${edits.length ? 'The job was changed, and changed back.' : 'The definition was the same.'}</p>` : html`<${Edits} edits=${edits} job=${job} />`}
    ${!(before && after) && html`<p class="muted">The definition of ${before ? 'this' : 'that'} run isn’t available.</p>`}
    ${hasBegun(run) && run.node_name !== good.node_name && html`<p>It ran on ${run.node_name} instead of ${good.node_name}.</p>`}
    ${variables.length > 0 && html`<p>It got other values for <code>${variables.join(', ')}</code>.</p>`}`;
}

function Earlier({ run, job, good, previous }) {
  const started = hasBegun(run);
  return html`
    ${good ? html`<p><a href=${runHref(good)}>${dueOf(good, job.timezone)}</a><br /><span class="muted">ran ${elapsed(good)} on ${good.node_name}</span></p>`
      : html`<p class="muted">${previous ? 'No earlier run that is kept has succeeded.' : 'There is no earlier run.'}</p>`}
    ${started && good && html`<a class="button ${toneOf(run.state) === 'bad' ? 'primary' : ''}" href=${compareHref(job.name, run.id, good.id)}>Compare with last good run</a>`}
    ${started && previous !== good && html`<a class="button" href=${compareHref(job.name, run.id, previous.id)}>Compare with previous run</a>`}`;
}
