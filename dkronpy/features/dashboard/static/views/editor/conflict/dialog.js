// Tells somebody who saves that another person was faster: who, when and what. Where both have changed the same thing, it asks.
import { html, useMemo, useState } from '../../../lib.js';
import { get, jobPath } from '../../../core/api.js';
import { useLoad } from '../../../core/load.js';
import { personOf } from '../../../core/person.js';
import { relative, show } from '../../../core/time.js';
import { Dialog } from '../../../parts/dialog.js';
import { changedFields, Difference, differences } from '../../../parts/difference.js';
import { TextDifference } from '../../../parts/text-difference.js';
import { merge } from './merge.js';
import { TakeOver } from './take-over.js';

/**
 * @import {Clash, Side} from './merge.js'
 * @import {RecordType, Version} from './saving.js'
 */

const SHOWN_EDITS = 5;

/** @param {{type: RecordType, base: Version, current: Version, draft: any, onAdopt: (merged: any) => void, onSave: (merged: any) => unknown, onClose: () => void}} props */
export function Changed({ type, base, current, draft, onAdopt, onSave, onClose }) {
  const [choices, setChoices] = useState({});
  /** @type {ReturnType<typeof merge>} */
  const { merged, clashes } = useMemo(() => merge({ base: base.definition, mine: draft, theirs: current.definition }, type.units ?? [], choices), [choices, draft, current]);
  const theirs = differences(base.definition, current.definition);
  const mine = changedFields(differences(current.definition, merged));
  const undecided = clashes.some(({ path }) => !choices[path]);
  return html`<${Dialog} title="${base.record.name} was changed while you were editing" onClose=${onClose}>
    <div class="conflict stack">
      <${Edits} type=${type} base=${base} renamed=${current.record.name !== base.record.name} />
      ${Object.keys(theirs).length > 0 && html`<details open=${!clashes.length}><summary>All their changes</summary><${Difference} changes=${theirs} /></details>`}
      ${clashes.map((clash) => html`<${Choice} key=${clash.path} clash=${clash} chosen=${choices[clash.path]}
        onChoose=${(/** @type {Side} */ side) => setChoices({ ...choices, [clash.path]: side })} />`)}
      <p role="status">${undecided ? 'Choose what to keep. All other changes stay, both theirs and yours.'
        : mine ? `Merging adds your changes (${mine}) to their version.` : 'Nothing of yours differs from their version.'}</p>
      <${TakeOver} source=${current.record.source} />
    </div>
    <div class="actions"><button type="button" class="button" onClick=${onClose}>Back</button>
      <button type="button" class="button" disabled=${undecided} onClick=${() => onAdopt(merged)}>Merge and edit</button>
      <button type="button" class="button primary" disabled=${undecided} onClick=${() => onSave(merged)}>Merge and save</button></div>
  <//>`;
}

/** @param {{type: RecordType, base: Version, onSave: () => unknown, onClose: () => void}} props */
export function Deleted({ type, base, onSave, onClose }) {
  return html`<${Dialog} title="${base.record.name} was deleted while you were editing" onClose=${onClose}>
    <${Edits} type=${type} base=${base} deleted />
    <p>Your version is still in the form. You can create the ${type.noun} again from it.</p>
    <div class="actions"><button type="button" class="button" onClick=${onClose}>Back</button>
      <button type="button" class="button primary" onClick=${onSave}>Create it again</button></div>
  <//>`;
}

// ---- Who, and when

/**
 * The edits after a version, oldest first. A job's own list is more exact than the audit log, but may be deleted with the job.
 * @param {RecordType} type @param {Version} version @param {boolean} deleted @param {AbortSignal} signal
 */
async function editsAfter({ noun }, { record: { name }, since }, deleted, signal) {
  /** @type {any[]} */
  const edits = await (noun === 'job' && !deleted ? get(jobPath(name, 'changes'), {}, { signal }) : get('activity', { kind: noun, name, since, allowed: true }, { signal }));
  return edits.filter(({ at, action }) => ['created', 'changed', 'renamed', 'deleted'].includes(action) && Date.parse(at) > Date.parse(since)).reverse()
    .map((edit) => ({ ...edit, fields: edit.action === 'changed' && (edit.detail?.replaceAll('_', ' ') ?? changedFields(edit.changes)) }));
}

/** @param {{type: RecordType, base: Version, deleted?: boolean, renamed?: boolean}} props */
function Edits({ type, base, deleted = false, renamed = false }) {
  const { data, error } = useLoad((/** @type {AbortSignal} */ signal) => editsAfter(type, base, deleted || renamed, signal), [base]);
  if (error) return html`<p class="muted">The server can’t say who it was: ${error.message}</p>`;
  if (!data?.length) return html`<p class="muted">${data ? 'There is no record of who it was.' : 'Looking up who it was…'}</p>`;
  return html`<ul class="edits">
    ${data.length > SHOWN_EDITS && html`<li class="muted">The last ${SHOWN_EDITS} of ${data.length} changes:</li>`}
    ${data.slice(-SHOWN_EDITS).map((/** @type {any} */ { at, by, action, fields }) => html`<li key=${at}>
      <strong>${personOf(by)}</strong> ${action} ${fields || `the ${type.noun}`} <span class="muted nowrap" title=${show(at, 'full')}>${relative(at)}</span></li>`)}</ul>`;
}

// ---- What both have changed

/** @param {unknown} value @returns {string} */
function textOf(value) {
  if (value === null || typeof value !== 'object') return String(value ?? '');
  if (Array.isArray(value)) return value.map((item) => (typeof item === 'string' ? item : JSON.stringify(item))).join('\n');
  const entries = Object.entries(value).map(([key, one]) => [shortPath(key), textOf(one)]).filter(([, text]) => text);
  return entries.map(([key, text]) => `${key}:${text.includes('\n') ? `\n${text}`.replaceAll('\n', '\n  ') : ` ${text}`}`).join('\n');
}

/** @param {string} path */
const shortPath = (path) => path.replace(/^executor_config\./, '');

/** @param {{clash: Clash, chosen?: Side, onChoose: (side: Side) => void}} props */
function Choice({ clash, chosen, onChoose }) {
  const texts = { theirs: textOf(clash.theirs), mine: textOf(clash.mine) };
  const long = `${texts.theirs}${texts.mine}`.includes('\n');
  /** @param {Side} side @param {string} label @param {string} sign */
  const option = (side, label, sign) => html`<label class="side-choice ${side}">
    <input type="radio" name="keep ${clash.path}" checked=${chosen === side} onChange=${() => onChoose(side)} />
    <span>${label}${long && ` (${sign})`}</span>${!long && html`<code>${texts[side] || '(nothing)'}</code>`}</label>`;
  return html`<fieldset class="clash"><legend>You both changed <strong>${shortPath(clash.path)}</strong></legend>
    ${option('theirs', 'Keep theirs', '−')}${option('mine', 'Keep mine', '+')}
    ${long && html`<${TextDifference} before=${texts.theirs} after=${texts.mine} />`}
  </fieldset>`;
}
