// The results of the search, and the keys that choose one. Late results are added at the end, so that nothing moves.
import { html, useEffect, useLayoutEffect, useMemo, useState } from '../../lib.js';
import { get } from '../../core/api.js';
import { loadShared } from '../../core/saved-views.js';
import { Icon } from '../../parts/icons.js';
import { Failure } from '../../parts/page.js';
import { offers, outputsWith, quickResults, recentRuns, searchesOutputs } from './sources.js';
import { Marked, wordsOf } from './words.js';

const PAUSE = { quick: 60, late: 250 }; // ms without a key before the server is asked
const STEPS = { ArrowDown: 1, ArrowUp: -1 };

/** {text, groups, error, complete} for the text, or still for an earlier one. */
function useResults(text) {
  const [answer, setAnswer] = useState({ text: '', groups: [] });
  const nodes = useMemo(() => ({ asked: null }), []);
  useLayoutEffect(() => {
    if (!text) return undefined;
    const abort = new AbortController();
    const { signal } = abort;
    const show = (change) => signal.aborted || setAnswer((old) => ({ ...old, ...change(old) }));
    const add = (group) => show((old) => ({ groups: [...old.groups, group] }));
    const later = async (job) => {
      if (job) add(await recentRuns(job, signal));
      if (searchesOutputs(text)) add(await outputsWith(text, signal));
    };
    let timer = setTimeout(async () => {
      nodes.asked ??= get('nodes');
      const { groups, job, error } = await quickResults(text, nodes.asked, signal);
      if (error && !signal.aborted) nodes.asked = null;
      show(() => ({ text, groups, error, complete: false }));
      if (signal.aborted) return;
      timer = setTimeout(() => later(job).then(() => ({}), (fault) => ({ error: fault })).then((end) => show(() => ({ ...end, complete: true }))), PAUSE.late);
    }, PAUSE.quick);
    return () => {
      clearTimeout(timer);
      abort.abort();
    };
  }, [text]);
  return text && answer.text ? answer : { text: '', groups: offers(), complete: true };
}

/** `field`: the combobox. `entered`: Enter was pressed; `onIdle` says that it had nothing to open. `onActive` gets the id of the selected option. */
export function Results({ field, text, entered, onIdle, onActive, onClose }) {
  const answer = useResults(text);
  const [moved, setMoved] = useState(null); // where the arrow keys have led: {text, key}
  useLayoutEffect(() => setMoved(null), [text]);
  useEffect(() => void loadShared(), []);
  const groups = answer.groups.filter(({ results }) => results.length)
    .map((group) => ({ ...group, results: group.results.map((result) => ({ ...result, key: [group.title, result.title, result.href, result.icon].join() })) }));
  const all = groups.flatMap(({ results }) => results);
  const fresh = answer.text === text;
  const chosen = moved?.text === text ? all.find(({ key }) => key === moved.key) : undefined;
  const selected = chosen ?? (text && fresh && !all[0]?.harmful ? all[0] : undefined);
  const idOf = (result) => result && `result-${all.indexOf(result)}`;

  const pick = (result) => {
    onClose();
    if (result.href) location.hash = result.href;
    return result.act?.();
  };
  useLayoutEffect(() => {
    if (!entered) return;
    if (selected) pick(selected);
    else if (fresh && (all.length || answer.complete)) onIdle();
  }, [entered, selected?.key, fresh, answer.complete]);
  useLayoutEffect(() => {
    const input = field.current;
    const move = (event) => {
      if (!(event.key in STEPS) || event.isComposing) return;
      event.preventDefault();
      if (!fresh || !all.length) return; // these results are about to be replaced
      const from = selected ? all.indexOf(selected) : Math.min(-STEPS[event.key], 0);
      setMoved({ text, key: all.at((from + STEPS[event.key]) % all.length).key });
    };
    input.addEventListener('keydown', move);
    return () => input.removeEventListener('keydown', move);
  });
  useLayoutEffect(() => {
    onActive(idOf(selected));
    document.getElementById(idOf(selected))?.scrollIntoView({ block: 'nearest' });
  }, [idOf(selected), selected?.key]);

  const words = wordsOf(answer.text);
  return html`${answer.error && html`<${Failure} error=${answer.error} />`}
    <div id="results" class="results" role="listbox" aria-label="Results" tabindex="-1" onMouseDown=${(event) => event.preventDefault()}>
      ${groups.map(({ title, note, results }) => html`<div key=${title} role="group" aria-label=${title}>
        <div class="kind" aria-hidden="true">${title}${note && `: ${note}`}</div>
        ${results.map((result) => html`<${Option} key=${result.key} id=${idOf(result)} result=${result} words=${words} selected=${result === selected} onPick=${pick} />`)}
      </div>`)}
    </div>
    <p class="finder-foot" role="status">${summaryOf({ text, waiting: !fresh || !answer.complete, groups, count: all.length, selected })}</p>`;
}

function summaryOf({ text, waiting, groups, count, selected }) {
  if (!text) return 'Type a name, a run’s id, words from an output, or an action such as “run backup”.';
  if (waiting) return 'Searching…';
  if (!count) return `Nothing has “${text}”.`;
  const notes = groups.filter(({ note }) => note).map(({ title, note }) => `${title}: ${note}.`);
  return [`${count} ${count === 1 ? 'result' : 'results'}.`, ...notes, !selected && 'Choose an action with the arrow keys, or click it.'].filter(Boolean).join(' ');
}

/** A `plain` result has the words only in its `line`. One with an address is a link, so that it can open in another tab. */
function Option({ id, result, words, selected, onPick }) {
  const { title, icon, detail, line, state, href, plain } = result;
  const marked = (text) => html`<${Marked} text=${text} words=${plain ? [] : words} />`;
  const click = (event) => {
    if (href && (event.ctrlKey || event.metaKey || event.shiftKey)) return undefined;
    event.preventDefault();
    return onPick(result);
  };
  return html`<a id=${id} role="option" aria-selected=${String(selected)} tabindex="-1" href=${href} onClick=${click}>
    <${Icon} name=${icon} />
    <span class="named"><bdi>${marked(title)}</bdi>${detail && html` <bdi class="muted">${marked(detail)}</bdi>`}
      ${line && html`<code><${Marked} text=${line} words=${words} /></code>`}</span>
    ${state}
  </a>`;
}
