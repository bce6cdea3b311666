// Pages of executions, newest first. The address has the server's cursor as `page`.
import { html, useEffect, useRef } from '../lib.js';
import { ask } from '../core/api.js';
import { useLoad } from '../core/load.js';
import { limitsOf } from '../core/period.js';
import { route, setQuery } from '../core/router.js';
import { Card, Empty, Failure } from './page.js';
import { RunsTable } from './runs-table.js';

const LIMIT = 100;

/** For the cursor of each page that the user has turned to, that of the page before. Cursors only lead to older runs. */
const newer = new Map();

/** A fire that was skipped although it should have run counts as missed. */
const STATUSES = { missed: { status: 'missed,skipped', missed: true }, skipped: { missed: false } };

/** `path` and `query` select the executions; `query.time` is a period as the address names it. The first page reloads when `beat` changes. */
export function RunPages({ path, query, beat, withJob = false, zone = '' }) {
  const key = JSON.stringify([path, query]);
  const cursor = route.value.query.page ?? '';
  const page = useLoad((signal) => fetchPage(path, { ...query, cursor }, signal), [key, cursor]);
  const firstBeat = useRef(beat);
  useEffect(() => {
    if (beat !== firstBeat.current && !cursor) page.refresh();
  }, [beat]);
  const before = newer.get(key + cursor);
  const older = () => {
    if (page.data.next !== cursor) newer.set(key + page.data.next, cursor); // unless that page is already on its way
    setQuery({ page: page.data.next });
  };
  const none = page.data?.next ? 'No match on this page; older ones may match.' : cursor ? 'No older runs match.' : 'No matching runs.';
  return html`${page.error && html`<${Failure} error=${page.error} />`}
    ${page.data && html`<${Card} flush title="">
      ${page.data.runs.length ? html`<${RunsTable} runs=${page.data.runs} withJob=${withJob} withDelay=${Boolean(query.late)} find=${query.output} zone=${zone} />` : html`<${Empty}>${none}<//>`}
      ${(cursor || page.data.next) && html`<nav class="pager" aria-label="Pages"><span class="grow"></span>
        <button type="button" class="button" disabled=${!cursor} onClick=${() => setQuery({ page: before })}>${cursor && before === undefined ? 'Newest' : 'Newer'}</button>
        <button type="button" class="button" disabled=${!page.data.next} onClick=${older}>Older</button>
      </nav>`}
    <//>`}`;
}

async function fetchPage(path, { time = '', ...query }, signal) {
  const response = await ask('GET', path, { query: { ...query, ...STATUSES[query.status], ...limitsOf(time), limit: LIMIT, output_size_limit: 0, last_line: true }, signal });
  return { runs: await response.json(), next: response.headers.get('X-Next-Cursor') };
}
