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
  const turn = (to) => form.change(path, to === 'boolean' ? { ...parameter, type: to, choices: [], default: needed ? null : 'false' } : { ...parameter, type: to });
  const given = { path: `${path}.default`, label: 'Default', empty: '' };
  return html`
    <${Field} form=${form} field=${{ path: `${path}.name`, label: 'Name', kind: 'text', mono: true, empty: '', required: true, placeholder: 'DAY' }} />
    <${Field} form=${form} field=${{ path: `${path}.type`, label: 'Type', kind: 'choice', choices: TYPES, write: turn }} />
    ${type !== 'boolean' && html`<${Field} form=${form} field=${{ path: `${path}.choices`, label: 'Choices', kind: 'items', rows: 2, help: 'Allowed values, one per line.' }} />`}
    ${!needed && html`<${Field} form=${form} field=${values ? { ...given, kind: 'choice', choices: Object.fromEntries(values.map((value) => [value, value])) } : { ...given, kind: 'text', mono: true }} />`}
    <${Field} form=${form} field=${{
      path: `${path}.default`, id: `${fieldId(path)}-needed`, label: 'Required: has no default', flag: { on: null, off: type === 'boolean' ? 'false' : choices[0] ?? '' }, silent: !needed,
    }} />
    <${Field} form=${form} field=${{ path: `${path}.description`, label: 'Description', kind: 'text', wide: true, empty: '' }} />`;
}
