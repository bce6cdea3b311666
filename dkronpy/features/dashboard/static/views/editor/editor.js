// The job editor: a form with a preview and JSON beside it, and a diff before saving.
import { html, signal, useEffect, useRef, useState } from '../../lib.js';
import { askOnce, jobPath } from '../../core/api.js';
import { useLoad } from '../../core/load.js';
import { inOwnWords } from '../../core/remedies.js';
import { go, href, route } from '../../core/router.js';
import { isChain } from '../../parts/chain-state.js';
import { Difference, differences } from '../../parts/difference.js';
import { Dialog, toast } from '../../parts/dialog.js';
import { EndedRuns } from '../../parts/ended-runs.js';
import { lazy } from '../../parts/lazy.js';
import { Failure, Heading } from '../../parts/page.js';
import { canHave, OtherFields, withOwnFields } from './chain-fields.js';
import { Command } from './command.js';
import { readVersion, useMergedSaving } from './conflict/saving.js';
import { TakeOver } from './conflict/take-over.js';
import { cloneOf, freshJob, stepAfter } from './drafts.js';
import { Environment } from './environment.js';
import { Exclusions } from './exclusions.js';
import { Faults, leadTo } from './faults.js';
import { Completions, Field } from './field.js';
import { definitionOf, hasScript, SECTIONS, valueAt } from './fields.js';
import { Fold } from './fold.js';
import { useForm } from './form.js';
import { Json } from './json.js';
import { Name } from './name.js';
import { Notify } from './notify.js';
import { FurtherOptions } from './options.js';
import { Parameters } from './parameters.js';
import { hasParents, ParentVariables } from './parents.js';
import { Preview } from './preview.js';
import { RoleField } from './role-field.js';
import { Names } from './rows.js';
import { Schedules } from './schedules.js';
import { useTrial } from './script/trial.js';
import { isSet, toldOf } from './told.js';
import { When } from './when.js';
import { Where } from './where.js';

const Trial = lazy(() => import('./script/trial-panel.js'), 'Trial');

const PARTS = { schedules: Schedules, exclusions: Exclusions, parameters: Parameters, notify: Notify };

/** Below this width, the side panel is under the form (css/editor.css). */
const NARROW = matchMedia('(max-width: 960px)');
const narrow = signal(NARROW.matches);
NARROW.addEventListener('change', () => (narrow.value = NARROW.matches));

const WRONG_JSON = { field: '', message: 'The JSON has an error. Correct it first, or what you wrote there would be lost.' };

const JOB = {
  noun: 'job',
  definitionOf: (job) => withOwnFields(definitionOf(job)),
  units: [
    { name: 'what it runs', paths: ['executor', 'executor_config'], kind: (job) => job.executor },
    { name: 'the command or script', paths: ['command', 'shell', 'script'].map((option) => `executor_config.${option}`), kind: hasScript },
    { name: 'when it runs', paths: ['schedule', 'schedules', 'parent_job', 'depends_on'], kind: (job) => [Boolean(job.parent_job), Boolean(job.depends_on)] },
    { name: 'where it runs', paths: ['tags'], kind: (job) => job.tags },
  ],
};

/** `name`: the job to edit; `from`: the job to clone; `after`: the job that the new one follows. */
export function Editor({ name, from, after }) {
  const source = name ?? from ?? after;
  const { data, error } = useLoad(async (signal) => {
    if (!source) return freshJob(signal).then((start) => ({ start, pasted: hasScript(start) }));
    const opened = await readVersion(JOB, source, signal);
    if (name) return { opened, start: opened.definition };
    if (from && isChain(opened.record)) throw new Error(`${from} is a chain, which can’t be cloned here: copy its file, and apply that.`);
    return { start: from ? cloneOf(definitionOf(opened.record)) : await stepAfter(opened.record, signal) };
  }, [source]);
  const title = titleOf({ name, from, after });
  const crumbs = html`<a href=${href(['jobs'])}>Jobs</a>${source && html` / <a href=${href(['jobs', source])}>${source}</a>`}`;
  return html`<${Heading} title=${title} crumbs=${crumbs} />
    ${error && html`<${Failure} error=${error} />`}
    ${data && html`<${Form} key=${source} name=${name} after=${after} ...${data} />`}`;
}

function titleOf({ name, from, after }) {
  if (name) return `Edit ${name}`;
  if (from) return `Clone of ${from}`;
  return after ? `New step after ${after}` : 'New job';
}

/** The path and query to which the form leads back: the run of a chain if the user came from there, or else the job. */
function pageOf(name) {
  const { chain } = route.value.query;
  return chain ? [['jobs', name, 'chain', chain], { step: name }] : [['jobs', name]];
}

