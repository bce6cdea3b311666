// What holds for all jobs: the time zone of those that name none, and the variables of every run.
import { html } from '../lib.js';
import { ask, get } from '../core/api.js';
import { useLoad } from '../core/load.js';
import { differences } from '../parts/difference.js';
import { confirm, toast } from '../parts/dialog.js';
import { Card, Failure } from '../parts/page.js';
import { TabbedHeading } from '../parts/tabbed.js';
import { Environment } from './editor/environment.js';
import { Faults } from './editor/faults.js';
import { Completions, Field } from './editor/field.js';
import { useDraft, useSaving } from './editor/form.js';

/** @typedef {{timezone: string, env: Record<string, string>}} Settings */

/** @param {AbortSignal} [signal] @returns {Promise<Settings>} */
const readSettings = (signal) => get('settings', {}, { signal }).then(({ timezone, env }) => ({ timezone, env }));

export function ClusterSettings() {
  const { data, error, reload } = useLoad(readSettings, []);
  return html`<${TabbedHeading} name="cluster" about="These apply to all runs that start from now on." />
    ${error && html`<${Failure} error=${error} />`}
    ${data && html`<${Form} key=${JSON.stringify(data)} stored=${data} onSaved=${reload} />`}`;
}

/** @param {{stored: Settings, onSaved: () => void}} props */
function Form({ stored, onSaved }) {
  const form = useDraft(stored, true);
  const { save } = useSaving(form);
  const write = async () => {
    const { timezone } = form.draft;
    const moves = `All jobs without a time zone of their own then run by the clock of ${timezone}, instead of ${stored.timezone}.`;
    if (timezone !== stored.timezone && !(await confirm('Change the time zone', moves, { action: 'Change' }))) return false;
    if (Object.keys(differences(stored, await readSettings())).length) throw new Error('Somebody has changed the settings meanwhile. Reload the page to see how.');
    await ask('PUT', 'settings', /** @type {any} */ ({ body: { env: {}, ...form.draft } }));
    toast('Saved the settings.');
    return onSaved();
  };
  const submit = (/** @type {Event} */ event) => {
    event.preventDefault();
    return save(write);
  };
  return html`<form class="editor" onSubmit=${submit} novalidate><div class="stack">
    ${form.errors.length > 0 && html`<${Faults} errors=${form.errors} attempt=${form.attempt} onElsewhere=${() => undefined} />`}
    <${Card} title=""><div class="fields">
      <${Field} form=${form} field=${{ path: 'timezone', label: 'Time zone', kind: 'zone', empty: '', help: 'For jobs, calendars and quiet times that name none.' }} />
      <${Environment} form=${form} path="env" help="Every run gets these. A job’s own variables come first." />
    </div><//>
    <div class="row"><button type="submit" class="button primary">Save</button></div>
    <${Completions} names=${form.names} />
  </div></form>`;
}
