// Draws the steps of one run of a chain, and lets the user choose one.
import { html } from '../../lib.js';
import { Lines } from '../../charts/graph-layout.js';
import { lookOf } from '../../parts/chain-state.js';
import { elapsed } from '../../parts/runs.js';
import { exitOf, reasonOf, Shown } from '../../parts/state.js';
import { detailOf, mainExecution, mainRun } from './data.js';

/** @typedef {import('./data.js').Step} Step */

/** @type {Record<string, number>} */
const MOVES = { ArrowLeft: -1, ArrowUp: -1, ArrowRight: 1, ArrowDown: 1 };

/**
 * The steps are tabs: Tab reaches the chosen one, and the arrow keys the others.
 * @param {{steps: Step[], layout: import('../../charts/graph-layout.js').Layout, chosen: Step, onChoose: (step: Step) => void}} props
 */
export function ChainGraph({ steps, layout, chosen, onChoose }) {
  const { kind, height, points } = layout;
  /** @param {KeyboardEvent} event */
  const move = (event) => {
    const index = { Home: 0, End: steps.length - 1 }[event.key] ?? steps.indexOf(chosen) + MOVES[event.key];
    if (!steps[index] || event.altKey || event.metaKey) return;
    event.preventDefault();
    onChoose(steps[index]);
    document.getElementById(`step-${index}`)?.focus();
  };
  /** @param {Step} step */
  const open = (step) => {
    onChoose(step);
    document.querySelector('#chosen-step header')?.scrollIntoView({ block: 'nearest' }); // on a phone, it is below all steps
  };
  return html`<div class="chain-graph">
    <div role="tablist" aria-label="Steps" aria-orientation=${kind === 'rows' ? 'vertical' : 'horizontal'} style=${{ height: `${height}px` }} onKeyDown=${move}>
      ${steps.map((step, index) => html`<button key=${step.job_name} id="step-${index}" type="button" role="tab" class="chain-step" data-state=${step.state} data-ran=${String(step.runs.length > 0)}
          style=${layout.styleAt(points[index])} aria-selected=${step === chosen} aria-controls="chosen-step" tabindex=${step === chosen ? 0 : -1} onClick=${() => open(step)}>
        <${StepLabel} step=${step} /></button>`)}
    </div>
    <${Lines} steps=${steps} layout=${layout} dots=${steps.map((step) => `tone-${lookOf(step).tone} ${step.runs.length ? 'ran' : ''}`)} />
  </div>`;
}

/** @param {{step: Step}} props */
function StepLabel({ step }) {
  const run = mainRun(step);
  const execution = mainExecution(step);
  const line = step.state === 'approval' ? '' : execution ? reasonOf(execution) || execution.last_line || exitOf(execution) : detailOf(step);
  return html`
    <strong class="one-line" dir="auto" title=${step.job_name}>${step.job_name}</strong>
    <${Shown} ...${lookOf(step)} />
    <span class="took muted small number nowrap">${run?.started_at && elapsed(run)}</span>
    <span class="last one-line muted small" dir="auto" title=${line}>${line}</span>`;
}
