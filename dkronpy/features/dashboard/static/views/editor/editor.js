// The job editor: a form with a preview and JSON beside it, and a diff before saving.
import { html, useEffect, useRef, useState } from '../../lib.js';
import { ask, jobPath } from '../../core/api.js';
import { useLoad } from '../../core/load.js';
import { href, route } from '../../core/router.js';
import { VIEWER } from '../../core/time.js';
import { Difference, differences } from '../../parts/difference.js';
import { Dialog, toast } from '../../parts/dialog.js';
import { Failure, Heading } from '../../parts/page.js';
import { Command } from './command.js';
import { Environment } from './environment.js';
import { Exclusions } from './exclusions.js';
import { Faults, leadTo } from './faults.js';
import { Completions, Field } from './field.js';
import { BLANK, definitionOf, SECTIONS, valueAt } from './fields.js';
import { Fold } from './fold.js';
import { useForm, useSaving } from './form.js';
import { Json } from './json.js';
import { Name } from './name.js';
import { Notify } from './notify.js';
import { FurtherOptions } from './options.js';
import { Parameters } from './parameters.js';
import { Preview } from './preview.js';
import { Names } from './rows.js';
import { Schedules } from './schedules.js';
import { isSet, toldOf } from './told.js';
import { When } from './when.js';
import { oneNode, Where } from './where.js';

const PARTS = { schedules: Schedules, exclusions: Exclusions, parameters: Parameters, notify: Notify };

/** A new job runs on one node, and follows the clock of whoever writes it. */
const fresh = async (signal) => ({ job: { ...BLANK, timezone: VIEWER, tags: await oneNode(signal) }, tag: '' });

/** `name`: the job to edit; `from`: the job to clone. */
export function Editor({ name, from }) {
  const source = name ?? from;
  const { data, error } = useLoad((signal) => (source ? fetchJob(source, signal) : fresh(signal)), [source]);
  const title = name ? `Edit ${name}` : from ? `Clone of ${from}` : 'New job';
  const crumbs = html`<a href=${href(['jobs'])}>Jobs</a>${source && html` / <a href=${href(['jobs', source])}>${source}</a>`}`;
  return html`<${Heading} title=${title} crumbs=${crumbs} />
    ${error && html`<${Failure} error=${error} />`}
    ${data && html`<${Form} key=${source} name=${name} before=${data.job} tag=${data.tag} origin=${data.origin} start=${name || !from ? data.job : cloned(data.job)} />`}`;
}

async function fetchJob(name, signal) {
  const response = await ask('GET', jobPath(name), { signal });
  const job = await response.json();
  return { job: definitionOf(job), tag: response.headers.get('ETag'), origin: job.source };
}

function cloned(job) {
  return { ...job, name: `${job.name}-copy`, hash_id: job.hash_id === job.name ? '' : job.hash_id };
}

