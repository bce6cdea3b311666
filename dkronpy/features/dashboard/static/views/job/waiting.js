// What a job is waiting for: its concurrency groups, and runs requested for a later time.
import { html } from '../../lib.js';
import { ask, get, jobPath } from '../../core/api.js';
import { useLoad } from '../../core/load.js';
import { personOf } from '../../core/person.js';
import { href } from '../../core/router.js';
import { choiceWords } from '../../core/targets.js';
import { relative, show } from '../../core/time.js';
import { counted } from '../../core/words.js';
import { attempt } from '../../parts/dialog.js';
import { Card } from '../../parts/page.js';

const MAX_SHOWN_TRIGGERS = 100;

async function loadTriggers(name, signal) {
  const response = await ask('GET', jobPath(name, 'triggers'), { query: { _end: MAX_SHOWN_TRIGGERS }, signal });
  return { earliest: await response.json(), total: Number(response.headers.get('X-Total-Count')) };
}

export function JobWaiting({ job, beat, allows }) {
  const triggers = useLoad((signal) => loadTriggers(job.name, signal), [job.name, beat]);
  const groups = useLoad((signal) => Promise.all(job.concurrency_groups.map((name) => get(`groups/${encodeURIComponent(name)}`, {}, { signal }))),
    [job.name, beat, job.concurrency_groups.join(',')]);
  const asked = triggers.data?.earliest ?? [];
  const more = (triggers.data?.total ?? 0) - asked.length;
  const used = groups.data?.filter((group) => group.running_count || group.waiting_count) ?? [];
  if (!asked.length && !used.length) return null;
  return html`<${Card} title="Waiting" flush><ul class="list">
    ${used.map((group) => html`<${Group} key=${group.name} group=${group} />`)}
    ${asked.map((trigger) => html`<${Asked} key=${trigger.run_id} job=${job} trigger=${trigger} mayRun=${allows('run')} reload=${triggers.reload} />`)}
    ${more > 0 && html`<li><span class="what muted">${counted(more, 'more run is', 'more runs are')} due later.</span></li>`}
  </ul><//>`;
}

function Group({ group }) {
  const others = (uses) => [...new Set(uses.map((use) => use.job))].slice(0, 5).map((name, index) => html`${index > 0 && ', '}<a key=${name} href=${href(['jobs', name])}>${name}</a>`);
  return html`<li><span class="what">Group <strong>${group.name}</strong>: ${group.per_node ? `${group.max} on each node; ${counted(group.running_count, 'run')}` : `${group.running_count} of ${counted(group.max, 'run')}`} in progress
    ${group.running.length > 0 && html` by ${others(group.running)}`}${group.waiting_count > 0 && html`; ${group.waiting_count} waiting${group.waiting.length > 0 && html`: ${others(group.waiting)}`}`}</span></li>`;
}

function Asked({ job, trigger, mayRun, reload }) {
  const cancel = async () => {
    await attempt(() => ask('DELETE', jobPath(job.name, 'triggers', trigger.run_id)), 'The run was cancelled.');
    reload();
  };
  return html`<li><span class="what">Due ${show(trigger.at, 'full', job.timezone)}${trigger.only && `, ${choiceWords(trigger.only)}`} <span class="muted">(${relative(trigger.at)}) by <bdi>${personOf(trigger.triggered_by)}</bdi>${trigger.trigger_description && html`: <bdi>${trigger.trigger_description}</bdi>`}</span></span>
    ${mayRun && html`<button type="button" class="button" onClick=${cancel}>Cancel</button>`}</li>`;
}
