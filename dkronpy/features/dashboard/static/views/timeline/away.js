// "What if app1 were away on Sunday?" The address has the question as ?away=NODE&during=FROM..TO.
import { html, useEffect, useState } from '../../lib.js';
import { get, post } from '../../core/api.js';
import { useLoad } from '../../core/load.js';
import { between, boundsOf } from '../../core/period.js';
import { href, route, setQuery } from '../../core/router.js';
import { dayKey, dayStart, ms, now, show } from '../../core/time.js';
import { counted } from '../../core/words.js';
import { DAY, iso, shownPeriod } from './axis.js';
import { discard, NO_QUESTION, Panel, useAnswer } from './panel.js';
import { listed, periodWords } from './words.js';

const NAMED = 3;

/** What the absence of a node does to a run, the worst first. */
const EFFECTS = {
  no_node: { word: 'No node', tone: 'bad' },
  waiting: { word: 'Waits', tone: 'warn' },
  fewer_nodes: { word: 'Fewer nodes', tone: 'warn' },
  elsewhere: { word: 'Elsewhere', tone: 'good' },
};

export const showAbsence = (node, from, to, also) => setQuery({ ...NO_QUESTION, away: node, during: between(from, to), ...also });

const nextDay = (start) => dayStart(dayKey(start + 1.5 * DAY));

/** Ask about a whole day (YYYY-MM-DD), and bring it into view. */
function showDay(node, day) {
  const [from, to] = [dayStart(day), nextDay(dayStart(day))];
  const { start, end, range } = shownPeriod();
  showAbsence(node, from, to, from >= start && to <= end ? {} : { from: iso(from), range: range === 'hour' ? 'day' : range });
}

export function AwayButton({ node }) {
  const ask = () => showDay(node, dayKey(Math.max(shownPeriod().start, nextDay(dayStart(dayKey(now.peek()))))));
  return html`<button type="button" class="link small" aria-label="Away: what if ${node} were away?" onClick=${ask}>Away…</button>`;
}

/** The question in the address, or null. */
export function wishedAbsence() {
  const { away: node, during = '' } = route.value.query;
  const { since: from, until: to } = boundsOf(during);
  return node && from && to ? { node, from, to } : null;
}

/** The server's answer to that question. */
export function useAbsence() {
  const wish = wishedAbsence();
  const period = wish && { from: iso(wish.from), to: iso(wish.to) };
  return useAnswer(wish?.node, wish && { ...period, away: [{ nodes: [wish.node], ...period }], busiest: 0 }, (body, signal) => post('whatif', body, { signal }));
}

/** A function that returns the tone of what happens to a coming bar by that answer, or ''. */
export function tonesOf(answer) {
  const jobs = new Map(answer.jobs.map((job) => [job.name, job]));
  return (bar) => {
    if (ms(bar.count > 1 ? bar.to : bar.from) < ms(answer.from) || ms(bar.from) >= ms(answer.to)) return '';
    if (!bar.job) return 'quiet'; // its jobs may fare differently
    const job = jobs.get(bar.job);
    // The fires that wait are the last ones.
    const waits = job && job.examples.some(({ effect, time }) => effect === 'waiting' && ms(time) <= ms(bar.from));
    return job ? EFFECTS[waits ? 'waiting' : Object.keys(EFFECTS).find((effect) => job.effects[effect])].tone : '';
  };
}

/** `answer`: that of `useAbsence`. */
export function AwayPanel({ answer }) {
  const { node, from, to } = wishedAbsence();
  const { data: members } = useLoad((signal) => get('members', {}, { signal }), []);
  const names = [...new Set([node, ...(members ?? []).map((member) => member.Name)])].sort();
  const today = dayKey(now.peek());
  const [past, setPast] = useState('');
  useEffect(() => setPast(''), [from]);
  const setDay = ({ target: { value } }) => {
    setPast(value < today ? value : '');
    if (value >= today) showDay(node, value);
  };
  const whole = from === dayStart(dayKey(from)) && to === nextDay(from);
  const fields = html`
    <label>Node<select class="input" name="node" value=${node} onChange=${({ target }) => showAbsence(target.value, from, to)}>
      ${names.map((name) => html`<option key=${name}>${name}</option>`)}</select></label>
    <label>Day<input class="input" type="date" name="day" min=${today} value=${past || dayKey(from)} aria-invalid=${past ? 'true' : undefined} onChange=${setDay} /></label>`;
  return html`<${Panel} title="What if ${node} were away ${whole ? `on ${show(from, 'day')}` : periodWords(from, to)}?" fields=${fields} answer=${answer}
      fault=${past && 'That day has passed: choose a later one.'}
      actions=${html`<button type="button" class="button" onClick=${discard}>Close</button>`}>
    ${answer.data && html`<${Effects} ...${answer.data} />`}
  <//>`;
}

function Effects({ effects, jobs, dependents, complete, to }) {
  const links = (names) => html`${names.slice(0, NAMED).map((name, index) => html`${index > 0 && ', '}<a href=${href(['jobs', name])}>${name}</a>`)}${
    names.length > NAMED && ` and ${(names.length - NAMED).toLocaleString('en')} more`}`;
  const lines = Object.entries(EFFECTS).filter(([effect]) => effects[effect]);
  return html`${lines.length === 0 && html`<p>No scheduled run needs the node then.</p>`}
    ${lines.map(([effect, { word, tone }]) => {
      const names = jobs.filter((job) => job.effects[effect]).sort((a, b) => b.effects[effect] - a.effects[effect]).map((job) => job.name);
      return html`<p><span class="pill ${tone}">${word}</span> ${counted(effects[effect], 'run')} of ${links(names)}</p>`;
    })}
    ${dependents.length > 0 && html`<p class="muted">This also affects ${listed(dependents.map(({ name }) => name))}, which ${dependents.length === 1 ? 'runs' : 'run'} after other jobs.</p>`}
    ${!complete && html`<p class="muted">There are too many runs: these are counted until ${show(to, 'short')}.</p>`}`;
}
