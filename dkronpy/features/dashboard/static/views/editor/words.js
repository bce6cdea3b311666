// A schedule in words, with the time zone in which it is read.
import { html } from '../../lib.js';
import { post } from '../../core/api.js';
import { useLoad } from '../../core/load.js';
import { show } from '../../core/time.js';
import { useSettled } from './preview.js';

/** The preview of one of several schedules; `wrong(field)` returns its errors. */
export function useWords(draft, schedule, timezone) {
  const { name, hash, hash_id } = draft;
  const body = useSettled(JSON.stringify({ name, hash, hash_id, schedule: schedule || undefined, timezone: timezone || undefined, count: 3 }));
  const { data, error } = useLoad((signal) => (JSON.parse(body).schedule ? post('schedule/preview', JSON.parse(body), { signal }) : Promise.resolve(null)), [body]);
  const wrong = (field) => (error?.errors ?? []).filter((fault) => fault.field === field).map((fault) => fault.message);
  return { data: error ? null : data, wrong };
}

/** One schedule in words with its next fires. */
export function Words({ words }) {
  if (!words.data) return null;
  const { description, timezone, fires } = words.data;
  return html`<p class="small field wide words" role="status"><span>${description} (${timezone})</span>
    <span class="muted">${fires.length ? `Next: ${fires.map((fire) => show(fire.time, 'short', timezone)).join(' · ')}` : 'No more runs.'}</span></p>`;
}
