// The difference between the outputs of two executions.
import { html, useMemo } from '../../lib.js';
import { align } from '../../core/alignment.js';
import { ask, jobPath } from '../../core/api.js';
import { plainText } from '../../output/ansi.js';
import { isOpen } from '../../parts/state.js';
import { AlignedLines, countLines } from '../../parts/text-difference.js';

/**
 * @typedef {{job_name: string, id: string, state: string, output_size: number}} Execution
 * @typedef {{start: number, end: number, size: number, text: string}} Part Stored bytes from `start` to `end`. All stored ones end at `size`.
 * @typedef {{lines: string[], gap: string}} Output Its lines without colours, and what it lacks, as the end of a sentence.
 */

// How much of each end of a long output is compared.
const HEAD_BYTES = 32_000;
const TAIL_BYTES = 512 * 1024;
const HEAD_LINES = 2000;
const TAIL_LINES = 8000;
const GAP_LINE = '… a part is missing here …';

/** The stored bytes from `offset` to the next gap, but not many more than `most`. @param {Execution} run @param {number} offset @param {number} most @param {AbortSignal} signal */
async function fetchPart(run, offset, most, signal) {
  const response = await ask('GET', jobPath(run.job_name, 'executions', run.id, 'output'), /** @type {any} */ ({ query: { offset }, signal }));
  const [start, size] = ['X-Output-Start', 'X-Output-Size'].map((name) => Number(response.headers.get(name)));
  const reader = /** @type {ReadableStream<Uint8Array<ArrayBuffer>>} */ (response.body).getReader();
  const chunks = [];
  for (let length = 0, next; length < most && !(next = await reader.read()).done; length += next.value.length) chunks.push(next.value);
  await reader.cancel();
  const bytes = new Blob(chunks).slice(0, most);
  return { start, end: start + bytes.size, size, text: await bytes.text() };
}

/** @param {Execution} run @param {AbortSignal} signal @returns {Promise<Part[]>} */
async function fetchParts(run, signal) {
  const parts = [await fetchPart(run, -TAIL_BYTES, TAIL_BYTES, signal)];
  for (let [last] = parts; last.end < last.size && last.end > last.start; parts.push(last)) last = await fetchPart(run, last.end, TAIL_BYTES, signal);
  if (parts[0].start === 0) return parts;
  const head = await fetchPart(run, 0, Math.min(HEAD_BYTES, parts[0].start), signal);
  return head.end <= parts[0].start ? [head, ...parts] : parts;
}

/** @param {Execution} run @param {AbortSignal} signal @returns {Promise<Output>} */
export async function fetchOutput(run, signal) {
  const parts = (await fetchParts(run, signal)).filter(({ text }) => text);
  const gaps = parts.map(({ start }, place) => start - (parts[place - 1]?.end ?? 0));
  const text = parts.map((part, place) => {
    // A cut splits a line, at another place in each run.
    const whole = part.text.slice(gaps[place] ? part.text.indexOf('\n') + 1 : 0, gaps[place + 1] ? part.text.lastIndexOf('\n') + 1 || undefined : undefined);
    return gaps[place] ? `${GAP_LINE}\n${whole}` : whole;
  }).join('');
  const all = text ? text.replace(/\n$/, '').split('\n') : [];
  const surplus = all.length - HEAD_LINES - TAIL_LINES;
  const lines = (surplus > 0 ? [...all.slice(0, HEAD_LINES), GAP_LINE, ...all.slice(-TAIL_LINES)] : all).map(plainText);
  let gap = '';
  if (!lines.length && run.output_size > 0) gap = 'is no longer kept';
  else if (surplus > 0 || gaps.some(Boolean)) gap = 'is only compared in part. The line numbers skip what is missing';
  else if (isOpen(run.state)) gap = 'is still being written';
  else if ((parts.at(-1)?.end ?? 0) < run.output_size) gap = 'lacks its end';
  return { lines, gap };
}

/** @param {{outputs: Output[], titles: string[]}} props `titles` name the two runs. */
export function Outputs({ outputs, titles }) {
  const { rows, rough } = useMemo(() => align(outputs[0].lines, outputs[1].lines), [outputs]);
  const remarks = [
    ...outputs.map(({ gap }, side) => gap && `The output of ${titles[side]} ${gap}.`),
    rough && 'The outputs differ too much to be aligned, so lines with the same number stand side by side.',
  ].filter(Boolean);
  return html`<section class="card flush outputs" aria-label="Output">
    <header><h2>Output</h2><span class="muted grow" role="status">${summaryOf(rows, outputs.some(({ gap }) => gap))}</span></header>
    ${remarks.map((remark) => html`<p class="remark tone-warn">${remark}</p>`)}
    <${AlignedLines} rows=${rows} />
  </section>`;
}

/** @param {{kind: string}[]} rows @param {boolean} partial */
function summaryOf(rows, partial) {
  if (!rows.length) return 'none';
  const [changed, restamped] = ['changed', 'restamped'].map((kind) => rows.filter((row) => row.kind === kind).length);
  const differ = (/** @type {number} */ count) => `${countLines(count)} ${count === 1 ? 'differs' : 'differ'}`;
  if (!restamped) return changed ? differ(changed) : `the same${partial ? ', as far as they are compared' : ''}`;
  return `${changed ? `${differ(changed)}, and ${restamped.toLocaleString('en')} more` : differ(restamped)} only in the time stamp at the start`;
}
