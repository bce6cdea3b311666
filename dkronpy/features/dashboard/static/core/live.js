// The event stream of the cluster. Views subscribe to the events they need.
import { effect, signal, useEffect, useRef } from '../lib.js';
import { locked, token } from './session.js';
import { stream } from './stream.js';

/** 'connecting', 'live' or 'lost'. */
export const connection = signal('connecting');

/** When (ms) the connection was lost. */
export const lostAt = signal(0);

/** The cluster's overview, as `/v1/overview` shows it; null until it is known. */
export const overview = signal(null);

const keyOf = (names, jobs) => JSON.stringify([names, jobs]);
const wanted = signal({ key: keyOf([], []), names: [], jobs: [] });
const listeners = new Set();

/** Open the event stream. Call it once. */
export function start() {
  effect(() => {
    const { names, jobs } = wanted.value;
    if (locked.value) return undefined;
    void token.value;
    const only = ['overview', 'leader', 'pause', ...names].join(',');
    return stream('events', { only, job: jobs }, {
      open: () => (connection.value = 'live'),
      lost: () => {
        if (connection.value !== 'lost') lostAt.value = Date.now();
        connection.value = 'lost';
      },
      event: (name, data) => {
        if (name === 'overview') overview.value = data;
        for (const listener of listeners) listener(name, data);
      },
    });
  });
}

/**
 * Subscribe a view to events: `names` among 'job', 'execution', 'trigger' and 'backfill', for these jobs only ([] means all), 'drain' and 'group'.
 * `hear(name, data)` also gets 'overview', 'leader' and 'pause', and 'ready' each time the stream reconnects: reload then, because events were missed.
 */
export function useEvents(names, jobs, hear) {
  const current = useRef(hear);
  current.current = hear;
  const key = keyOf(names, jobs);
  useEffect(() => {
    const listener = (name, data) => current.current(name, data);
    listeners.add(listener);
    if (wanted.peek().key !== key) wanted.value = { key, names, jobs };
    return () => listeners.delete(listener);
  }, [key]);
}
