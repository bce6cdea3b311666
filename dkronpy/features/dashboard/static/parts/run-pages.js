// Pages of executions, newest first, by the server's cursors.
import { html, useEffect, useRef, useState } from '../lib.js';
import { ask } from '../core/api.js';
import { useLoad } from '../core/load.js';
import { limitsOf } from '../core/period.js';
import { Card, Empty, Failure } from './page.js';
import { RunsTable } from './runs-table.js';

const LIMIT = 100;

/** `path` and `query` select the executions; `query.time` is a period as the address names it. The first page reloads when `beat` changes. */
export function RunPages({ path, query, beat, withJob = false, zone = '' }) {
  const [cursors, setCursors] = useState([]);
  const key = JSON.stringify([path, query]);
  useEffect(() => setCursors([]), [key]);
  const cursor = cursors.at(-1) ?? '';
  const page = useLoad((signal) => fetchPage(path, { ...query, cursor }, signal), [key, cursor]);
  const firstBeat = useRef(beat);
  useEffect(() => {
    if (beat !== firstBeat.current && !cursor) page.refresh();
  }, [beat]);
  return html`${page.error && html`<${Failure} error=${page.error} />`}
    ${page.data && html`<${Card} flush title="">
      ${page.data.runs.length ? html`<${RunsTable} runs=${page.data.runs} withJob=${withJob} withDelay=${Boolean(query.late)} find=${query.output} zone=${zone} />` : html`<${Empty}>${page.data.next ? 'No match on this page; older ones may match.' : 'No matching runs.'}<//>`}
      ${(cursors.length > 0 || page.data.next) && html`<nav class="pager" aria-label="Pages"><span class="grow"></span>
        <button type="button" class="button" disabled=${!cursors.length} onClick=${() => setCursors(cursors.slice(0, -1))}>Newer</button>
        <button type="button" class="button" disabled=${!page.data.next} onClick=${() => setCursors([...cursors, page.data.next])}>Older</button>
      </nav>`}
    <//>`}`;
}

async function fetchPage(path, { time = '', ...query }, signal) {
  const response = await ask('GET', path, { query: { ...query, ...limitsOf(time), limit: LIMIT, output_size_limit: 0, last_line: true }, signal });
  return { runs: await response.json(), next: response.headers.get('X-Next-Cursor') };
}
