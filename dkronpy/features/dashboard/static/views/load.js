// The number of fires in each minute of the next day, and the jobs that are due in a minute or an hour.
import { computed, html, useEffect, useRef, useState } from '../lib.js';
import { get } from '../core/api.js';
import { useLoad } from '../core/load.js';
import { href, route, setQuery } from '../core/router.js';
import { dayKey, ms, now, show } from '../core/time.js';
import { counted } from '../core/words.js';
import { Choice } from '../parts/filters.js';
import { Card, Empty, Failure } from '../parts/page.js';
import { TabbedHeading } from '../parts/tabbed.js';

const CELL = 12;
const LEVELS = 5;
const HOUR = 60; // minutes
const MINUTE = 60_000;
const SHOWN = 200;
const RENEWED = 5 * MINUTE;
const turn = computed(() => Math.floor(now.value / RENEWED)); // the next day moves on while the page is open
const label = (name) => (name === '*' ? 'Jobs without tags' : name);

export function Load() {
  const { tag = '', start = '', minutes = '' } = route.value.query;
  const { data, error } = useLoad((signal) => get('schedule/heatmap', { minutes: 24 * HOUR }, { signal }), [turn.value]);
  const row = data && (data.tags[tag] ?? data.total);
  return html`<${TabbedHeading} name="load" about="Choose a minute, or the total of an hour, to see which jobs are due.">
      ${data && html`<${Choice} name="tag" label="Jobs" choices=${[['', 'All jobs'], ...Object.keys(data.tags).sort().map((name) => [name, label(name)])]} />`}
    <//>
    <div class="stack">
      ${error && html`<${Failure} error=${error} />`}
      ${row && html`<${Card} title="Runs per minute in the next 24 hours" aside="one hour per row"><${Heat} start=${ms(data.start)} row=${row} /><//>`}
      ${start && html`<${Due} start=${start} minutes=${Number(minutes) || 1} tag=${tag} />`}
    </div>`;
}

/** Rows are full hours on the clock that the page shows, so the first and the last one are usually incomplete. */
function hoursOf(start, row) {
  const hours = [];
  let minute = 0;
  while (minute < row.length) {
    const offset = Number(show(start + minute * MINUTE, 'minute').slice(3));
    const end = Math.min(minute + HOUR - offset, row.length);
    hours.push({ minute, offset, counts: row.slice(minute, end) });
    minute = end;
  }
  return hours;
}

const runs = (count) => counted(count, 'run');
const sum = (counts) => counts.reduce((total, count) => total + count, 0);

function Heat({ start, row }) {
  const [told, setTold] = useState(null);
  const most = Math.max(...row, 1);
  const level = (count) => (count ? Math.ceil((count / most) * LEVELS) : 0);
  const timeOf = (minute) => start + minute * MINUTE;
  const point = (event) => setTold(event.target.dataset?.at ?? null);
  const choose = (minute, minutes) => setQuery({ start: new Date(timeOf(minute)).toISOString(), minutes });
  const pick = (event) => event.target.dataset?.at && choose(Number(event.target.dataset.at), 1);
  let day = '';
  return html`<div class="scroll"><div class="heat" onMouseOver=${point} onMouseLeave=${() => setTold(null)} onClick=${pick}>
    <table><caption class="small muted">${told !== null ? `${show(timeOf(Number(told)), 'short')}: ${runs(row[told])}` : `${runs(sum(row))}, up to ${most} a minute`}</caption>
      <thead aria-hidden="true"><tr><th></th><td><svg viewBox="0 0 ${HOUR * CELL} ${CELL}">${[0, 10, 20, 30, 40, 50].map((minute) => html`
        <text key=${minute} x=${minute * CELL + 1} y=${CELL - 3}>:${String(minute).padStart(2, '0')}</text>`)}</svg></td><td></td></tr></thead>
      <tbody>${hoursOf(start, row).map(({ minute, offset, counts }) => {
        const today = dayKey(timeOf(minute));
        const changed = today !== day;
        day = today;
        const name = show(timeOf(minute - offset), 'minute');
        return html`${changed && html`<tr key=${today}><th colspan="3" scope="rowgroup" class="small">${show(timeOf(minute), 'day')}</th></tr>`}
        <tr key=${minute}>
          <th scope="row" class="small muted nowrap">${name}</th>
          <td><svg viewBox="0 0 ${HOUR * CELL} ${CELL}" role="img" aria-label=${runs(sum(counts))}>
            ${counts.map((count, index) => html`<rect key=${index} class="heat-${level(count)}" data-at=${minute + index} x=${(offset + index) * CELL + 1} y="1" width=${CELL - 2} height=${CELL - 2} rx="2" />`)}
          </svg></td>
          <td class="number small"><button type="button" class="link" aria-label="${runs(sum(counts))} from ${name}" onClick=${() => choose(minute, counts.length)}>${sum(counts).toLocaleString('en')}</button></td>
        </tr>`;
      })}</tbody></table>
  </div></div>`;
}

/** The jobs that fire in some minutes from `start` on. */
function Due({ start, minutes, tag }) {
  const { data, error } = useLoad((signal) => get('schedule/heatmap', { start, minutes, jobs: true }, { signal }), [start, minutes]);
  const place = useRef(null);
  useEffect(() => place.current?.scrollIntoView({ block: 'nearest' }), [data]);
  if (error) return html`<${Failure} error=${error} />`;
  if (!data) return null;
  const jobs = data.jobs.filter((job) => !tag || job.tags.includes(tag));
  const until = minutes > 1 ? ` to ${show(ms(data.start) + minutes * MINUTE, 'minute')}` : '';
  return html`<div ref=${place}><${Card} title="Due ${show(data.start, 'short')}${until}" aside=${jobs.length > SHOWN ? `the first ${SHOWN} of ${jobs.length} jobs` : ''} flush>
    ${jobs.length === 0 && html`<${Empty}>No job is due then.<//>`}
    <ul class="list">${jobs.slice(0, SHOWN).map((job) => html`<li key=${job.name}>
      <a class="what opens" href=${href(['jobs', job.name])}>${job.name}</a>
      <span class="muted small">${show(job.first, 'time')}${job.fires > 1 ? `, ${runs(job.fires)}` : ''}</span>
      <a class="small" aria-label="Move ${job.name}" href=${href(['timeline'], { job: job.name, from: new Date(ms(job.first) - 6 * HOUR * MINUTE).toISOString(), move: job.name, fire: job.first })}>Move…</a>
    </li>`)}</ul>
  <//></div>`;
}
