// "What if it ran at 03:00?" The address has the question as ?move=JOB&fire=TIME&to=TIME, or with &schedule=TEXT.
import { html, useEffect, useState } from '../../lib.js';
import { useAccess } from '../../core/access.js';
import { ask, jobPath, post } from '../../core/api.js';
import { useLoad } from '../../core/load.js';
import { href, route, setQuery } from '../../core/router.js';
import { dayKey, homeOf, inZone, localTime, ms, show, VIEWER } from '../../core/time.js';
import { counted } from '../../core/words.js';
import { attempt } from '../../parts/dialog.js';
import { EndedRuns } from '../../parts/ended-runs.js';
import { ChangedRuns } from '../editor/whatif.js';
import { iso, revealing } from './axis.js';
import { discard, NO_QUESTION, Panel, useAnswer } from './panel.js';
import { listed, overlapWords } from './words.js';

const NAMED = 3;

/** The parameters of the address that ask what would change if a job's `fire` were at another time (ms). */
export const moving = (job, fire, to) => ({ ...NO_QUESTION, move: job, fire, to: to === ms(fire) ? '' : iso(to) });

export const showMove = (job, fire, to) => setQuery(moving(job, fire, to));

/** The question in the address, or null. */
export function wishedMove() {
  const { move: job, fire, to, schedule = '' } = route.value.query;
  return job && Date.parse(fire) ? { job, fire, to: Date.parse(to) || ms(fire), schedule } : null;
}

/** The server's preview of the move in the address. `axis`: {from, to, cells} of its bars. */
export function useMove(axis) {
  const wish = wishedMove();
  const time = wish && { fire: wish.fire, to: wish.to === ms(wish.fire) ? wish.fire : iso(wish.to) };
  const question = wish && { axis, body: { job: wish.job, ...(wish.schedule ? { schedule: wish.schedule } : time) } };
  return useAnswer(wish?.job, question, ({ body }, signal) => post('timeline/preview', body, { query: axis, signal }));
}

/** `answer`: that of `useMove`. */
export function MovePanel({ answer, onSaved }) {
  const { job: name, fire, to, schedule } = wishedMove();
  const { data: saved, reload } = useLoad(async (signal) => {
    const response = await ask('GET', jobPath(name), { signal });
    return { job: await response.json(), tag: response.headers.get('ETag') };
  }, [name]);
  const allows = useAccess(name);
  const [emptied, setEmptied] = useState(false); // the address can't tell an empty schedule from none
  const [wrongTime, setWrongTime] = useState('');
  useEffect(() => setWrongTime(''), [name, to, schedule]);
  const { job, tag } = saved ?? {};
  const changes = answer.data && Object.keys(answer.data.changes).length > 0 ? answer.data.changes : null;
  const save = async () => {
    const options = { body: changes, query: job.source ? { take: 'true' } : {}, headers: { 'If-Match': tag } };
    if (await attempt(() => ask('PATCH', jobPath(name), options).catch(inWords), `${name} has its new schedule: ${answer.data.description}.`)) {
      discard();
      onSaved();
    } else {
      reload();
      answer.reload();
    }
  };
  const setTime = ({ target }) => {
    const time = new Date(target.value).getTime();
    setWrongTime(time > Date.now() ? '' : `${Number.isNaN(time) ? 'Enter a date and a time' : 'That time has passed: choose a later one'}.`);
    if (time > Date.now()) setQuery({ to: iso(time), schedule: '', ...revealing(time) });
  };
  const setSchedule = ({ target }) => {
    setEmptied(!target.value);
    setWrongTime('');
    setQuery({ schedule: target.value, to: '' });
  };
  const here = job ? inZone(VIEWER, homeOf(job)) : '';
  const at = dayKey(to) === dayKey(fire) ? `at ${show(to, 'minute')}` : `on ${show(to, 'short')}`;
  const title = schedule ? `What if ${name} had this schedule?` : to === ms(fire) ? `Move ${name}` : `What if ${name} ran ${at}${here}?`;
  const fields = html`
    <label>Time${here}<input class="input" type="datetime-local" name="to" defaultValue=${localTime(to, 16)} aria-invalid=${wrongTime ? 'true' : undefined}
      ref=${wrongTime ? undefined : following(localTime(to, 16))} onInput=${setTime} /></label>
    ${job?.schedules.length > 0 ? allows?.('edit') && html`<a href=${href(['edit', name])}>Edit its schedules</a>`
      : html`<label>Schedule<input class="input mono" name="schedule" spellcheck=${false} autocomplete="off" autocapitalize="off" onInput=${setSchedule} onBlur=${() => setEmptied(false)}
          value=${emptied ? '' : schedule || (changes?.schedule ?? job?.schedule ?? '')} /></label>`}`;
  const actions = html`<button type="button" class="button" onClick=${discard}>Discard</button>
    ${allows?.('edit') && html`<button type="button" class="button primary" disabled=${!(job && changes && answer.fresh) || Boolean(wrongTime) || emptied} onClick=${save}>${job?.source ? 'Detach and save' : 'Save'}</button>`}`;
  return html`<${Panel} title=${title} fields=${fields} actions=${actions} answer=${answer} fault=${wrongTime}>
    ${answer.data && html`<p><strong>${answer.data.description}</strong>${job && (job.timezone || here) && html` <span class="muted">${homeOf(job)}</span>`}</p>`}
    ${answer.data && !changes && html`<p class="muted">Nothing changes yet. Drag the bar, press ← or → on its row, or type a time or a schedule.</p>`}
    ${changes && html`<${Overlaps} name=${name} ...${answer.data} />${job && html`<${ChangedRuns} before=${job} timing=${changes} />`}`}
    ${changes && job && allows?.('edit') && html`<${EndedRuns} before=${job} after=${{ ...job, ...changes }} />`}
    ${changes && allows && !allows('edit') && html`<p class="muted">Your roles don’t allow you to save this.</p>`}
    ${changes && allows?.('edit') && job?.source && html`<p class="tone-warn">This job comes from ${job.source} on the servers. Change it there, or detach it: the directory then no longer changes it.</p>`}
  <//>`;
}

