// A stored chain as one row of the table of jobs.
import { html } from '../lib.js';
import { may } from '../core/access.js';
import { href } from '../core/router.js';
import { ms, relative, show } from '../core/time.js';
import { counted } from '../core/words.js';
import { chainLook, remarksOn, shownOutcome, tellingOutcome } from './chain-state.js';
import { Icon } from './icons.js';
import { runJob, startsHere } from './run-job.js';
import { Shown } from './state.js';
import { Strip } from './strip.js';

/** @import {History, Outcome} from './chain-state.js' */

/** @type {Record<string, string>} The state of an execution that looks like that of a chain. */
const TICK_STATES = { approval: 'queued', waiting: 'queued', incomplete: 'missed' };

/** @param {string} first @param {Outcome} run */
function tickOf(first, run) {
  const { state, time, started_at: started, finished_at: finished } = shownOutcome(run);
  const seconds = started && finished ? (ms(finished) - ms(started)) / 1000 : null;
  return { id: run.run_id, href: href(['jobs', first, 'chain', run.run_id]), state: TICK_STATES[state] ?? state, at: time, seconds };
}

/** @param {{job: any, history?: History, box: unknown, shared: unknown}} props `job` is its first step, and `shared` are the cells that every job has. */
export function ChainRow({ job, history, box, shared }) {
  const outcome = history && tellingOutcome(history);
  const last = history?.runs[0]?.time;
  return html`<tr>
    ${box && html`<td class="box">${box}</td>`}
    <td class="first"><a class="name opens" href=${href(['chains', job.chain])}>${job.chain}</a>
      <div class="muted small nowrap">chain${history && ` of ${counted(history.steps.length, 'step')}`}</div></td>
    <td class="is">${history && html`<${Shown} ...${chainLook(job, history)} />`}
      ${outcome && html`<div class="muted small path">${remarksOn(outcome.steps)[0]}</div>`}</td>
    <td class="bars-cell"><${Strip} job=${job} ticks=${history?.runs.map((run) => tickOf(job.name, run))} /></td>
    <td class="nowrap muted last" title=${last ? show(last, 'full', job.timezone) : ''}>${last && relative(last)}</td>
    ${shared}
    ${box && html`<td class="acts"><div class="row-actions">${may('run') && startsHere(job)
      && html`<button type="button" class="button plain" title="Run" aria-label="Run ${job.chain}" onClick=${() => runJob(job.name)}><${Icon} name="play" /></button>`}</div></td>`}
  </tr>`;
}
