// Finds the results for a text, in groups: {title, results, note}.
// A result has a `title`, an `icon`, an `href` or an `act`, and perhaps a `detail` and a `state`.
import { html } from '../../lib.js';
import { may } from '../../core/access.js';
import { ask, get } from '../../core/api.js';
import { href } from '../../core/router.js';
import { savedViews } from '../../core/saved-views.js';
import { NodeState } from '../../parts/node.js';
import { dueOf } from '../../parts/runs.js';
import { audienceOf, iconOfView } from '../../parts/saved-views.js';
import { JobStatus, State } from '../../parts/state.js';
import { VIEWS } from '../index.js';
import { generalActions, jobActions, mayOpen, nodeActions, verbOf, VERBS } from './actions.js';
import { excerpt, matching, RANK, rankOf, wordsOf } from './words.js';

const MOST = 5; // results of a kind

// ---- What comes at once

const tabsOf = ({ title, tabs = [] }) => tabs.map((tab) => ({ ...tab, detail: title, also: title }));

const pages = (all) => all.filter(({ name }) => mayOpen(name))
  .map(({ name, title, icon, detail, also }) => ({ title, icon, detail, also, href: href(name === 'overview' ? [] : [name]) }));

const views = () => savedViews.value.map((view) => ({ title: view.name, icon: iconOfView(view), detail: audienceOf(view), href: view.address }));

/** What is offered before anything is typed. */
export const offers = () => [{ title: 'Saved views', results: views() }, { title: 'Pages', results: pages(VIEWS) }, { title: 'Actions', results: generalActions() }];

/**
 * {groups, job, error}: the groups with the best first, the name of the job that is probably meant, and why something is missing.
 * `nodes` is a promise of all nodes.
 */
export async function quickResults(text, nodes, signal) {
  const words = wordsOf(text);
  const answers = await Promise.allSettled([jobsWith(words, signal), askedActions(words, signal), nodes, runsWithId(text, signal)]);
  const [jobs = { results: [], actions: [] }, asked = [], members = [], runs = []] = answers.map(({ value }) => value);
  const actions = [...asked, ...matching([...generalActions(), ...members.flatMap(nodeActions)], words).slice(0, MOST), ...(asked.length ? [] : jobs.actions)];
  const groups = [
    { title: 'Run', results: runs },
    { title: 'Saved views', results: matching(views(), words).slice(0, MOST) },
    { title: 'Pages', results: matching(pages([...VIEWS, ...VIEWS.flatMap(tabsOf)]), words) },
    { title: 'Jobs', results: jobs.results },
    { title: 'Nodes', results: matching(members.map(nodeResult), words).slice(0, MOST) },
    { title: 'Actions', results: actions },
    { title: 'This page', results: inThisView(text) },
  ].filter(({ results }) => results.length);
  return { groups: groups.sort((a, b) => a.results[0].rank - b.results[0].rank), job: jobs.meant, error: answers.find(({ reason }) => reason)?.reason };
}

const rankOfJob = (job, words) => Math.min(rankOf(job.name, words), rankOf(job.displayname, words));

/** The best jobs. If the first has the words in its name, it is `meant`, and its `actions` are offered. */
async function jobsWith(words, signal) {
  const search = words.join(' ');
  const response = await ask('GET', 'search', { query: { search, limit: MOST }, signal });
  const jobs = await response.json();
  const total = Number(response.headers.get('X-Total-Count'));
  const results = jobs.map((job) => jobResult(job, words));
  if (total > jobs.length) results.push({ title: `All ${total.toLocaleString('en')} jobs with “${search}”`, icon: 'search', plain: true, href: href(['jobs'], { q: search }) });
  if (!(results[0]?.rank < RANK.elsewhere)) return { results, actions: [] };
  const actions = await jobActions(jobs[0], VERBS, signal);
  return { results, meant: jobs[0].name, actions: actions.map((action) => ({ ...action, rank: RANK.related })) };
}

