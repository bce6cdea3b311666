// Says how much of an output the viewer has, so that nobody takes a part for the whole.
import { counted } from '../core/words.js';

/** @typedef {{log: import('./log.js').Log, word: string, error?: string, more: boolean | null}} Output As `useOutput` returns it. */

/** How many bytes the job wrote that are not kept. @param {Output} output @param {number} size All that it wrote. */
function lostBytes({ log, word, more }, size) {
  return log.missing + (more === false ? log.from ?? 0 : 0) + (word === 'ended' ? Math.max(size - log.next, 0) : 0);
}

/** Whether earlier lines are kept, but are not in the viewer. @param {Output} output */
const lacksStart = ({ log, more }) => (Boolean(log.from) && more !== false) || log.first > 0;

/** Whether a search misses something that the job wrote. @param {Output} output @param {number} size */
export const isPartial = (output, size) => lostBytes(output, size) > 0 || lacksStart(output);

/** @param {Output} output @param {{size: number, live: boolean, far: boolean}} run With `far`, the viewer has loaded all that it can. */
export function extentOf(output, { size, live, far }) {
  const { log, word, error } = output;
  if (word === 'refused') return error;
  if (word === 'lost') return 'connection lost, reconnecting…';
  if (word !== 'ended' && !live) return 'loading…';
  if (log.from === null) return word !== 'ended' ? 'no output yet' : size ? 'no longer kept' : 'no output';
  const lost = lostBytes(output, size);
  const share = Math.min(Math.max(Math.round((100 * lost) / Math.max(size, log.next)), 1), 99);
  const remarks = [
    word !== 'ended' && 'live',
    lost > 0 && `incomplete: ${counted(lost, 'byte')} (${share} %) are not kept`,
    lacksStart(output) && (far || log.first > 0 ? 'only its end: download it for the rest' : 'showing its end'),
    log.from && log.relative && 'lines count from the first one shown',
  ];
  return remarks.filter(Boolean).join('; ') || 'complete';
}
