// Where an execution's time went: what it waited for, being sent to its node, running.
import { html } from '../lib.js';
import { ms, now, show, span } from '../core/time.js';
import { startDelay } from '../parts/runs.js';
import { hasBegun, isOpen } from '../parts/state.js';

const WAITED = {
  overlap: 'waited for an earlier run to end', group_full: 'waited for a place in its group', no_target: 'waited for a node', no_report: 'waited for its report',
  approval: 'waited for approval', excluded: 'waited for the end of a blackout', catching_up: 'waited for late runs', rollout: 'waited for its turn',
};
const SECOND = 1000;

/** [{name, word, until}]: the phases of an execution with their ends (ms), and the time at which the first one began. */
function phasesOf(run) {
  const decided = ms(run.decided_at ?? run.fire_time);
  const own = run.attempt > 1 || run.trigger === 'backfill'; // its fire was long ago
  const due = own ? decided : Math.min(ms(run.fire_time ?? run.decided_at), decided);
  const end = run.finished_at ? ms(run.finished_at) : isOpen(run.state) ? now.value : ms(run.started_at ?? run.decided_at);
  if (!hasBegun(run)) return { due, phases: [{ name: 'waited', word: WAITED[run.reason] ?? 'waited', until: end }] };
  const retry = run.attempt > 1;
  const phases = [];
  if (decided - due >= SECOND) phases.push({ name: 'waited', word: 'waited for a leader', until: decided });
  if (retry || run.waited_for) {
    phases.push({ name: 'waited', word: retry ? 'waited to retry' : WAITED[run.waited_for] ?? 'waited', until: Math.min(ms(run.not_before ?? run.decided_at), end) });
  }
  if (run.state !== 'queued') phases.push({ name: 'dispatched', word: 'being sent to the node', until: run.started_at ? ms(run.started_at) : end });
  if (run.started_at) phases.push({ name: 'ran', word: isOpen(run.state) ? 'running' : 'ran', until: end });
  return { due, phases };
}

/** {due, parts}: the phases with their lengths. */
function partsOf(run) {
  const { due, phases } = phasesOf(run);
  let begin = due;
  const parts = phases.map((phase) => {
    const until = Math.max(phase.until, begin); // the node's clock may be behind the leader's
    const length = until - begin;
    begin = until;
    return { ...phase, length };
  }).filter((part) => run.attempt || part.length >= SECOND); // most fires that don't run didn't wait either
  return { due, parts };
}

/** What has delayed an execution by a second or more, in words. */
export const waitsOf = (run) => partsOf(run).parts.filter(({ name, length }) => name !== 'ran' && length >= SECOND).map(({ word, length }) => `${span(length)}, ${word}`);

export function TimeSplit({ run, zone }) {
  const { due, parts } = partsOf(run);
  const late = startDelay(run);
  return html`<div class="split">
    ${parts.length > 0 && html`<div class="split-bar" aria-hidden="true">${parts.map((part) => html`<div key=${part.word} class=${part.name} style=${{ flexGrow: part.length }}></div>`)}</div>
    <table class="table"><caption class="unseen">Timing</caption><tbody>
      ${parts.map((part) => html`<tr key=${part.word}><td>${part.word}</td><td class="number">${span(part.length)}</td></tr>`)}
    </tbody></table>`}
    <p class="muted small">${run.attempt > 1 ? 'decided' : 'due'} ${show(due, 'full', zone)}${run.started_at ? `, started ${show(run.started_at, 'time', zone)}` : ''}${
      run.finished_at && hasBegun(run) ? `, ended ${show(run.finished_at, 'time', zone)}` : ''}${late && `; start delay ${late}`}</p>
  </div>`;
}