function jobResult(job, words) {
  const { name, displayname, owner, executor_config: config, tags, metadata } = job;
  const rank = rankOfJob(job, words);
  const entries = Object.entries({ ...tags, ...metadata }).map((entry) => entry.join('='));
  const others = [`owned by ${owner}`, ...(config?.command || config?.script || '').split('\n'), config?.env_file ?? '', config?.url ?? '', ...entries];
  const detail = (rank === RANK.elsewhere && excerpt(others, words)) || [displayname !== name && displayname, owner].filter(Boolean).join(' · ');
  return { title: name, icon: 'jobs', detail, rank, state: html`<${JobStatus} job=${job} />`, href: href(['jobs', name]) };
}

/** The actions for words such as "run backup". */
async function askedActions(words, signal) {
  const place = words.findIndex(verbOf);
  const verb = verbOf(words[place]);
  const rest = words.toSpliced(place, 1);
  if (!verb || !rest.length || !may('run')) return [];
  const jobs = await get('search', { search: rest.join(' '), limit: MOST }, { signal });
  const actions = await Promise.all(jobs.filter((job) => rankOfJob(job, rest) < RANK.elsewhere).map((job) => jobActions(job, [verb], signal)));
  return actions.flat().map((action) => ({ ...action, rank: RANK.begins }));
}

function nodeResult(node) {
  const tags = Object.entries(node.tags).map((entry) => entry.join('=')).filter((tag) => !/^(dkron_|rpc_|http_)/.test(tag));
  return { title: node.name, also: `${node.address} ${tags.join(' ')}`, icon: 'nodes', detail: node.address, state: html`<${NodeState} node=${node} />`, href: href(['nodes', node.name]) };
}

/** The executions of the run that has this id, or the one execution that has it. */
async function runsWithId(text, signal) {
  const [, run] = /^(\d{18,19})(-\d+-.*)?$/.exec(text) ?? [];
  if (!run || BigInt(run) >= 2n ** 63n) return [];
  const runs = await get('executions', { run_id: run, limit: 100, output_size_limit: 0 }, { signal });
  return runs.filter(({ id }) => id.startsWith(text)).slice(0, MOST).map((one) => ({ ...runResult(one), rank: RANK.same }));
}

const placeOf = (run) => (run.node_name ? `on ${run.node_name}` : '');

function runResult(run, query) {
  const detail = `${dueOf(run)} ${placeOf(run)}`;
  return { title: run.job_name, icon: 'runs', detail, plain: true, state: html`<${State} run=${run} />`, href: href(['jobs', run.job_name, 'executions', run.id], query) };
}

/** Hands the text to the view's own search field, if it has one. */
function inThisView(text) {
  const field = document.querySelector('#main input.search');
  const act = () => {
    field.value = text;
    field.dispatchEvent(new Event('input', { bubbles: true }));
    field.focus();
  };
  return field ? [{ title: `Search this ${field.closest('.output') ? 'output' : 'list'} for “${text}”`, icon: 'search', plain: true, rank: RANK.elsewhere, act }] : [];
}

// ---- What comes later, below the rest

const RECENT = 3;
const SHORTEST = 3; // characters that are worth a search in the outputs
const HITS = 20;

export async function recentRuns(job, signal) {
  const runs = await get('executions', { job, limit: RECENT, output_size_limit: 0 }, { signal });
  return { title: `Recent runs of ${job}`, results: runs.map((run) => ({ ...runResult(run), title: dueOf(run), detail: placeOf(run) })) };
}

export const searchesOutputs = (text) => text.length >= SHORTEST && may('output');

/** The newest run of each job that has the text in its output. The server gives up after a moment. */
export async function outputsWith(text, signal) {
  const response = await ask('GET', 'executions', { query: { output: text, ignore_case: true, limit: HITS, output_size_limit: 0, last_line: true }, signal });
  const runs = await response.json();
  const more = response.headers.has('X-Next-Cursor');
  const results = runs.filter((run, place) => runs.findIndex(({ job_name: job }) => job === run.job_name) === place).slice(0, MOST)
    .map((run) => ({ ...runResult(run, { find: text }), line: excerpt([run.found_line], [text]) }));
  if (more || runs.length > results.length) results.push({ title: `All runs with “${text}” in their output`, icon: 'search', plain: true, href: href(['runs'], { output: text }) });
  return { title: 'Outputs', results, note: more && runs.length < HITS && 'only the newest were searched' };
}
