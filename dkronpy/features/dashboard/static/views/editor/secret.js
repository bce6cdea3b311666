// A secret in the form. The server never returns it.
import { html } from '../../lib.js';
import { Field } from './field.js';

/** `set`: whether one is stored. Then an empty input keeps it, and `removed` is the value that removes it. */
export function Secret({ form, path, label, set, help = '', kind = 'secret', removed, required = false, wide = false }) {
  const write = (value) => form.change(path, value && Object.keys(value).length ? value : undefined);
  const told = set ? 'Set, and never shown. Leave this empty to keep it.' : '';
  return html`
    <${Field} form=${form} field=${{ path, label, kind, rows: 2, wide, required: required && !set, write, help: [told, help].filter(Boolean).join(' ') }} />
    ${set && removed !== undefined && html`<${Field} form=${form} field=${{ path, id: `field-${path.replaceAll('.', '-')}-removed`, label: `Remove the stored ${label.toLowerCase()}`, flag: { on: removed, off: undefined }, silent: true }} />`}`;
}
