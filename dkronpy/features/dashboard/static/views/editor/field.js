// One field of the form: label, input, help and errors.
import { html, useEffect, useRef, useState } from '../../lib.js';
import { localTime } from '../../core/time.js';
import { valueAt } from './fields.js';
import { ScriptInput } from './script/input.js';

/** The ids of the autocomplete lists, by kind of field. */
const LISTS = { zone: 'zones', job: 'jobs', calendar: 'calendars', group: 'groups', country: 'countries' };
/** Kinds with several values in one input, which shows the errors of all of them. */
const COMPOSED = new Set(['items', 'pairs']);
const FLAGS = { flag: { on: true, off: false }, 'text-flag': { on: 'true', off: undefined } };

/**
 * `form`: from `useForm`; `field`: as in fields.js, with its `path` from the definition's root; `also`: more
 * errors; `shown`: another value than the draft's; `write(value)`: replaces the default change handler;
 * `unseen`: only screen readers get the label.
 */
export function Field({ form, field }) {
  const id = field.id ?? fieldId(field.path);
  const value = field.shown ?? valueAt(form.draft, field.path);
  const told = field.silent ? [] : form.faults(field.path, COMPOSED.has(field.kind));
  const fault = (told.length ? told : field.also ?? []).join('; ');
  const warning = fault ? '' : (form.warnings?.(field.path, COMPOSED.has(field.kind)) ?? []).join('; ');
  const onValue = field.write ?? ((changed) => form.change(field.path, changed));
  const shared = {
    id, 'data-path': field.path, disabled: form.editing && field.onlyNew, 'aria-invalid': fault ? 'true' : undefined,
    'aria-describedby': `${field.help ? `${id}-help` : ''} ${fault ? `${id}-fault` : ''} ${warning ? `${id}-warning` : ''}`.trim() || undefined,
  };
  const notes = html`${field.help && html`<p id="${id}-help" class="small muted">${field.help}</p>`}
    ${fault && html`<p id="${id}-fault" class="small error" role="alert">${fault}</p>`}
    ${warning && html`<p id="${id}-warning" class="small tone-warn" role="status">${warning}</p>`}`;
  const flag = field.flag ?? FLAGS[field.kind];
  if (flag) {
    return html`<div class="field wide"><label class="check"><input type="checkbox" ...${shared} checked=${(value ?? null) === flag.on}
      onChange=${(event) => onValue(event.target.checked ? flag.on : flag.off)} />${field.label}</label>${notes}</div>`;
  }
  const wide = field.wide ?? (field.inline || ['lines', 'prose', 'pairs', 'script'].includes(field.kind));
  return html`<div class="field ${wide ? 'wide' : ''} ${field.inline ? 'inline' : ''}">
    <label for=${id} class=${field.unseen ? 'unseen' : undefined}>${field.label}${field.required && html`<span class="muted"> (required)</span>`}</label>
    <${Input} form=${form} field=${field} value=${value} onValue=${onValue} shared=${shared} />
    ${notes}
  </div>`;
}

export const fieldId = (path) => `field-${path.replaceAll('.', '-')}`;

/** Only the input, without label and errors. */
export function Input({ form, field, value, onValue, shared }) {
  const text = (event) => onValue(event.target.value === '' ? field.empty : event.target.value);
  switch (field.kind) {
    case 'choice': {
      const chosen = (value || field.ifEmpty) ?? value ?? Object.keys(field.choices)[0];
      const choices = chosen in field.choices ? field.choices : { [chosen]: chosen || '–', ...field.choices };
      return html`<select class="input" ...${shared} value=${chosen} onChange=${(event) => onValue(event.target.value)}>
        ${Object.entries(choices).map(([choice, word]) => html`<option key=${choice} value=${choice}>${word}</option>`)}</select>`;
    }
    case 'lines':
      return html`<textarea class="input" rows=${field.rows ?? 4} spellcheck="false" placeholder=${field.placeholder ?? ''} ...${shared} value=${value ?? ''} onInput=${text}></textarea>`;
    case 'script':
      return html`<${ScriptInput} value=${value} onValue=${onValue} shared=${shared} focused=${field.focused} />`;
    case 'prose':
      return html`<textarea class="input prose" rows=${field.rows} ...${shared} value=${value ?? ''} onInput=${text}></textarea>`;
    case 'number':
      return html`<input class="input" type="number" ...${shared} value=${value ?? ''}
        onInput=${(event) => onValue(event.target.value === '' ? undefined : Number(event.target.value))} />`;
    case 'time':
      return html`<input class="input" type="datetime-local" step="1" ...${shared} value=${localTime(value)}
        onInput=${(event) => onValue(event.target.value === '' ? undefined : new Date(event.target.value).toISOString())} />`;
    case 'hour':
      return html`<input class="input" type="time" ...${shared} value=${value} onInput=${(event) => event.target.value && onValue(event.target.value)} />`;
    case 'secret':
      return html`<input class="input mono" type="password" autocomplete="new-password" ...${shared} value=${value ?? ''} onInput=${text} />`;
    case 'pairs':
      return html`<${Typed} as="textarea" value=${value} write=${pairsText} read=${readPairs} onValue=${onValue} shared=${shared} rows=${field.rows} />`;
    case 'items':
      return html`<${Typed} as="textarea" value=${value} write=${(items) => (Array.isArray(items) ? items : []).join('\n')} read=${readItems} onValue=${onValue} shared=${shared} rows=${field.rows} />`;
    default: {
      const seek = (event) => {
        text(event);
        if (field.kind === 'job') form.seek(event.target.value);
      };
      return html`<input class="input ${field.mono ? 'mono' : ''}" type="text" autocomplete="off" spellcheck="false" ...${shared} value=${value ?? ''}
        placeholder=${field.placeholder ?? ''} title=${field.title} list=${LISTS[field.kind]} onInput=${seek} />`;
    }
  }
}

/** An input whose text is parsed into a value. The text stays as typed while the input has the focus. */
function Typed({ as, value, write, read, onValue, shared, rows = 3 }) {
  const element = useRef(null);
  const [text, setText] = useState(write(value));
  useEffect(() => {
    if (document.activeElement !== element.current) setText(write(value));
  }, [value]);
  const type = (event) => {
    setText(event.target.value);
    onValue(read(event.target.value));
  };
  return html`<${as} class="input mono" rows=${rows} spellcheck="false" ...${shared} ref=${element} value=${text} onInput=${type} />`;
}

const pairsText = (pairs) => Object.entries(pairs ?? {}).map(([key, value]) => `${key}=${value}`).join('\n');

const readItems = (text) => text.split('\n').map((line) => line.trim()).filter(Boolean);

function readPairs(text) {
  return Object.fromEntries(readItems(text).map((line) => {
    const equals = line.indexOf('=');
    return equals < 0 ? [line, ''] : [line.slice(0, equals).trim(), line.slice(equals + 1).trim()];
  }));
}

/** The autocomplete lists. */
export function Completions({ names }) {
  const all = { ...names, zones: Intl.supportedValuesOf('timeZone') };
  return Object.entries(all).map(([id, found]) => html`<datalist key=${id} id=${id}>${found.map((name) => html`<option key=${name} value=${name} />`)}</datalist>`);
}
