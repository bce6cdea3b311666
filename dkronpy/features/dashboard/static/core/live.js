// The event stream of the cluster. Views subscribe to the events they need.
import { effect, signal, useEffect, useRef } from '../lib.js';
import { get } from './api.js';
import { giveUp } from './pending.js';
import { identified, locked, roleChanges, token } from './session.js';
import { stream } from './stream.js';
import { visible } from './visible.js';

const ASK_AGAIN = 5000; // ms between two questions about the user's roles while there is no stream

/** 'connecting', 'live' or 'lost'. */
export const connection = signal('connecting');

/** When (ms) the connection was lost. */
export const lostAt = signal(0);

/** The cluster's overview, as `/v1/overview` shows it; null until it is known. */
export const overview = signal(null);

const keyOf = (names, jobs) => JSON.stringify([names, jobs]);
const wanted = signal({ key: keyOf([], []), names: [], jobs: [] });
const listeners = new Set();

/** Whether the user's roles allow no stream. */
const barred = signal(false);

/** Ask who the user is. The stream ends when their roles change, so this is due whenever it opens. */
function identify() {
  const asked = token.peek();
  const known = (found) => asked === token.peek() && !locked.peek() && identified(found);
  get('whoami').then(known, () => undefined); // a missing token sets `locked`; other errors also end the stream
}

function tell(name, data) {
  for (const listener of listeners) listener(name, data);
}

/** What has no events of its own: nodes that come and go, and a leader that is gone. */
const membersOf = (state) => JSON.stringify([state.leader, state.members]);

function receive(name, data) {
  const before = overview.peek();
  if (name === 'overview') overview.value = data;
  tell(name, data);
  if (name === 'overview' && before && membersOf(before) !== membersOf(data)) tell('ready', {});
}

/** Open the event stream. Call it once. */
export function start() {
  identify();
  effect(() => {
    if (!barred.value || locked.value || !visible.value) return undefined;
    const timer = setInterval(identify, ASK_AGAIN);
    return () => clearInterval(timer);
  });
  effect(() => {
    const { names, jobs } = wanted.value;
    if (locked.value) return undefined;
    void [token.value, roleChanges.value];
    const only = ['overview', 'leader', 'pause', ...names].join(',');
    return stream('events', { only, job: jobs }, {
      open: () => {
        connection.value = 'live';
        barred.value = false;
        identify();
      },
      refused: () => {
        barred.value = true;
        if (!locked.peek()) identify();
      },
      lost: (silent) => {
        if (silent) giveUp();
        if (connection.value !== 'lost') lostAt.value = Date.now();
        connection.value = 'lost';
      },
      event: receive,
    });
  });
}

/**
 * Subscribe a view to events: `names` among 'job', 'execution', 'trigger' and 'backfill', for these jobs only ([] means all), 'drain' and 'group'.
 * `hear(name, data)` also gets 'overview', 'leader' and 'pause', and 'ready' each time the stream reconnects or the nodes change:
 * reload then, because no event says what is different.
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
