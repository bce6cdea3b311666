// The list of the overlaps to come. Each shows its jobs on the timeline, and offers a time that solves it.
import { html, useState } from '../../lib.js';
import { post } from '../../core/api.js';
import { go, href, route } from '../../core/router.js';
import { ms, show } from '../../core/time.js';
import { counted } from '../../core/words.js';
import { attempt } from '../../parts/dialog.js';
import { Icon } from '../../parts/icons.js';
import { Card } from '../../parts/page.js';
import { iso, MINUTE, revealing, snapped } from './axis.js';
import { moving } from './move.js';
import { NO_QUESTION } from './panel.js';
import { listed, overlapWords } from './words.js';

const AT_FIRST = 3;

/** `answer`: that of `GET /v1/timeline/overlaps`. Jobs often share a node without harm, so that is only listed `withNodes`. */
export function OverlapList({ answer: { overlaps, total, on_nodes: onNodes, to, known_until: knownUntil }, withNodes }) {
  const [all, setAll] = useState(false);
  const shown = overlaps.filter(({ kind }) => withNodes || kind !== 'node');
  const count = withNodes ? total : total - onNodes;
  const until = `until ${show(to, 'day')}${knownUntil ? `; some may be missing after ${show(knownUntil, 'short')}` : ''}`;
  const shared = !withNodes && onNodes > 0 && html`<a href=${href(['timeline'], { ...route.value.query, by: 'node', page: '' })}>${counted(onNodes, 'overlap')} on nodes</a>`;
  if (!count) return html`<p class="muted tl-clear"><${Icon} name="check" /><span>${shared ? 'No job overlaps with itself or has to wait for its group' : 'No overlaps are in sight'} ${until}. ${shared}</span></p>`;
  const more = shown.length > AT_FIRST && html`<button type="button" class="link" aria-expanded=${all} onClick=${() => setAll(!all)}>
    ${all ? 'Show fewer' : count > shown.length ? `Show the first ${shown.length}` : 'Show all'}</button>`;
  return html`<${Card} title=${`${counted(count, 'overlap')} ahead`} aside=${html`${until} ${shared} ${more}`} className="tl-overlaps" flush>
    <ul class="list">${shown.slice(0, all ? undefined : AT_FIRST).map((overlap) => html`<${Overlap} overlap=${overlap} />`)}</ul>
  <//>`;
}

/**
 * The time (ms) to suggest for the fire that begins an overlap: a round one from which a slot is free. A job that is due every few minutes may
 * have a fire then already, so the server says which times change its schedule. If none does, the fire stays.
 */
async function suggestion({ kind, job, times: [{ from: fire }], free_at: free }) {
  for (const step of kind === 'job' ? [] : [5 * MINUTE, MINUTE]) {
    const to = snapped(ms(free), step, Math.ceil);
    const { changes } = await post('timeline/preview', { job, fire, to: iso(to) }).catch((error) => (error.status === 400 ? { changes: {} } : Promise.reject(error)));
    if (Object.keys(changes).length) return to;
  }
  return ms(fire);
}

function Overlap({ overlap }) {
  const { kind, jobs, job, times: [first], times_total: times } = overlap;
  const query = { ...route.value.query, by: '', q: '', page: '', job: [...new Set([...jobs, job])].join(), ...revealing(ms(first.from)) };
  const move = () => attempt(async () => go(['timeline'], { ...query, ...moving(job, first.from, await suggestion(overlap)) }));
  return html`<li>
    <${Icon} name="alert" className=${kind === 'node' ? 'tone-quiet' : 'tone-warn'} />
    <span class="what"><a class="opens" href=${href(['timeline'], { ...query, ...NO_QUESTION })}>${listed(jobs, overlap.jobs_total)}</a> ${overlapWords(overlap)}.${' '}
      <span class="muted small nowrap">${show(first.from, 'short')}${times > 1 && `, ${counted(times, 'time')}`}</span></span>
    <button type="button" class="button" aria-label="Move ${job}" onClick=${move}>Move…</button>
  </li>`;
}
