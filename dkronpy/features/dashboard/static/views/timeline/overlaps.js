// The list of the overlaps to come. Each shows its jobs on the timeline, and offers a time that solves it.
import { html, useState } from '../../lib.js';
import { href, route } from '../../core/router.js';
import { ms, show } from '../../core/time.js';
import { counted } from '../../core/words.js';
import { Icon } from '../../parts/icons.js';
import { Card } from '../../parts/page.js';
import { MINUTE, revealing, snapped } from './axis.js';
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

function Overlap({ overlap }) {
  const { kind, jobs, job, times: [first], times_total: times } = overlap;
  const address = (question) => href(['timeline'], { ...route.value.query, by: '', q: '', page: '', job: [...new Set([...jobs, job])].join(), ...revealing(ms(first.from)), ...question });
  const free = kind === 'job' ? ms(first.from) : snapped(ms(overlap.free_at), 5 * MINUTE, Math.ceil);
  return html`<li>
    <${Icon} name="alert" className=${kind === 'node' ? 'tone-quiet' : 'tone-warn'} />
    <span class="what"><a class="opens" href=${address(NO_QUESTION)}>${listed(jobs, overlap.jobs_total)}</a> ${overlapWords(overlap)}.${' '}
      <span class="muted small nowrap">${show(first.from, 'short')}${times > 1 && `, ${counted(times, 'time')}`}</span></span>
    <a class="button" aria-label="Move ${job}" href=${address(moving(job, first.from, free))}>Move…</a>
  </li>`;
}
