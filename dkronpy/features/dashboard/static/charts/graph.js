// Draws the graph of jobs and their parents.
import { html, useLayoutEffect } from '../lib.js';
import { href } from '../core/router.js';
import { Lines, useLayout } from './graph-layout.js';

const CARD_HEIGHT = 56;
const RESULTS = {
  success: { tone: 'good', words: 'succeeded' },
  failed: { tone: 'bad', words: 'failed' },
  partially_failed: { tone: 'bad', words: 'partly failed' },
  '': { tone: 'quiet', words: 'no result yet' },
};

/** `jobs` as `/v1/graph` returns them; `current` is highlighted. `looks` has the {tone, words} that replace the own state of some jobs. */
export function Graph({ jobs, current, looks = new Map() }) {
  const steps = stepsOf(jobs).map((step) => ({ ...step, ...looks.get(step.job_name) }));
  const { frame, layout } = useLayout(steps, CARD_HEIGHT);
  useLayoutEffect(() => { // a large graph begins at this job
    frame.current.scrollTop = frame.current.querySelector('[aria-current]').offsetTop - frame.current.clientHeight / 2;
  }, [current, layout.kind]);
  return html`<div class="graph-frame" data-layout=${layout.kind} ref=${frame}><div class="chain-graph">
    <div role="group" aria-label="What runs after what" style=${{ height: `${layout.height}px` }}>
      ${steps.map(({ job_name: name, tone, words, blocked }, index) => html`<a key=${name} class="chain-step ${blocked ? 'blocked' : ''}" href=${href(['jobs', name])}
          style=${layout.styleAt(layout.points[index])} aria-current=${name === current ? 'true' : undefined} title="${name}: ${words}">
        <strong class="one-line" dir="auto">${name}</strong><span class="one-line small tone-${tone}">${words}</span></a>`)}
    </div>
    <${Lines} steps=${steps} layout=${layout} dots=${steps.map(({ tone, blocked }) => `tone-${tone} ${blocked ? '' : 'ran'}`)} />
  </div></div>`;
}

/** The jobs as the layout takes them: each after its parents, and without the parents that the graph lacks. */
function stepsOf(jobs) {
  const unvisited = new Map(jobs.map((job) => [job.name, job]));
  const steps = new Map();
  const visit = (name) => {
    const job = unvisited.get(name);
    if (!unvisited.delete(name)) return;
    job.parents.forEach((parent) => visit(parent.job));
    const parents = job.parents.filter((parent) => steps.has(parent.job)).map((parent) => [parent.job, parent.on]);
    steps.set(name, { job_name: name, parents: Object.fromEntries(parents), ...lookOf(job) });
  };
  jobs.forEach((job) => visit(job.name));
  return [...steps.values()];
}

function lookOf(job) {
  const met = job.parents.filter((parent) => parent.met.length).length;
  const waits = job.require === 'all' && job.parents.length > 1 ? `, ${met} of ${job.parents.length} met` : '';
  if (job.running) return { tone: 'busy', words: `running${waits}` };
  if (job.disabled || job.shadow) return { tone: 'quiet', words: `${job.disabled ? 'disabled' : 'shadow'}${waits}` };
  if (job.blocked_by.length) return { tone: 'warn', words: `waits for ${job.blocked_by.join(', ')}`, blocked: true };
  const { tone, words } = RESULTS[job.status] ?? { tone: 'quiet', words: job.status };
  return { tone, words: words + waits };
}