/** A `ref` that gives a field this value, unless somebody is typing in it. */
const following = (value) => (input) => {
  if (input && input !== document.activeElement) input.value = value;
};

function inWords(error) {
  throw error.status === 412 ? new Error('Somebody has changed the job since. Check what would change now, and save again.') : error;
}

/** The overlaps of the job `name` that end, begin and stay, and the jobs beside which it runs. */
function Overlaps({ name, before, after }) {
  const keyOf = ({ kind, where, jobs }) => `${kind} ${where} ${jobs}`;
  const [old, now] = [before, after].map(({ overlaps }) => overlaps.filter(({ kind }) => kind !== 'node'));
  const among = (overlaps, one) => overlaps.some((other) => keyOf(other) === keyOf(one));
  const lines = [
    ...now.map((one) => [among(old, one) ? 'Stays' : 'New', 'warn', one]),
    ...old.filter((one) => !among(now, one)).map((one) => ['Solved', 'good', one]),
  ];
  const [was, is] = [before, after].map(({ overlaps }) => [...new Set(overlaps.flatMap(({ kind, jobs }) => (kind === 'node' ? jobs : [])))].filter((job) => job !== name));
  return html`${lines.slice(0, NAMED).map(([word, tone, one]) => html`<p><span class="pill ${tone}">${word}</span> ${listed(one.jobs, one.jobs_total)} ${overlapWords(one)}.</p>`)}
    ${lines.length > NAMED && html`<p>In all, ${counted(before.total - before.on_nodes, 'overlap')} before and ${after.total - after.on_nodes} after.</p>`}
    ${lines.length + was.length + is.length === 0 && html`<p>No overlaps before or after.</p>`}
    ${was.length + is.length > 0 && html`<p class="small muted">Shares its node with ${listed(is) ?? 'no other job'}; ${`${was}` === `${is}` ? 'as before' : `before, with ${was.length ? counted(was.length, 'job') : 'none'}`}.</p>`}
    ${after.known_until && html`<p class="small muted">Some overlaps may be missing after ${show(after.known_until, 'short')}.</p>`}`;
}
