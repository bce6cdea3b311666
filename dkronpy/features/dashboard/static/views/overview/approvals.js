// The runs that wait for the user's approval.
import { html } from '../../lib.js';
import { get } from '../../core/api.js';
import { useEvents } from '../../core/live.js';
import { useLoad, useThrottled } from '../../core/load.js';
import { byPerson } from '../../core/person.js';
import { href } from '../../core/router.js';
import { relative } from '../../core/time.js';
import { Card, Failure } from '../../parts/page.js';
import { ProblemState, TRIGGERS } from '../../parts/state.js';
import { fullTime, when } from './row.js';

/** @typedef {{job_name: string, run_id: string, may_answer: boolean, scheduled_time: string, expires_at: string, trigger: keyof typeof TRIGGERS, triggered_by: string}} Request */

const SHOWN = 20;

export function Approvals() {
  const { data, error, refresh } = useLoad((/** @type {AbortSignal} */ signal) => get('approvals', {}, { signal }), []);
  const soon = useThrottled(refresh, 1000);
  useEvents([], [], (/** @type {string} */ name) => ['overview', 'ready'].includes(name) && soon());
  /** @type {Request[]} */
  const mine = (data ?? []).filter((/** @type {Request} */ request) => request.may_answer);
  if (error) return html`<${Failure} error=${error} />`;
  return mine.length > 0 && html`<${Card} title="Waiting for your approval" flush aside=${mine.length > SHOWN && `the oldest ${SHOWN} of ${mine.length}`}>
    <ul class="list troubles">${mine.slice(0, SHOWN).map((request) => html`<${Row} key=${request.job_name + request.run_id} request=${request} />`)}</ul>
  <//>`;
}

/** @param {{request: Request}} props */
function Row({ request: { job_name: job, run_id: run, scheduled_time: time, expires_at: expires, trigger, triggered_by: author } }) {
  const page = href(['jobs', job, 'runs', run]);
  return html`<li>
    <${ProblemState} problem="approval" />
    <span class="what"><a class="opens" href=${page}>${job}</a><span class="cause">for ${when(time, job)}, started ${TRIGGERS[trigger]}${trigger === 'manual' && byPerson(author)}</span></span>
    <span class="since" title=${fullTime(expires, job)}>expires ${relative(expires)}</span>
    <span class="buttons"><a class="button" aria-label="Approve or reject ${job}" href=${page}>Approve or reject…</a></span>
  </li>`;
}