function Form({ name, before, tag, origin, start }) {
  const form = useForm(start, Boolean(name));
  const { draft, errors } = form;
  const [beside, setBeside] = useState('preview');
  const [asking, setAsking] = useState(false);
  const { busy, save } = useSaving(form);
  const changes = differences(name ? before : {}, draft);
  const submit = (event) => {
    event.preventDefault();
    return name ? setAsking(true) : store();
  };
  const store = () => {
    setAsking(false);
    return save(async () => {
      const response = name
        ? await ask('PUT', jobPath(name), { body: draft, query: origin ? { take: 'true' } : {}, headers: { 'If-Match': tag } })
        : await ask('POST', 'jobs', { body: draft, headers: { 'If-None-Match': '*' } });
      const { warnings = [] } = await response.json();
      toast(name ? `${name} was changed.` : `${draft.name} was created.`);
      const unseen = warnings.filter(({ field }) => !form.warnings(field).length);
      unseen.forEach(({ field, message }) => toast(`${draft.name} may not do what you mean. ${field}: ${message}.`, true));
      return ['jobs', draft.name];
    });
  };
  const panel = useRef(null);
  const turned = useRef(false);
  useEffect(() => {
    if (turned.current) panel.current.scrollIntoView({ block: 'nearest' }); // on a phone the panel is below the form
  }, [beside]);
  useEffect(() => void leadTo(route.value.query.at ?? ''), []); // links lead to a field
  const turn = (other) => {
    turned.current = true;
    setBeside(other);
  };
  return html`<form class="editor" onSubmit=${submit} novalidate>
    <div class="stack">
      ${errors.length > 0 && html`<${Faults} errors=${errors} attempt=${form.attempt} onElsewhere=${() => turn('JSON')} />`}
      <section class="card asked" aria-label="The job">
        <${Name} form=${form} />
        <${When} form=${form} />
        <${Command} form=${form} />
        ${draft.executor !== 'external' && html`<${Where} form=${form} />`}
      </section>
      ${form.executor && html`<${FurtherOptions} form=${form} options=${form.executor.options} />`}
      ${SECTIONS.filter((section) => !section.when || section.when(draft)).map((section) => html`<${Section} key=${section.title} form=${form} section=${section} />`)}
      <${Completions} names=${form.names} />
    </div>
    <div class="beside stack">
      <div class="row deciding">
        <button type="submit" class="button primary" disabled=${busy}>${name ? 'Save…' : 'Create'}</button>
        <a class="button" href=${name ? href(['jobs', name]) : href(['jobs'])}>Cancel</a>
        <span class="grow"></span>
        <div class="row" role="group" aria-label="Side panel">
          ${['preview', 'JSON'].map((one) => html`<button key=${one} type="button" class="button" aria-pressed=${beside === one} onClick=${() => turn(one)}>${one === 'JSON' ? 'JSON' : 'Preview'}</button>`)}
        </div>
      </div>
      <div ref=${panel}>${beside === 'JSON' ? html`<${Json} draft=${draft} onDraft=${form.changeAll} />` : html`<${Preview} draft=${draft} before=${name && before} preview=${form.preview} able=${form.executor?.nodes} />`}</div>
    </div>
    ${asking && html`<${Dialog} title="Save ${name}?" onClose=${() => setAsking(false)}>
      ${Object.keys(changes).length ? html`<${Difference} changes=${changes} />` : html`<p>No changes.</p>`}
      ${origin && html`<p class="tone-warn">This job comes from ${origin} on the servers. Saving takes the job over: the directory no longer changes it.</p>`}
      <div class="actions"><button type="button" class="button" onClick=${() => setAsking(false)}>Back</button>
        <button type="button" class="button primary" onClick=${store}>Save</button></div>
    <//>`}
  </form>`;
}

function Section({ form, section }) {
  const { draft, faults } = form;
  const fields = (section.fields ?? []).filter((field) => !field.when || field.when(draft));
  const paths = section.paths ?? fields.map((field) => field.path);
  const isQuiet = ({ path, quiet }) => (typeof quiet === 'function' ? quiet(valueAt(draft, path)) : quiet);
  const loud = section.paths ?? fields.filter((field) => !isQuiet(field)).map((field) => field.path);
  const part = PARTS[section.part];
  return html`<${Fold} title=${section.title} words=${toldOf(draft, paths) || section.hint} set=${loud.some((path) => isSet(draft, path))}
      wrong=${paths.some((path) => faults(path, true).length > 0)}>
    ${part ? html`<${part} form=${form} />` : html`<div class="fields">${fields.map((field) => html`<${Part} key=${field.path} form=${form} field=${field} />`)}</div>`}
  <//>`;
}

function Part({ form, field }) {
  switch (field.kind) {
    case 'environment': return html`<${Environment} form=${form} path=${field.path} asText />`;
    case 'names': return html`<${Names} form=${form} path=${field.path} kind=${field.of} label=${field.label} one=${field.one} most=${field.most} help=${field.help} />`;
    default: return html`<${Field} form=${form} field=${field} />`;
  }
}
