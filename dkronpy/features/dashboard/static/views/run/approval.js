// A run that waits for approval: what it would run with, and the buttons that approve or reject it.
import { html, useState } from '../../lib.js';
import { get, jobPath, post } from '../../core/api.js';
import { useLoad } from '../../core/load.js';
import { href } from '../../core/router.js';
import { choiceWords } from '../../core/targets.js';
import { relative, show } from '../../core/time.js';
import { attempt } from '../../parts/dialog.js';
import { Card, Facts, Failure } from '../../parts/page.js';

const MAX_COMMENT = 200;

/** @param {Record<string, string> | null} values */
const pairsOf = (values) => values && Object.keys(values).length > 0 && html`<pre>${Object.entries(values).map(([name, value]) => `${name}=${value}`).join('\n')}</pre>`;

/** @param {{ run: { job_name: string, run_id: string }, zone: string, onAnswered: () => void }} props */
export function ApprovalCard({ run, zone, onAnswered }) {
  const path = jobPath(run.job_name, 'runs', run.run_id);
  const { data: request, error } = useLoad((/** @type {AbortSignal} */ signal) => get(`${path}/approval`, {}, { signal }), [path]);
  const [comment, setComment] = useState('');
  if (!request) return error ? html`<${Failure} error=${error} />` : null;
  /** @type {(verb: string, done: string) => Promise<void>} */
  const answer = async (verb, done) => {
    await attempt(() => post(`${path}/${verb}`, { comment }), done);
    onAnswered();
  };
  /** @param {{ target: HTMLInputElement }} event */
  const type = (event) => setComment(event.target.value);
  return html`<${Card} title="This run needs approval"><div class="stack">
    <${Facts} facts=${[
      ['Role', request.role],
      ['Answer by', html`${show(request.expires_at, 'full', zone)} <span class="muted">(${relative(request.expires_at)})</span>`],
      ['Runs', request.only && choiceWords(request.only)],
      ['Parameters', pairsOf(request.env)],
      ...request.earlier_steps.flatMap(stepFacts),
      ...request.parents.flatMap(parentFacts),
    ]} />
    ${request.may_answer ? html`
      <div class="field"><label for="approval-comment">Why</label>
        <input id="approval-comment" class="input" type="text" autocomplete="off" maxlength=${MAX_COMMENT} value=${comment} onInput=${type} /></div>
      <div class="row">
        <button type="button" class="button primary" onClick=${() => answer('approve', 'The run was approved.')}>Approve</button>
        <button type="button" class="button danger" onClick=${() => answer('reject', 'The run was rejected.')}>Reject</button>
      </div>` : html`<p class="muted">You need the role ${request.role} to answer.</p>`}
  </div><//>`;
}

/** @param {{ job: string, run_id: string, status: string, parameters: Record<string, string> | null, return_data: object | null }} parent */
function parentFacts({ job, run_id: runId, status, parameters, return_data: returned }) {
  return [
    ['Parent', html`<a href=${href(['jobs', job, 'runs', runId])}>${job}</a> <span class="muted">${status.replace('_', ' ')}</span>`],
    ['Its parameters', pairsOf(parameters)],
    ...dataFacts(job, returned),
  ];
}

/** @param {{ job: string, return_data: object | null }} step */
function stepFacts({ job, return_data: returned }) {
  return [['Earlier step', html`<a href=${href(['jobs', job])}>${job}</a>`], ...dataFacts(job, returned)];
}

/** @type {(job: string, returned: object | null) => unknown[][]} */
const dataFacts = (job, returned) => (returned
  ? Object.entries(returned).map(([node, data]) => [`Returned on ${node}`, html`<pre>${JSON.stringify(data, null, 1)}</pre>`])
  : [['Returned', html`<span class="muted">Your roles don’t show the output of ${job}.</span>`]]);
