// A job's parameters.
import { html } from '../../lib.js';
import { TYPES } from '../../core/parameters.js';
import { Field, fieldId } from './field.js';
import { listAt } from './fields.js';
import { Rows } from './rows.js';

const BLANK = { name: '', type: 'string', default: '', choices: [], description: '' };

export function Parameters({ form }) {
  return html`<${Rows} form=${form} path="parameters" one="Parameter" blank=${BLANK} most=${100}
    row=${(path, parameter) => html`<${Parameter} form=${form} path=${path} parameter=${parameter} />`}
    help="Variables that can be set for each run. The command finds them in its environment." />`;
}

function Parameter({ form, path, parameter }) {
  const { type } = parameter;
  const choices = listAt(parameter, 'choices');
  const needed = (parameter.default ?? null) === null;
  const values = choices.length ? choices.map(String) : type === 'boolean' ? ['true', 'false'] : null;
  const turn = (to) => {
    const turned = { ...parameter, type: to, pattern: '', min: null, max: null };
    form.change(path, to === 'boolean' ? { ...turned, choices: [], default: needed ? null : 'false' } : turned);
  };
  const hasRange = ['integer', 'number', 'date'].includes(type);
  const given = { path: `${path}.default`, label: 'Default', empty: '', help: `${type === 'date' ? 'A date, today or yesterday. ' : ''}If empty, the parameter is optional.` };
  return html`
    <${Field} form=${form} field=${{ path: `${path}.name`, label: 'Name', kind: 'text', mono: true, empty: '', required: true, placeholder: 'DAY' }} />
    <${Field} form=${form} field=${{ path: `${path}.type`, label: 'Type', kind: 'choice', choices: TYPES, write: turn }} />
    ${type !== 'boolean' && html`<${Field} form=${form} field=${{ path: `${path}.choices`, label: 'Choices', kind: 'items', rows: 2, help: 'Allowed values, one per line.' }} />`}
    ${type === 'string' && html`<${Field} form=${form} field=${{ path: `${path}.pattern`, label: 'Pattern', kind: 'text', mono: true, empty: '', help: 'A regular expression for the whole value.' }} />`}
    ${hasRange && html`<${Field} form=${form} field=${{ path: `${path}.min`, label: 'Lowest', kind: 'text', mono: true, empty: null }} />`}
    ${hasRange && html`<${Field} form=${form} field=${{ path: `${path}.max`, label: 'Highest', kind: 'text', mono: true, empty: null }} />`}
    ${!needed && html`<${Field} form=${form} field=${values ? { ...given, kind: 'choice', choices: { '': 'none', ...Object.fromEntries(values.map((value) => [value, value])) } } : { ...given, kind: 'text', mono: true }} />`}
    <${Field} form=${form} field=${{
      path: `${path}.default`, id: `${fieldId(path)}-needed`, label: 'Required: has no default', flag: { on: null, off: type === 'boolean' ? 'false' : choices[0] ?? '' }, silent: !needed,
    }} />
    <${Field} form=${form} field=${{ path: `${path}.description`, label: 'Description', kind: 'text', wide: true, empty: '' }} />`;
}
