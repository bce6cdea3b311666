// What the draft's schedule does to the job's runs of the next month, in one line.
import { html } from '../../lib.js';
import { post } from '../../core/api.js';
import { useLoad } from '../../core/load.js';
import { span } from '../../core/time.js';

const VERBS = { added: ['comes', 'come'], removed: ['goes', 'go'], moved: ['moves', 'move'] };

/** `before`: the saved job. `timing`: the draft's fields that decide when it fires, or null if none differs. */
export function ChangedRuns({ before, timing }) {
  const asked = timing ? JSON.stringify({ jobs: [{ ...before, ...timing }], busiest: 0 }) : '';
  const load = async (signal) => asked && { asked, ...(await post('whatif', JSON.parse(asked), { signal })) };
  const { data } = useLoad(load, [asked]);
  if (!asked || data?.asked !== asked) return null; // the form shows what is wrong with a draft
  const days = Math.floor((Date.parse(data.to) - Date.parse(data.from)) / 86400000);
  if (!days) return null;
  const changes = data.shadows ?? data;
  const dependents = changes.dependents.filter(({ name }) => name !== before.name).length;
  return html`<p class="small muted changed-runs" role="status">Next ${days === 1 ? 'day' : `${days} days`}${data.shadows && ', if this shadow were cut over'}: ${inWords(changes.jobs[0])}.
    ${dependents > 0 && ` This affects ${dependents} dependent ${dependents === 1 ? 'job' : 'jobs'}.`}</p>`;
}

function inWords(job) {
  const effects = Object.keys(VERBS).filter((effect) => job?.effects[effect]);
  if (!effects.length) return 'no run changes';
  return effects.map((effect, index) => {
    const runs = job.effects[effect];
    const noun = index ? '' : runs === 1 ? ' run' : ' runs';
    return `${runs.toLocaleString('en')}${noun} ${VERBS[effect][runs === 1 ? 0 : 1]}${effect === 'moved' ? ` ${shifted(job.shift)}` : ''}`;
  }).join(', ');
}

function shifted({ least, most }) {
  const far = span(Math.max(-least, most) * 1000);
  if (least < 0 && most > 0) return `by up to ${far}`;
  return `${least === most ? '' : 'up to '}${far} ${least < 0 ? 'earlier' : 'later'}`;
}
