// The dialog that runs a job, now or later, with parameters, a choice of nodes, an environment and a reason.
import { html, useState } from '../../lib.js';
import { may, useAccess } from '../../core/access.js';
import { askOnce, jobPath } from '../../core/api.js';
import { TYPES } from '../../core/parameters.js';
import { relative, show } from '../../core/time.js';
import { Dialog } from '../../parts/dialog.js';
import { showRun } from '../../parts/run-requests.js';
import { ALL_NODES, fieldsOf, NodeChoice } from './node-choice.js';

/** `onDone` is called once the server has accepted the request. */
export function RunDialog({ job, onClose, onDone }) {
  const mayEdit = (useAccess(job.name) ?? may)('edit'); // other variables than its parameters could run any code
  const [text, setText] = useState('');
  const [at, setAt] = useState('');
  const [why, setWhy] = useState('');
  const [given, setGiven] = useState({});
  const [choice, setChoice] = useState(ALL_NODES);
  const [errors, setErrors] = useState([]);
  const said = (...fields) => errors.filter(({ field }) => fields.some((one) => field === one || field.startsWith(`${one}.`)));
  const named = job.parameters.flatMap(({ name }) => [`parameters.${name}`, `env.${name}`]);
  const claimed = new Set([...said('at'), ...said(...named), ...said('env')]);
  const rest = errors.filter((one) => !claimed.has(one));
  const forget = ({ target: { id } }) => { // the errors of the field that has changed, and those without a field
    const name = id.replace('run-parameter-', '');
    const own = { 'run-at': ['at'], 'run-env': ['env'] }[id] ?? [`parameters.${name}`, `env.${name}`];
    setErrors(errors.filter((one) => claimed.has(one) && !said(...own).includes(one)));
  };
  const submit = async (event) => {
    event.preventDefault();
    const env = {};
    for (const line of text.split('\n').map((one) => one.trim()).filter(Boolean)) {
      const equals = line.indexOf('=');
      if (equals < 1) return setErrors([{ field: 'env', message: `${line}: write NAME=value` }]);
      const name = line.slice(0, equals);
      if (Object.hasOwn(env, name)) return setErrors([{ field: 'env', message: `has “${name}” twice: remove one of them` }]);
      env[name] = line.slice(equals + 1);
    }
    const asked = fieldsOf(choice);
    if (Object.keys(env).length) asked.env = env;
    if (Object.keys(given).length) asked.parameters = given;
    if (at) asked.at = new Date(at).toISOString();
    if (why) asked.description = why;
    let answer;
    try {
      // An older server would otherwise ignore the choice of nodes, and run the job on all of them.
      answer = await (await askOnce('POST', jobPath(job.name, 'run'), { body: asked, headers: { Prefer: 'handling=strict' } })).json();
    } catch (fault) {
      return setErrors(fault.errors?.length ? fault.errors : [{ field: '', message: fault.message }]);
    }
    onClose();
    onDone();
    return showRun(job.name, asked, answer);
  };
  return html`<${Dialog} title="Run ${job.name}" onClose=${onClose}>
    <form class="stack" onSubmit=${submit} onInput=${forget}>
      ${rest.length > 0 && html`<div class="error-box" role="alert">${rest.map(({ field, message }) => (field ? `${field}: ${message}` : message)).join('; ')}</div>`}
      ${job.parameters.map((parameter) => html`<${Parameter} key=${parameter.name} parameter=${parameter} value=${given[parameter.name]}
        faults=${said(`parameters.${parameter.name}`, `env.${parameter.name}`)} onValue=${(value) => setGiven((old) => changed(old, parameter.name, value))} />`)}
      <${NodeChoice} job=${job} choice=${choice} onChoice=${setChoice} />
      <${Line} id="run-at" label="When" help=${at ? `Runs on ${show(new Date(at).getTime())}, ${relative(new Date(at).getTime())}.` : 'Runs now. Enter a time in your time zone to run it later.'} faults=${said('at')}>
        ${(shared) => html`<input ...${shared} type="datetime-local" step="1" value=${at} onInput=${(event) => setAt(event.target.value)} />`}<//>
      ${mayEdit && html`<${Line} id="run-env" label=${job.parameters.length ? 'More environment variables' : 'Environment variables'} faults=${said('env').filter(({ field }) => !named.includes(field))}>
        ${(shared) => html`<textarea ...${shared} rows="3" placeholder="NAME=value, one per line" value=${text} onInput=${(event) => setText(event.target.value)}></textarea>`}<//>`}
      <${Line} id="run-why" label="Why">
        ${(shared) => html`<input ...${shared} value=${why} onInput=${(event) => setWhy(event.target.value)} />`}<//>
      <div class="actions">
        <button type="button" class="button" onClick=${onClose}>Cancel</button>
        <button type="submit" class="button primary">Run</button>
      </div>
    </form>
  <//>`;
}

/** A label, an input (of what `children` makes of the attributes it needs), what it means, what is wrong with it. */
function Line({ id, label, help, faults = [], children }) {
  const wrong = faults.map((fault) => fault.message).join('; ');
  const about = [help && `${id}-help`, wrong && `${id}-fault`].filter(Boolean).join(' ');
  return html`<div><label for=${id}>${label}</label>
    ${children({ id, class: 'input', 'aria-invalid': wrong ? 'true' : undefined, 'aria-describedby': about || undefined })}
    ${help && html`<p id="${id}-help" class="small muted">${help}</p>`}
    ${wrong && html`<p id="${id}-fault" class="small error" role="alert">${wrong}</p>`}</div>`;
}

/** Values with one of them changed; '' takes it away. */
function changed(values, name, value) {
  return Object.fromEntries(Object.entries({ ...values, [name]: value }).filter(([, one]) => one !== ''));
}

/** One of the job's parameters; without a value it has its default, and one that has none is needed. */
function Parameter({ parameter, value = '', faults, onValue }) {
  const { name, type, default: normal, description } = parameter;
  const choices = parameter.choices.length ? parameter.choices : type === 'boolean' ? ['true', 'false'] : null;
  const needed = normal === null;
  const usual = needed ? '' : normal === '' ? '(optional)' : `${normal} (default)`;
  const hint = needed ? 'required' : choices ? '' : TYPES[type];
  const label = html`<code>${name}</code>${hint && html` <span class="muted">(${needed && !choices ? `${TYPES[type]}, required` : hint})</span>`}`;
  return html`<${Line} id="run-parameter-${name}" label=${label} help=${description} faults=${faults}>
    ${(shared) => (choices ? html`<select ...${shared} required=${needed} value=${value} onChange=${(event) => onValue(event.target.value)}>
        <option value="">${usual}</option>
        ${choices.map((choice) => html`<option key=${choice} value=${choice}>${String(choice)}</option>`)}</select>`
      : html`<input ...${shared} required=${needed} value=${value} inputmode=${type === 'number' ? 'decimal' : type === 'integer' ? 'numeric' : 'text'}
          placeholder=${usual} onInput=${(event) => onValue(event.target.value)} />`)}<//>`;
}
