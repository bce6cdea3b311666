// A job's parents and the condition on their results.
import { html } from '../../lib.js';
import { Field } from './field.js';
import { listAt } from './fields.js';
import { Fault, Rows } from './rows.js';

const OUTCOMES = { success: 'succeeded', failure: 'failed', completion: 'ended, with any result' };
const REQUIRE = { all: 'all have: one run for all', any: 'any has: one run for each' };
const MATCH = { oldest: 'use its oldest waiting run', newest: 'use its newest run' };
const WHOLE = { parents: [], require: 'all', window: '24h' };

export function Parents({ form }) {
  const { draft, changeAll } = form;
  if (!draft.depends_on) {
    const several = () => changeAll({ ...draft, parent_job: '', depends_on: { ...WHOLE, parents: [{ job: draft.parent_job, on: 'success' }] } });
    return html`<div class="fields"><${Field} form=${form} field=${{
        path: 'parent_job', label: 'After every success of', kind: 'job', wide: true, empty: '', help: 'The job that starts this one.',
      }} />
      <div class="field wide"><button type="button" class="button start" onClick=${several}>Several jobs, or other outcomes…</button></div></div>`;
  }
  const many = listAt(draft, 'depends_on.parents').length > 1;
  return html`<${Rows} form=${form} path="depends_on.parents" one="Parent" blank=${{ job: '', on: 'success' }} row=${(path) => html`
      <${Field} form=${form} field=${{ path: `${path}.job`, label: 'Job', kind: 'job', empty: '', required: true }} />
      <${Field} form=${form} field=${{ path: `${path}.on`, label: 'When it has', kind: 'choice', choices: OUTCOMES }} />`} />
    <${Fault} form=${form} path="depends_on" />
    ${many && html`<div class="fields">
      <${Field} form=${form} field=${{ path: 'depends_on.require', label: 'Run when', kind: 'choice', choices: REQUIRE }} />
      ${draft.depends_on.require !== 'any' && html`<${Field} form=${form} field=${{
        path: 'depends_on.window', label: 'Within', kind: 'text', empty: '', help: 'How far apart the parents’ runs may end, such as 24h.',
      }} /><${Field} form=${form} field=${{
        path: 'depends_on.match', label: 'If a parent has run several times', kind: 'choice', choices: MATCH, wide: true,
        help: 'Only for unrelated parents. Runs that come from the same run of an earlier step always belong together.',
      }} />`}</div>`}`;
}

/** How a command gets what its parents have made. */
export function ParentVariables({ draft }) {
  const parents = draft.parent_job ? [draft.parent_job] : listAt(draft, 'depends_on.parents').map((one) => one?.job ?? one);
  const first = String(parents[0] ?? '');
  const prefix = parents.length > 1 ? `$PARENT_${first.toUpperCase().replace(/[^A-Z0-9]/g, '_')}` : '$PARENT';
  return first && html`<div class="parent-variables small muted">
    <p>If ${first} runs <code>${'echo file=a.csv >> "$RETURN_DATA_FILE"'}</code>, this step has <code>a.csv</code> in <code>${prefix}_DATA_FILE</code>. Files that it puts into <code>$RETURN_FILES_DIR</code> arrive in <code>$PARENT_FILES_DIR</code>.</p>
    <p><code>$CHAIN_SCHEDULE_TIME</code> is when the first step was due, and <code>$PARENTS_FILE</code> has the parents’ runs as JSON.</p>
  </div>`;
}

/** Whether the job runs only when triggered. */
export const isManual = (draft) => String(draft.schedule).trim().toLowerCase() === '@manually' && !listAt(draft, 'schedules').length;

export const hasParents = (draft) => Boolean(draft.parent_job || draft.depends_on);

/** Describe when the job runs. */
export function parentsInWords(draft) {
  const { parent_job: parent, depends_on: several } = draft;
  if (!several) return `After every success of ${parent}`;
  const words = { success: 'succeeded', failure: 'failed', completion: 'ended' };
  const told = listAt(draft, 'depends_on.parents').map((one) => (typeof one === 'string' ? { job: one } : one)).filter((one) => one?.job)
    .map((one) => `${one.job} has ${words[one.on] ?? words.success}`);
  if (!told.length) return 'After its parents';
  const all = several.require !== 'any';
  return `After ${told.join(all ? ' and ' : ' or ')}${all && told.length > 1 ? `, within ${several.window || '24h'}` : ''}`;
}
