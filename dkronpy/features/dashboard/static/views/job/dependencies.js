// A graph of a job's parents and dependents.
import { html } from '../../lib.js';
import { get, jobPath } from '../../core/api.js';
import { useLoad } from '../../core/load.js';
import { Card } from '../../parts/page.js';
import { Graph } from '../../charts/graph.js';

const LINES = { success: 'solid', failure: 'dashed', completion: 'dotted' };

export function JobDependencies({ job, beat, looks, title = 'Dependencies' }) {
  const { data } = useLoad((signal) => get(jobPath(job.name, 'graph'), {}, { signal }), [job.name, beat]);
  if (!data || data.jobs.length < 2) return null;
  const used = new Set(data.jobs.flatMap(({ parents }) => parents.map(({ on }) => on)));
  const legend = Object.entries(LINES).filter(([on]) => used.has(on)).map(([on, line]) => `${line}: on ${on}`).join(', ');
  return html`<${Card} title=${title} aside=${(used.has('failure') || used.has('completion')) && legend}><${Graph} jobs=${data.jobs} current=${job.name} looks=${looks} /><//>`;
}
