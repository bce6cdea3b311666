// Bars and overlaps in words.
import { dayKey, ms, now, show, span } from '../../core/time.js';
import { counted } from '../../core/words.js';
import { reasonOf, wordOf } from '../../parts/state.js';

const NAMED = 3;

export const isComing = ({ state }) => state === 'coming' || state === 'possible';

/** A usual length, without the seconds of a long one. */
export const roughly = (seconds) => span(seconds < 60 ? seconds * 1000 : Math.round(seconds / 60) * 60_000);

/** The time between two others, with the day only once. */
export function periodWords(from, to) {
  const [first, last] = [show(from, 'short'), show(to, dayKey(from) === dayKey(to) ? 'minute' : 'short')];
  return first.endsWith(last) ? first : `${first} – ${last}`;
}

/** "a, b and c", or "a, b, c and 4 more" of `total` names. */
export function listed(names, total = names.length) {
  const all = total > NAMED ? [...names.slice(0, NAMED), `${(total - NAMED).toLocaleString('en')} more`] : names;
  return all.length > 1 ? `${all.slice(0, -1).join(', ')} and ${all.at(-1)}` : all[0];
}

/** The lines that describe a bar in a row of this kind. */
export function barWords(bar, by) {
  const usual = bar.usual_seconds ? `usually ${roughly(bar.usual_seconds)}` : '';
  const state = isComing(bar) ? 'Due' : wordOf(bar.state);
  const idle = isComing(bar) || ['missed', 'skipped'].includes(bar.state);
  const took = bar.state === 'running' ? `for ${span(now.peek() - ms(bar.from))}` : `took ${span(ms(bar.to) - ms(bar.from))}`;
  const length = bar.count > 1 ? [counted(bar.count, 'run'), usual] : [!idle && !bar.reason && took, !bar.reason && usual];
  return [
    `${bar.job ?? 'Several jobs'}: ${state}`,
    bar.state === 'running' ? `since ${show(bar.from, 'short')}` : periodWords(bar.from, bar.to),
    length.filter(Boolean).join(', ') || (isComing(bar) && 'its usual length is not known yet'),
    bar.reason && reasonOf({ state: bar.state, reason: bar.reason }),
    bar.state === 'possible' && `may get another ${by}`,
  ].filter(Boolean);
}

const SELF = {
  allow: 'its runs overlap',
  forbid: 'runs are skipped',
  cancel_other: 'runs are ended early',
  replace: 'runs are ended early',
};

/** What happens in an overlap, after the names of its jobs. */
export function overlapWords({ kind, where, places, concurrency }) {
  if (kind === 'job') return `is due again before it ends, so ${SELF[concurrency] ?? 'runs wait'}`;
  if (kind === 'group') return `overlap, but the group ${where[0]} allows only ${counted(places, 'run')} at a time, so a run waits`;
  return `run on ${listed(where)} at the same time`;
}
