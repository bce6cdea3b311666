// The difference between the outputs of two executions.
import { html, useMemo } from '../../lib.js';
import { align, withoutNoise } from '../../core/alignment.js';
import { ask, jobPath } from '../../core/api.js';
import { route, setQuery } from '../../core/router.js';
import { ms } from '../../core/time.js';
import { plainText } from '../../output/ansi.js';
import { isOpen } from '../../parts/state.js';
import { AlignedLines, countLines, exactly } from '../../parts/text-difference.js';

const BYTES = 512 * 1024; // of the end of each output
const LINES = 10_000;

const linesOf = (text) => (text ? text.replace(/\n$/, '').split('\n') : []);

/**
 * {lines, gap, period}: the end of an execution's output without colours; what it lacks, as the end of a sentence, or '' if it is
 * whole; and the times (ms) at which the execution was decided and has ended.
 */
export async function fetchOutput(run, signal) {
  let [offset, start, size, bytes] = [-BYTES];
  do { // an answer ends where bytes are missing
    const response = await ask('GET', jobPath(run.job_name, 'executions', run.id, 'output'), { query: { offset }, signal });
    bytes = await response.arrayBuffer();
    [start, size] = ['X-Output-Start', 'X-Output-Size'].map((name) => Number(response.headers.get(name)));
    offset = start + bytes.byteLength;
  } while (offset < size && bytes.byteLength > 0);
  const all = linesOf(new TextDecoder().decode(bytes));
  const lines = all.slice(start > 0 && all.length > 1 ? 1 : 0).slice(-LINES).map(plainText); // a cut output begins within a line
  const end = `its last ${countLines(lines.length)}, numbered from 1`;
  let gap = '';
  if (!lines.length && run.output_size > 0) gap = 'is no longer kept';
  else if (start > Math.max(size - BYTES, 0)) gap = `is only kept in part. This is ${end}`;
  else if (start > 0 || all.length > LINES) gap = `is too long to compare. This is ${end}`;
  else if (isOpen(run.state)) gap = 'is still being written';
  else if (size < run.output_size) gap = 'lacks its end';
  return { lines, gap, period: [ms(run.decided_at ?? run.started_at), ms(run.finished_at ?? Date.now())] };
}

/** `outputs`: two results of `fetchOutput`. `titles` name their runs. */
export function Outputs({ outputs, titles }) {
  const exact = route.value.query.noise === 'show';
  const keyOf = exact ? exactly : (text) => withoutNoise(text, outputs.map(({ period }) => period));
  const { rows, rough } = useMemo(() => align(outputs[0].lines, outputs[1].lines, keyOf), [outputs, exact]);
  const remarks = [
    ...outputs.map(({ gap }, side) => gap && `The output of ${titles[side]} ${gap}.`),
    rough && 'The outputs differ too much to be aligned, so lines with the same number stand side by side.',
  ].filter(Boolean);
  return html`<section class="card flush outputs" aria-label="Output">
    <header><h2>Output</h2><span class="muted grow" role="status">${summaryOf(rows)}</span>
      <label class="check"><input type="checkbox" checked=${!exact} onChange=${() => setQuery({ noise: exact ? '' : 'show' })} />Ignore times, durations and ids</label></header>
    ${remarks.map((remark) => html`<p class="remark tone-warn">${remark}</p>`)}
    <${AlignedLines} key=${exact} rows=${rows} keyOf=${keyOf} />
  </section>`;
}

function summaryOf(rows) {
  if (!rows.length) return 'none';
  const differing = rows.filter((row) => !row.same).length;
  const noisy = rows.some((row) => row.same && row.before.text !== row.after.text);
  if (!differing) return noisy ? 'the same, apart from times, durations or ids' : 'the same';
  return `${countLines(differing)} ${differing === 1 ? 'differs' : 'differ'}`;
}
