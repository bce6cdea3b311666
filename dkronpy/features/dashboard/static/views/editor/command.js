// What a job runs: a command or script, an HTTP request, what another executor does, or nothing because it runs elsewhere.
import { html, useRef } from '../../lib.js';
import { Field } from './field.js';
import { BLANK, EXECUTORS, REQUEST } from './fields.js';
import { Options } from './options.js';
import { CommandOrScript } from './script/source.js';
import { TryButton } from './script/trial.js';
import { Strict } from './strict.js';

/** The executors to choose from: those that some node has, and the job's own. */
function choicesOf(executors, chosen) {
  const { external, ...usual } = EXECUTORS;
  const others = executors.filter(({ name, nodes }) => !(name in EXECUTORS) && (nodes.length || name === chosen));
  return { ...usual, ...Object.fromEntries(others.map(({ name }) => [name, name])), external };
}

export function Command({ form, trial }) {
  const { draft, executors, executor } = form;
  const kept = useRef({}); // what was entered for the other executors
  const turn = (other) => {
    kept.current[draft.executor] = draft.executor_config;
    form.changeAll({ ...draft, executor: other, executor_config: kept.current[other] ?? (other === BLANK.executor ? BLANK.executor_config : {}) });
  };
  const named = !(draft.executor in EXECUTORS);
  const away = named && executors && !executor?.nodes.length;
  return html`<div class="part fields">
    <div class="runs-what">
      <${Field} form=${form} field=${{ path: 'executor', label: 'Runs', kind: 'choice', inline: true, choices: choicesOf(executors ?? [], draft.executor), write: turn }} />
      ${draft.executor !== 'external' && html`<${TryButton} trial=${trial} />`}
    </div>
    ${named && executor?.description && html`<p class="field wide small muted">${executor.description}</p>`}
    ${away && html`<p class="field wide small tone-warn" role="status">No live node can run ${draft.executor || 'this'} now: runs would wait or be skipped.${!executor && ' No server knows its options: they are in the JSON.'}</p>`}
    ${draft.executor === 'shell' && html`<${CommandOrScript} form=${form} />`}
    ${REQUEST.filter((field) => field.when(draft)).map((field) => html`<${Field} key=${field.path} form=${form} field=${field} />`)}
    ${executor && html`<${Options} form=${form} path="executor_config" options=${executor.options.filter((option) => option.required)} />`}
    <${Strict} form=${form} />
  </div>`;
}
