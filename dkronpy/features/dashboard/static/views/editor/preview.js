// The live preview of a draft: its schedule in words, its next fires and the matching nodes.
import { html, useEffect, useState } from '../../lib.js';
import { ask, get, post } from '../../core/api.js';
import { useLoad } from '../../core/load.js';
import { href } from '../../core/router.js';
import { isChain } from '../../parts/chain-state.js';
import { differences } from '../../parts/difference.js';
import { Fires } from '../../parts/fires.js';
import { allowing } from '../../parts/node.js';
import { Card } from '../../parts/page.js';
import { hasParents, isManual, parentsInWords } from './parents.js';
import { ChangedRuns } from './whatif.js';

const COUNT = 8;
const PAUSE = 250;
const NEEDED = { shell: ['command'], http: ['method', 'url'] };
const NAME = /^[\p{Ll}0-9_-]{1,64}$/u;
const TIMING = ['name', 'schedule', 'schedules', 'spread', 'calendars', 'blackouts', 'timezone', 'hash', 'hash_id', 'starts_at', 'expires_at'];
const STARTING = [...TIMING.filter((field) => field !== 'name'), 'parent_job', 'depends_on', 'disabled', 'shadow'];

/** A value that follows another after a short pause. */
export function useSettled(value) {
  const [settled, setSettled] = useState(value);
  useEffect(() => {
    const timer = setTimeout(() => setSettled(value), PAUSE);
    return () => clearTimeout(timer);
  }, [value]);
  return settled;
}

/** Whether an entry of a list is complete enough for the preview. */
const WRITTEN = {
  schedules: (entry) => entry.schedule,
  calendars: (name) => name,
  holidays: (place) => place,
  blackouts: (blackout) => (blackout.start && blackout.end) || (blackout.schedule && blackout.duration),
};

/**
 * {data, error, warnings, body}: what the server answers about these fields of the draft, a moment after the last change.
 * Incomplete entries of lists are left out. `error` and `warnings` use the draft's own paths. `wanted(body)`: whether to ask.
 */
export function useAnswer(route, draft, fields, query, wanted = () => true) {
  const asked = {};
  const places = {}; // the index in the draft of each entry that was sent
  for (const field of fields) {
    const value = draft[field];
    if (value === undefined || value === null) continue;
    asked[field] = value;
    if (field in WRITTEN && Array.isArray(value)) {
      places[field] = value.map((_, index) => index).filter((index) => WRITTEN[field](value[index] ?? {}));
      asked[field] = places[field].map((index) => value[index]);
    }
  }
  const settled = useSettled(JSON.stringify([asked, places]));
  const [body, standing] = JSON.parse(settled);
  const load = useLoad((signal) => (wanted(body) ? ask('POST', route, { body, query, signal }).then((response) => response.json()) : Promise.resolve(null)), [settled]);
  const data = load.error ? null : load.data;
  const error = load.error && { message: load.error.message, errors: placed(load.error.errors, standing) };
  return { data, error, warnings: placed(data?.warnings, standing), body };
}

const isScheduled = (body) => Boolean(body.schedule || body.schedules?.length);

/** The preview of the draft's schedules. */
export function usePreview(draft) {
  const answer = useAnswer('schedule/preview', { ...draft, count: COUNT }, [...TIMING, 'count'], {}, isScheduled);
  return { ...answer, scheduled: isScheduled(answer.body) };
}

function placed(problems = [], standing) {
  return problems.map(({ field, message }) => {
    const [list, index, ...rest] = field.split('.');
    return { field: standing[list] && index !== undefined ? [list, standing[list][index], ...rest].join('.') : field, message };
  });
}

/** The server's warnings about what the draft runs. `described`: its executor, if that is neither shell nor http. */
export function useCommandWarnings({ name, executor, executor_config: config }, described) {
  const needed = executor === 'shell' && config?.script ? [] : NEEDED[executor] ?? described?.options.filter((option) => option.required).map((option) => option.name);
  const complete = needed?.every((option) => String(config?.[option] ?? '').trim());
  const job = { name: NAME.test(name ?? '') ? name : 'job', schedule: '@manually', chain: '', executor, executor_config: config };
  const asked = useSettled(complete ? JSON.stringify({ jobs: [job], dry_run: true }) : '');
  const { data, error } = useLoad((signal) => (asked ? post('apply', JSON.parse(asked), { query: { preview: true }, signal }) : Promise.resolve([])), [asked]);
  if (!error) return data?.[0]?.warnings ?? [];
  // What saving would refuse in the command and the variables shows while the user types.
  return (error.errors ?? []).map(({ field, message }) => ({ field: field.replace('jobs.0.', ''), message })).filter(({ field }) => /^executor_config\.(command|overrides|env)$/.test(field));
}

