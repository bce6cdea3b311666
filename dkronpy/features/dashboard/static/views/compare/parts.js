// What the list of comparisons and the page of one share: their words, their data, and the choice of what is green.
import { html, useEffect } from '../../lib.js';
import { get, post } from '../../core/api.js';
import { useEvents } from '../../core/live.js';
import { useLoad } from '../../core/load.js';
import { route } from '../../core/router.js';
import { span } from '../../core/time.js';
import { visible } from '../../core/visible.js';
import { attempt, toast } from '../../parts/dialog.js';
import { Choice } from '../../parts/filters.js';

/** Where a job stands, the worst first. */
export const STANDINGS = {
  differs: { word: 'Differs', tone: 'bad', icon: 'cross' },
  unwatched: { word: 'Can’t be watched', tone: 'warn', icon: 'question' },
  no_counterpart: { word: 'No counterpart', tone: 'warn', icon: 'question' },
  waiting: { word: 'Waiting', tone: 'quiet', icon: 'clock' },
  green: { word: 'Green', tone: 'good', icon: 'check' },
  here: { word: 'Here', tone: 'busy', icon: 'check' },
};

/** A job that was cut over is just `here`, unless it differs. */
export const standingOf = ({ status, side, move }) => (side === 'here' && move?.cut && status !== 'differs' ? 'here' : status);

const SCHEDULERS = { cron: 'cron', systemd: 'systemd', kubernetes: 'Kubernetes', dkron: 'Dkron', dsari: 'dsari' };

export const schedulerOf = ({ counterpart }) => (counterpart ? SCHEDULERS[counterpart.scheduler] ?? counterpart.scheduler : 'the old scheduler');

const SIDES = { there: 'there', taking: 'moving here', here: 'here', giving_back: 'moving back' };

/** Where a job runs. One that is no shadow runs on both sides until it is switched. */
export function sideOf(comparison) {
  const { side, move } = comparison;
  if (move && side === 'there') return `in ${schedulerOf(comparison)}`;
  return move && side === 'here' && !move.cut ? 'on both sides' : SIDES[side];
}

export const isSwitching = ({ side }) => side === 'taking' || side === 'giving_back';

export const agreedOf = ({ agreed_seconds: seconds }) => (seconds >= 1 ? span(seconds * 1000).replace(/\.\d s/, ' s') : '');

const SLOW = 10_000;
const QUICK = 1500;

/**
 * Like `useLoad`, for a route that returns one comparison or a list. No event tells of their changes, so it asks again
 * while the page is visible, and more often while the leader is at work on a switch.
 */
export function useComparisons(path) {
  const agreedFor = route.value.query.agreed_for;
  const loaded = useLoad((signal) => get(path, { agreed_for: agreedFor }, { signal }), [path, agreedFor]);
  const { data, error, refresh } = loaded;
  useEvents([], [], (name) => name === 'ready' && refresh());
  useEffect(() => {
    if (!visible.value) return undefined;
    const hurry = !error && [data ?? []].flat().some((one) => isSwitching(one) && !one.move.by_hand && (one.move.fires_wait_since || !one.move.waiting));
    const timer = setTimeout(refresh, hurry ? QUICK : SLOW);
    return () => clearTimeout(timer);
  }, [data, error, visible.value]);
  return loaded;
}

const AGREED_FOR = [['10m', '10 minutes'], ['1h', '1 hour'], ['1d', '1 day'], ['3d', '3 days'], ['', '7 days'], ['14d', '14 days'], ['31d', '31 days']];

export function GreenAfter() {
  const wordsOf = (time) => `Green after ${time}`;
  return html`<${Choice} name="agreed_for" label="How long a green job has agreed" choices=${AGREED_FOR.map(([value, time]) => [value, wordsOf(time)])} wordsOf=${wordsOf} />`;
}

/** A button that has the leader ask the old schedulers at once. */
export function LookNow({ onDone }) {
  const start = async () => {
    const answer = await attempt(() => post('comparisons/refresh'));
    if (answer) toast(answer.lacking ? `Not up to date: ${answer.lacking}.` : 'The old schedulers were asked.', Boolean(answer.lacking));
    onDone();
  };
  return html`<button type="button" class="button" title="Ask the old schedulers what they did" onClick=${start}>Look now</button>`;
}
