// The options of an executor or a notifier, as its description says. The draft has them as text, as the server does.
import { html } from '../../lib.js';
import { Environment } from './environment.js';
import { Field } from './field.js';
import { isTrue, valueAt } from './fields.js';
import { Fold } from './fold.js';
import { Secret } from './secret.js';
import { hasShellText } from './strict.js';

const HIDDEN = '{{secret: (hidden)}}';
const EXAMPLES = { duration: 'Such as 10m.', size: 'Such as 512MB.', list: 'One per line.' };

/** `docker_host` and `dockerHost` as `Docker host`. */
const wordsOf = (name) => {
  const words = name.replace(/([a-z\d])([A-Z])(?![A-Z])/g, (_, before, letter) => `${before} ${letter.toLowerCase()}`).replaceAll('_', ' ').trim();
  return words.charAt(0).toUpperCase() + words.slice(1);
};

/** A value as text. In the JSON it may be a number, a list or an object. */
const textOf = (value) => (typeof value === 'string' ? value : value === undefined || value === null ? '' : JSON.stringify(value));

function itemsOf(text) {
  if (!text.trimStart().startsWith('[')) return text.split(',').map((item) => item.trim()).filter(Boolean);
  try {
    return JSON.parse(text).map(textOf);
  } catch {
    return [text];
  }
}

/** How a field shows an option with this text, and changes it. */
function inputOf({ type, choices, required, default: usual }, text, write) {
  if (choices?.length) {
    const none = usual ? {} : { '': required ? 'choose…' : '–' };
    return { kind: 'choice', choices: { ...none, ...Object.fromEntries(choices.map((one) => [one, one])) }, shown: text || usual, write: (one) => write(one === usual ? undefined : one || undefined) };
  }
  switch (type) {
    case 'boolean':
      return { flag: { on: 'true', off: usual === 'true' ? 'false' : undefined }, shown: String(isTrue(text || usual)) };
    case 'list':
      return { kind: 'items', rows: 2, shown: itemsOf(text), write: (items) => write(items.length ? JSON.stringify(items) : undefined) };
    case 'text':
    case 'secret':
    case 'key':
      return { kind: 'lines', rows: 1, wide: required || text.includes('\n'), shown: text };
    default:
      return { kind: 'text', shown: text };
  }
}

function Option({ form, path, option, has }) {
  const { name, type, description, required, default: usual } = option;
  const place = `${path}.${name}`;
  const label = wordsOf(name);
  if (type === 'map') {
    const words = name === 'env' ? {} : { label, one: 'Pair', help: description };
    return html`<${Environment} form=${form} path=${place} asText required=${required} ...${words} />`;
  }
  if (type === 'secret' && has) return html`<${Secret} form=${form} path=${place} label=${label} set=${has(place)} removed=${required ? undefined : ''} required=${required} help=${description} />`;
  const text = textOf(valueAt(form.draft, place));
  const input = inputOf(option, text, (changed) => form.change(place, changed));
  const help = [description, text === HIDDEN && (form.editing ? 'The value is never shown. Leave this as it is to keep it.' : 'The value is not copied: enter it again.'), !usual && EXAMPLES[type]].filter(Boolean).join(' ');
  return html`<${Field} form=${form} field=${{ path: place, label, help, required, placeholder: usual, ...input }} />`;
}

/** `path`: where they are in the draft. `has(path)`: whether the server has a channel's secret. A job shows a text in place of one. */
export function Options({ form, path, options, has }) {
  return options.map((option) => html`<${Option} key=${option.name} form=${form} path=${path} option=${option} has=${has} />`);
}

/** The options that an executor can do without, folded away. */
export function FurtherOptions({ form, options }) {
  const further = options.filter((option) => !option.required && !(option.name === 'strict' && hasShellText(form.draft)));
  const set = further.filter(({ name }) => textOf(form.draft.executor_config?.[name]) !== '');
  const names = (some) => some.map(({ name }) => wordsOf(name).toLowerCase()).join(', ');
  return further.length > 0 && html`<${Fold} title="Options" words=${set.length ? `with ${names(set)}` : names(further.slice(0, 4))} set=${set.length > 0}
      wrong=${further.some(({ name }) => form.faults(`executor_config.${name}`, true).length > 0)}>
    <div class="fields"><${Options} form=${form} path="executor_config" options=${further} /></div>
  <//>`;
}