/** The fields of the draft that decide when it runs, a moment after the last change; null if they are as `before`. */
function useChangedTiming(before, draft) {
  const changed = before ? Object.keys(differences(before, draft)).filter((field) => STARTING.includes(field)) : [];
  return JSON.parse(useSettled(JSON.stringify(changed.length ? Object.fromEntries(changed.map((field) => [field, draft[field] ?? null])) : null)));
}

/** `before`: the saved job, if there is one. `able`: the names of the nodes that can run the job's executor, unless all can. */
export function Preview({ draft, before, preview, able }) {
  const timing = useChangedTiming(before, draft);
  const tags = useSettled(JSON.stringify(draft.tags ?? {}));
  const query = Object.fromEntries(Object.entries(JSON.parse(tags)).map(([key, value]) => [`tags[${key}]`, value]));
  const allowed = useSettled(JSON.stringify(allowing(draft)));
  const nodes = useLoad((signal) => get('nodes', { ...query, ...JSON.parse(allowed) }, { signal }), [tags, allowed]);
  return html`<div class="stack">
    <${Card} title=${hasParents(draft) ? 'Parents' : 'Next runs'}><${Timing} draft=${draft} preview=${preview} />
      <${ChangedRuns} before=${before} timing=${timing} /><//>
    ${draft.executor !== 'external' && !isChain(draft) && html`<${Card} title="Matching nodes">${nodes.data && html`<${Nodes} nodes=${nodes.data.filter((node) => node.status === 'alive' && (able?.includes(node.name) ?? true))} tags=${JSON.parse(tags)} everyNode=${draft.every_node} />`}<//>`}
  </div>`;
}

function Timing({ draft, preview }) {
  if (draft.chain && draft.first_step) return html`<p class="in-words" role="status">Whenever ${draft.chain} runs</p>`;
  if (hasParents(draft)) return html`<p class="in-words" role="status">${parentsInWords(draft)}</p>`;
  if (isManual(draft)) return html`<p class="in-words" role="status">Only when triggered</p>`;
  if (!preview.scheduled) return html`<p class="muted">No schedule yet.</p>`;
  if (preview.error) {
    const { message, errors } = preview.error;
    return html`<p class="error" role="status">${errors.length ? errors.map((fault) => fault.message).join('; ') : message}</p>`;
  }
  if (!preview.data) return null;
  const { description, timezone, fires } = preview.data;
  const [first, ...further] = description.split('; and ');
  return html`<div class="in-words" role="status"><p>${first} (${timezone})</p>${further.map((words) => html`<p key=${words}>${words}</p>`)}</div>
    <${Fires} fires=${fires} job=${{ ...draft, timezone }} draft />
    ${fires.length === 0 && html`<p class="muted">No more runs.</p>`}`;
}

function Nodes({ nodes: alive, tags, everyNode }) {
  const anywhere = !Object.keys(tags).length && !everyNode;
  const nodes = alive.filter((node) => !anywhere || node.connection !== 'outbound');
  if (!nodes.length) return html`<p class="tone-warn" role="status">No live node fits: runs would wait or be skipped.</p>`;
  const counts = Object.values(tags).map((value) => /:(\d+)$/.exec(value)?.[1]).filter(Boolean).map(Number);
  if (anywhere) counts.push(1);
  const some = counts.length && Math.min(...counts) < nodes.length ? `Runs on ${Math.min(...counts)} of these ${nodes.length}.` : '';
  return html`<p class="row">${nodes.slice(0, 30).map((node) => html`<a key=${node.name} class="pill" href=${href(['nodes', node.name])}>${node.name}</a>`)}
    ${nodes.length > 30 && html`<span class="muted">and ${nodes.length - 30} more</span>`}</p>
    ${some && html`<p class="small muted">${some}</p>`}`;
}