function Form({ name, after, opened = null, start, pasted = false }) {
  const form = useForm(start, Boolean(name), pasted);
  const { draft, errors } = form;
  const [beside, setBeside] = useState('preview');
  const [asking, setAsking] = useState(false);
  const trial = useTrial(draft, route.value.query.chain);
  const continues = useRef(false); // whether the form for the next step follows
  const { stored, save, check, dialog } = useMergedSaving(form, JOB, opened, async (body, version) => {
    const response = version
      ? await askOnce('PUT', jobPath(version.record.name), { body, query: version.record.source ? { take: 'true' } : {}, headers: { 'If-Match': version.tag } })
      : await askOnce('POST', 'jobs', { body, headers: { 'If-None-Match': '*' } });
    const { warnings = [] } = await response.json();
    toast(version ? `${version.record.name} was changed.` : `${body.name} was created.`);
    const unseen = warnings.filter(({ field }) => !form.warnings(field).length);
    unseen.forEach(({ field, message }) => toast(`${body.name} may not do what you mean. ${field}: ${inOwnWords(message)}.`, true));
    form.release();
    if (continues.current) go(['new'], { after: body.name });
    else go(...pageOf(body.name));
  });
  const before = stored?.definition;
  const changes = differences(before ?? {}, draft);
  const hasWrongJson = () => panel.current.querySelector('textarea[aria-invalid]') !== null;
  const submit = (event) => {
    event.preventDefault();
    if (hasWrongJson()) return form.refuse([WRONG_JSON]);
    continues.current = event.submitter?.name === 'continue';
    if (!name) return save();
    return errors.some(({ inDoubt }) => inDoubt) ? setAsking(true) : check(() => setAsking(true)); // the check would take the user's own change for another's
  };
  const store = () => {
    setAsking(false);
    return save();
  };
  const panel = useRef(null);
  const turned = useRef(false);
  useEffect(() => {
    if (turned.current) panel.current.scrollIntoView({ block: 'nearest' }); // on a phone the panel is below the form
  }, [beside]);
  useEffect(() => void leadTo(route.value.query.at ?? (after ? 'name' : '')), []); // links lead to a field
  const turn = (other) => {
    if (other !== 'JSON' && hasWrongJson()) return form.refuse([WRONG_JSON]);
    turned.current = true;
    return setBeside(other);
  };
  const tried = trial.asked && html`<${Trial} trial=${trial} onElsewhere=${() => turn('JSON')} />`;
  return html`<form class="editor" onSubmit=${submit} novalidate>
    <div class="stack">
      ${errors.length > 0 && html`<${Faults} errors=${errors} attempt=${form.attempt} onElsewhere=${() => turn('JSON')} />`}
      <section class="card asked" aria-label="The job">
        <${Name} form=${form} />
        <${OtherFields} draft=${draft} />
        ${canHave(draft, 'depends_on') && html`<${When} form=${form} />`}
        ${!isChain(draft) && html`<${Command} form=${form} trial=${trial} />`}
        ${narrow.value && tried}
        ${draft.executor === 'shell' && hasParents(draft) && html`<${ParentVariables} draft=${draft} />`}
        ${draft.executor !== 'external' && !isChain(draft) && html`<${Where} form=${form} />`}
      </section>
      ${form.executor && html`<${FurtherOptions} form=${form} options=${form.executor.options} />`}
      ${SECTIONS.filter((section) => !section.when || section.when(draft)).map((section) => html`<${Section} key=${section.title} form=${form} section=${section} />`)}
      <${Completions} names=${form.names} />
    </div>
    <div class="beside stack">
      <div class="row deciding">
        <button type="submit" class="button primary">${name ? 'Save…' : 'Create'}</button>
        <a class="button" href=${name ?? after ? href(...pageOf(name ?? after)) : href(['jobs'])}>Cancel</a>
        <span class="grow"></span>
        <div class="row" role="group" aria-label="Side panel">
          ${['preview', 'JSON'].map((one) => html`<button key=${one} type="button" class="button" aria-pressed=${beside === one} onClick=${() => turn(one)}>${one === 'JSON' ? 'JSON' : 'Preview'}</button>`)}
        </div>
        ${!name && hasParents(draft) && html`<button type="submit" name="continue" class="button continues">Create and add the next step</button>`}
      </div>
      ${!narrow.value && tried}
      <div ref=${panel}>${beside === 'JSON' ? html`<${Json} draft=${draft} onDraft=${form.changeAll} />` : html`<${Preview} draft=${draft} before=${before} preview=${form.preview} able=${form.executor?.nodes} />`}</div>
    </div>
    ${asking && html`<${Dialog} title="Save ${stored.record.name}?" onClose=${() => setAsking(false)}>
      ${Object.keys(changes).length ? html`<${Difference} changes=${changes} />` : html`<p>No changes.</p>`}
      <${EndedRuns} before=${before} after=${draft} />
      <${TakeOver} source=${stored.record.source} />
      <div class="actions"><button type="button" class="button" onClick=${() => setAsking(false)}>Back</button>
        <button type="button" class="button primary" onClick=${store}>Save</button></div>
    <//>`}
  </form>${dialog}`;
}

function Section({ form, section }) {
  const { draft, faults } = form;
  const fields = (section.fields ?? []).filter((field) => canHave(draft, field.path) && (!field.when || field.when(draft)));
  const paths = section.paths ?? fields.map((field) => field.path);
  if (!paths.some((path) => canHave(draft, path))) return null;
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
    case 'switch': return html`<${Field} form=${form} field=${{ ...field, kind: 'flag', shown: Boolean(valueAt(form.draft, field.path)), write: (on) => form.change(field.path, on ? field.on : null) }} />`;
    case 'role': return html`<${RoleField} form=${form} field=${field} />`;
    case 'names': return html`<${Names} form=${form} path=${field.path} kind=${field.of} label=${field.label} one=${field.one} most=${field.most} help=${field.help} />`;
    default: return html`<${Field} form=${form} field=${field} />`;
  }
}
