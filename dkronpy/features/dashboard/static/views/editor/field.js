// One field of the form: label, input, help and errors.
import { html } from '../../lib.js';
import { valueAt } from './fields.js';
import { ScriptInput } from './script/input.js';
import { FORMATS, Typed } from './typed.js';

/** The ids of the autocomplete lists, by kind of field. */
const LISTS = { zone: 'zones', job: 'jobs', calendar: 'calendars', group: 'groups', role: 'roles', country: 'countries' };
/** Kinds with several values in one input, which shows the errors of all of them. */
const COMPOSED = new Set(['items', 'words', 'pairs']);
const FLAG = { on: true, off: false };

/**
 * `form`: from `useForm`; `field`: as in fields.js, with its `path` from the definition's root; `also`: more
 * errors; `shown`: another value than the draft's; `write(value)`: replaces the default change handler;
 * `unseen`: only screen readers get the label; `switches`: the path of the object that is null while the field is empty.
 */
export function Field({ form, field }) {
  const id = field.id ?? fieldId(field.path);
  const value = field.shown ?? valueAt(form.draft, field.path);
  const told = field.silent ? [] : form.faults(field.path, COMPOSED.has(field.kind));
  const fault = (told.length ? told : field.also ?? []).join('; ');
  const joined = FORMATS[field.kind]?.doubt?.(value);
  const doubts = joined ? [`“${joined}” counts as one. If you mean several, give each its own line`] : [];
  const warning = fault ? '' : [...doubts, ...form.warnings?.(field.path, COMPOSED.has(field.kind)) ?? []].join('; ');
  const onValue = field.write ?? ((changed) => (field.switches && !changed ? form.change(field.switches, null) : form.change(field.path, changed)));
  const shared = {
    id, 'data-path': field.path, disabled: form.editing && field.onlyNew, 'aria-invalid': fault ? 'true' : undefined,
    'aria-describedby': `${field.help ? `${id}-help` : ''} ${fault ? `${id}-fault` : ''} ${warning ? `${id}-warning` : ''}`.trim() || undefined,
  };
  const notes = html`${field.help && html`<p id="${id}-help" class="small muted">${field.help}</p>`}
    ${fault && html`<p id="${id}-fault" class="small error" role="alert">${fault}</p>`}
    ${warning && html`<p id="${id}-warning" class="small tone-warn" role="status">${warning}</p>`}`;
  const flag = field.kind === 'flag' ? FLAG : field.flag;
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
  if (field.kind in FORMATS) return html`<${Typed} format=${FORMATS[field.kind]} value=${value} onValue=${onValue} shared=${shared} rows=${field.rows} />`;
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
    case 'secret':
      return html`<input class="input mono" type="password" autocomplete="new-password" ...${shared} value=${value ?? ''} onInput=${text} />`;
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

/** The autocomplete lists. */
export function Completions({ names }) {
  const all = { ...names, zones: Intl.supportedValuesOf('timeZone') };
  return Object.entries(all).map(([id, found]) => html`<datalist key=${id} id=${id}>${found.map((name) => html`<option key=${name} value=${name} />`)}</datalist>`);
}
