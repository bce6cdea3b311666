// Choosing channels, and who is told next if nobody acknowledges a failure.
import { html } from '../../lib.js';
import { Field } from './field.js';

/** A box for each of the `choices`, which are words by value. `path` names the `list` in errors. */
export function Checks({ choices, list, path, write }) {
  return Object.entries(choices).map(([value, words]) => html`<label key=${value} class="check"><input type="checkbox" checked=${list.includes(value)}
    data-path=${path && list.includes(value) ? `${path}.${list.indexOf(value)}` : undefined}
    onChange=${(event) => write(event.target.checked ? [...list, value] : list.filter((one) => one !== value))} />${words}</label>`);
}

/** The channels of a form as choices, with the job's owner and with those that are `chosen` but unknown. */
export function channelChoices({ names, draft }, chosen) {
  const owner = `the owner${draft.owner_email ? ` (${draft.owner_email})` : ''}`;
  return Object.fromEntries([...names.channels, 'owner', ...chosen].map((name) => [name, name === 'owner' ? owner : String(name)]));
}

/** `escalate` is the value at `path`, and `write` replaces it. Without channels there is no escalation. */
export function Escalation({ form, path, escalate, write }) {
  const to = [escalate?.to ?? []].flat();
  const fault = [...form.faults(path), ...form.faults(`${path}.to`, true)].join('; ');
  return html`<div class="escalation">
    <fieldset class="checks" tabindex="-1" data-path=${path}><legend>If nobody acknowledges a failure, also tell</legend>
      <${Checks} choices=${channelChoices(form, to)} list=${to} path="${path}.to" write=${(list) => write(list.length ? { ...escalate, to: list } : null)} /></fieldset>
    ${fault && html`<p class="small error" role="alert">${fault}</p>`}
    ${to.length > 0 && html`<div class="fields"><${Field} form=${form} field=${{
      path: `${path}.after`, label: 'Tell them after', kind: 'text', placeholder: '30m', help: 'The time since the first message.',
    }} /></div>`}
  </div>`;
}
