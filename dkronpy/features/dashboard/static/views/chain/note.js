// Says on the page of a step's run how its whole chain went.
import { html } from '../../lib.js';
import { href } from '../../core/router.js';
import { lookOf, summaryOf } from '../../parts/chain-state.js';
import { Shown } from '../../parts/state.js';
import { useChain } from './data.js';

/** @type {Record<string, string>} */
const RESULTS = { success: 'succeeded', failed: 'failed', approval: 'needs approval', skipped: 'was skipped' };

/** @param {{job: string, run: string}} props */
export function ChainNote({ job, run }) {
  const { data: chain, error } = useChain(job, run);
  if (error) return html`<p class="notice">The other steps of this chain didn’t load: ${error.message}</p>`;
  if (!chain || (chain.steps.length < 2 && !chain.chains.length)) return null;
  const replaced = chain.steps.some((step) => step.job_name === job && step.earlier_runs.some((one) => one.run_id === run));
  return html`<div class="card row chain-note" data-state=${chain.state} role="status">
    <${Shown} ...${lookOf(chain)} word="The chain ${RESULTS[chain.state] ?? `is ${chain.state}`}" />
    <span class="path">${summaryOf(chain)}${replaced && ' This run is an earlier try.'}</span>
    <a class="button" href=${href(['jobs', job, 'chain', run])}>Show the chain</a>
  </div>`;
}
