// Environment variables. The value of each is a text or a secret, which `{{secret: NAME}}` stands for.
import { html, useRef } from '../../lib.js';
import { fieldId, Input } from './field.js';
import { valueAt, withValue } from './fields.js';
import { Add, Fault, Remove, useRows } from './rows.js';

const SECRET = /^\{\{\s*secret:\s*([^\s{}"]+)\s*\}\}$/;
const BLANK = { name: '', value: '' };

/** A value as text. In JSON it may be a number, or an object that names a secret. */
const textOf = (value) => (typeof value?.secret === 'string' ? `{{secret: ${value.secret}}}` : String(value ?? ''));

/** The variables in an object, a JSON text or `A=1,B=2`, as [{name, value}]; null if it is something else. */
export function variablesOf(env) {
  if (Array.isArray(env)) return env.every((one) => typeof one?.name === 'string') ? env.map(({ name, value }) => ({ name, value: textOf(value) })) : null;
  if (typeof env === 'object') return Object.entries(env ?? {}).map(([name, value]) => ({ name, value: textOf(value) }));
  const text = String(env ?? '').trim();
  if (text.startsWith('{')) {
    try {
      return variablesOf(JSON.parse(text));
    } catch {
      return null;
    }
  }
  const parts = text ? text.split(/,\s*(?=[A-Za-z_]\w*=)/).map((part) => /^\s*([A-Za-z_]\w*)=(.*)$/s.exec(part)) : [];
  return parts.includes(null) ? null : parts.map(([, name, value]) => ({ name, value }));
}

/** The variables as the draft has them: as text in a job's options, otherwise as an object. A list makes the server say that a name appears twice. */
function written(variables, asText) {
  const set = variables.filter(({ name, value }) => name || value);
  if (new Set(set.map(({ name }) => name)).size < set.length) return set;
  const env = Object.fromEntries(set.map(({ name, value }) => [name, value]));
  return !asText ? env : set.length ? JSON.stringify(env) : undefined;
}

/** `asText`: whether the draft has the variables as text. `one`: what a variable is called, if these are other pairs. */
export function Environment({ form, path, asText = false, label = 'Environment', one = 'Variable', help = '', required = false }) {
  const env = valueAt(form.draft, path);
  const kept = useRef({}); // the rows, some of which may be incomplete, and the value that they made
  if (!kept.current.rows || kept.current.env !== env) kept.current = { env, rows: variablesOf(env) };
  const { rows } = kept.current;
  const write = (changed) => {
    kept.current = { env: written(changed, asText), rows: changed };
    form.change(path, kept.current.env);
  };
  const inner = { ...form, draft: withValue(form.draft, path, rows ?? []), change: (at, value) => write(valueAt(withValue(inner.draft, at, value), path)) };
  const list = useRows(inner, path, BLANK);
  const fault = form.faults(path, true).join('; ');
  const warning = fault ? '' : (form.warnings?.(path, true) ?? []).join('; ');
  return html`<div class="rows field wide" role="group" aria-label=${label} ref=${list.box}>
    <span class="label">${label}${required && html`<span class="muted"> (required)</span>`}</span>
    ${help && html`<p class="small muted">${help}</p>`}
    ${list.list.map((variable, index) => html`<${Variable} key=${list.keys[index]} form=${inner} path="${path}.${index}" title="${one} ${index + 1}" variable=${variable}
      onRemove=${() => list.remove(index, `${one} ${index + 1}`)} />`)}
    ${fault && html`<${Fault} form=${{ faults: () => [fault] }} path=${path} />`}
    ${warning && html`<p class="small tone-warn" role="status">${warning}</p>`}
    ${rows ? html`<${Add} one=${one} disabled=${false} onAdd=${list.add} told=${list.told} />` : html`<p class="muted">What the JSON has here are no ${one.toLowerCase()}s. Correct it there.</p>`}
  </div>`;
}

function Variable({ form, path, title, variable: { name, value }, onRemove }) {
  const { secrets = [] } = form.names;
  const secret = SECRET.exec(value)?.[1] ?? '';
  const names = secret && !secrets.includes(secret) ? [secret, ...secrets] : secrets;
  const write = (part) => (changed) => form.change(`${path}.${part}`, changed);
  const attributes = (part, label) => ({ id: fieldId(`${path}.${part}`), 'data-path': `${path}.${part}`, 'aria-label': `${title}: ${label}` });
  return html`<div class="entry variable">
    <${Input} form=${form} field=${{ kind: 'text', mono: true, empty: '', placeholder: 'NAME' }} value=${name} onValue=${write('name')} shared=${attributes('name', 'name')} />
    ${names.length > 0 && html`<select class="input" aria-label="${title}: text or secret" value=${secret}
        onChange=${(event) => write('value')(event.target.value && `{{secret: ${event.target.value}}}`)}>
      <option value="">Text</option>${names.map((one) => html`<option key=${one} value=${one}>Secret: ${one}</option>`)}</select>`}
    ${!secret && html`<${Input} form=${form} field=${value.includes('\n') ? { kind: 'lines', rows: 2, empty: '' } : { kind: 'text', mono: true, empty: '' }} value=${value} onValue=${write('value')} shared=${attributes('value', 'value')} />`}
    <${Remove} title=${title} onRemove=${onRemove} />
  </div>`;
}
