// The executions of all jobs, with filters.
import { html, useEffect, useState } from '../lib.js';
import { may } from '../core/access.js';
import { useEvents } from '../core/live.js';
import { useThrottled } from '../core/load.js';
import { period } from '../core/period.js';
import { route, setQuery } from '../core/router.js';
import { TextFilter } from '../parts/filters.js';
import { Heading } from '../parts/page.js';
import { PeriodFilter } from '../parts/period.js';
import { DelayFilter, StateFilter, TriggerFilter } from '../parts/run-filters.js';
import { RunPages } from '../parts/run-pages.js';

const PERIODS = { 168: '7d' };

export function Runs() {
  const { status = '', job = '', node = '', hours = '', trigger = '', late = '', output = '', exit_code: code = '' } = route.value.query;
  const [beat, setBeat] = useState(0);
  const [more, setMore] = useState(Boolean(late || trigger || node || code));
  const soon = useThrottled(() => setBeat((old) => old + 1), 1000);
  useEvents(['execution'], job ? [job] : [], (name) => (name === 'ready' || name === 'execution') && soon());
  useEffect(() => {
    if (hours) setQuery({ hours: '', time: PERIODS[hours] ?? `${hours}h` }); // addresses of version 0.1
  }, [hours]);
  return html`<${Heading} title="Runs" />
    <div class="filters" role="search">
      <${PeriodFilter} /><${StateFilter} />
      <${TextFilter} name="job" label="Job" hint="exact name" />${may('output') && html`<${TextFilter} name="output" label="Output contains" hint="in upper or lower case" />`}
      ${more ? html`<${DelayFilter} /><${TriggerFilter} />
        <${TextFilter} name="node" label="Node" hint="exact name" /><${TextFilter} name="exit_code" label="Exit code" hint="separate several with commas" />`
        : html`<button type="button" class="link" onClick=${() => setMore(true)}>More filters</button>`}
    </div>
    ${!hours && html`<${RunPages} path="executions" query=${{ status, job, node, time: period(), trigger, late, output, ignore_case: output && 'true', exit_code: code }} beat=${beat} withJob />`}`;
}
