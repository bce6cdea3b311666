// The chosen step of a chain: its output or why it has none, its other tries, and what the user can do about it.
import { html } from '../../lib.js';
import { may, useAccess, useMayRun } from '../../core/access.js';
import { jobPath } from '../../core/api.js';
import { href, route, setQuery } from '../../core/router.js';
import { show } from '../../core/time.js';
import { zoneOfJob } from '../../core/zones.js';
import { OutputPanel } from '../../output/panel.js';
import { lookOf } from '../../parts/chain-state.js';
import { RunFiles } from '../../parts/files.js';
import { Icon } from '../../parts/icons.js';
import { runAgain } from '../../parts/run-job.js';
import { runHref } from '../../parts/runs.js';
import { exitOf, hasBegun, reasonOf, Shown, State, wordOf } from '../../parts/state.js';
import { ApprovalCard } from '../run/approval.js';
import { NO_OUTPUT } from '../run/details.js';
import { EndButton } from '../run/execution.js';
import { lastAttempts, Progress } from '../run/progress.js';
import { awaitsApproval, detailOf, mainExecution, mainRun } from './data.js';

/**
 * @typedef {import('./data.js').Step} Step
 * @typedef {import('./data.js').Execution} Execution
 */

/** @type {Record<string, string>} */
const CONDITIONS = { success: '', failure: ' fails', completion: ' ends' };
const MAX_NAMED_PARENTS = 3;

/** @param {{step: Step, steps: Step[], onChange: () => void}} props */
export function ChosenStep({ step, steps, onChange }) {
  const name = step.job_name;
  const allows = useAccess(name);
  const executions = [...step.runs, ...step.earlier_runs].flatMap((run) => run.executions);
  const execution = executions.find((one) => one.id === route.value.query.execution) ?? mainExecution(step);
  const asks = execution !== undefined && awaitsApproval(execution);
  const begun = execution !== undefined && hasBegun(execution);
  const nodes = lastAttempts(executions.filter((one) => one.run_id === execution?.run_id));
  const mayEnd = allows?.('run') && execution && !execution.external_id;
  const blockers = steps.filter((other) => step.blocked_by.includes(other.job_name));
  return html`<div id="chosen-step" class="stack" role="tabpanel" aria-label=${name}>
    <header>
      <div>
        <div class="row">
          <h2><a href=${href(['jobs', name])}>${name}</a></h2>
          ${execution && !asks ? html`<${State} run=${execution} />` : html`<${Shown} ...${lookOf(step)} />`}
          ${execution && html`<a class="small" href=${runHref(execution)}>Details</a>`}
        </div>
        <p class="muted small">${factsOf(step, execution)}</p>
      </div>
      <div class="row">
        ${mayEnd && html`<${EndButton} run=${execution} nodes=${nodes} />`}
        <${RunAgain} step=${step} from="here" onChange=${onChange} />
        ${blockers.map((blocker) => html`<${RunAgain} key=${blocker.job_name} step=${blocker} from=${blocker.job_name} onChange=${onChange} />`)}
        ${allows?.('edit') && html`<a class="button" href=${href(['edit', name], { chain: execution?.run_id })}><${Icon} name="pencil" />Edit the job</a>`}
        ${may('edit') && html`<a class="button" href=${href(['new'], { after: name })}><${Icon} name="plus" />Add a step after this one</a>`}
      </div>
    </header>
    ${nodes.length > 1 && html`<${Progress} nodes=${nodes} current=${execution?.node_name} mayEnd=${mayEnd} />`}
    ${executions.length > (mainExecution(step) ? 1 : 0) && html`<${Tries} step=${step} chosen=${execution} />`}
    ${asks && html`<${ApprovalCard} key=${execution.run_id} run=${execution} zone=${zoneOfJob(name)} onAnswered=${onChange} />`}
    ${allows && !asks && (begun && allows('output')
    ? html`<${OutputPanel} key=${execution.id} path=${jobPath(name, 'executions', execution.id)} run=${execution} onEnd=${onChange} />`
    : html`<p class="card empty">${begun ? NO_OUTPUT : `This step has no output${step.state.startsWith('waiting') ? ' yet' : ''}. ${detailOf(step)}`}</p>`)}
    ${allows?.('output') && execution && html`<${RunFiles} key=${execution.id} run=${execution} />`}
  </div>`;
}

/**
 * @param {Step} step
 * @param {Execution | undefined} execution
 */
function factsOf(step, execution) {
  const parents = Object.entries(step.parents).map(([parent, on]) => parent + CONDITIONS[on]);
  const place = parents.length ? `After ${parents.length > MAX_NAMED_PARENTS ? `${parents.length} steps` : parents.join(', ')}` : 'First step';
  if (!execution || awaitsApproval(execution)) return place;
  const started = execution.started_at && `${timeOf(execution)} on ${execution.node_name}`;
  return [place, started, reasonOf(execution), exitOf(execution)].filter(Boolean).join(' · ');
}

/** @param {Execution} execution */
const timeOf = (execution) => show(execution.started_at ?? execution.fire_time, 'full', zoneOfJob(execution.job_name));

/** @param {{step: Step, from: string, onChange: () => void}} props */
function RunAgain({ step, from, onChange }) {
  const allowed = useMayRun(step.job_name);
  const execution = mainExecution(step);
  if (!allowed || !execution || !mainRun(step)?.finished_at) return null;
  const again = async () => {
    await runAgain(execution, { stay: true });
    setQuery({ step: route.value.query.step ?? step.job_name, execution: '', line: '' });
    onChange();
    // This button is about to go, and the keyboard's focus would go with it.
    /** @type {HTMLElement | null} */ (document.querySelector('.chain-step[aria-selected="true"]'))?.focus({ preventScroll: true });
  };
  return html`<button type="button" class="button ${step.state === 'success' ? '' : 'primary'}" onClick=${again}><${Icon} name="play" /><span class="one-line">Run again from ${from}</span></button>`;
}

/** @param {{step: Step, chosen: Execution | undefined}} props */
function Tries({ step, chosen }) {
  /** @param {import('./data.js').Run[]} runs @param {string} prefix */
  const options = (runs, prefix) => runs.flatMap((run) => run.executions).map((one) => html`<option key=${one.id} value=${one.id}>
    ${prefix}${wordOf(one.state)}${one.node_name && ` on ${one.node_name}`}${one.attempt > 1 && `, attempt ${one.attempt}`}, ${timeOf(one)}</option>`);
  /** @param {{target: HTMLSelectElement}} event */
  const choose = ({ target }) => setQuery({ step: step.job_name, execution: target.value, line: '' });
  return html`<label class="tries"><span class="muted nowrap">Output of</span><select class="input" value=${chosen?.id ?? ''} onChange=${choose}>
    ${!mainExecution(step) && html`<option value="">${lookOf(step).word}</option>`}${options(step.runs, '')}${options(step.earlier_runs, 'Earlier try: ')}
  </select></label>`;
}
