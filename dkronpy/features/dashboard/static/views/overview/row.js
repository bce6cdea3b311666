// What the rows of broken and of recovered jobs share.
import { html } from '../../lib.js';
import { connection } from '../../core/live.js';
import { clock } from '../../core/prefs.js';
import { href } from '../../core/router.js';
import { dayKey, now, show } from '../../core/time.js';
import { zoneOfJob } from '../../core/zones.js';
import { runAgain, runJob } from '../../parts/run-job.js';
import { runHref } from '../../parts/runs.js';
import { State } from '../../parts/state.js';
import { Flaps } from '../../parts/trouble.js';

/** A time today as 02:30, another one with its day. On the clocks of different jobs, each with its day and place. */
export function when(time, job) {
  const today = clock.value === 'viewer' && dayKey(time) === dayKey(now.value);
  return show(time, today ? 'minute' : 'short', zoneOfJob(job));
}

export const fullTime = (time, job) => show(time, 'full', zoneOfJob(job));

/** The job's name, which opens its bad run. */
export function JobName({ one: { job, run, flapping } }) {
  return html`<a class="opens" href=${run ? runHref(run) : href(['jobs', job])}>${job}</a>${flapping && html` <${Flaps} />`}`;
}

/** Repeats the job's bad run, and shows the new one. `runs` are those in progress. */
export function Again({ one: { job, run, external }, runs, allowed }) {
  const current = runs.find((other) => other.job_name === job);
  if (current) return html`<a class="again" href=${runHref(current)}><${State} run=${current} /></a>`;
  if (!allowed || external || connection.value === 'lost') return null;
  const repeatable = run?.count === 1; // unless it is no longer kept, or stands for several that did not start
  const label = repeatable ? 'Run again' : 'Run now';
  // The newest failure may be a try by hand, so the server picks the run whose work is missing.
  const id = ['failed', 'timed_out'].includes(run?.state) ? undefined : run?.id.split('-')[0];
  const start = () => (repeatable ? runAgain({ job_name: job, run_id: id }) : runJob(job));
  return html`<button type="button" class="button again" aria-label="${label}: ${job}" onClick=${start}>${label}</button>`;
}
