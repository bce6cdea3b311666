// Loading data for a view: the data, the error, a way to reload, and whether the user is waiting for it.
import { computed, signal, useEffect, useLayoutEffect, useRef, useState } from '../lib.js';
import { UNREACHABLE } from './api.js';
import { connection } from './live.js';
import { route } from './router.js';
import { token } from './session.js';

// ---- What the user waits for. The shell shows it for all views.

const waits = signal([]);

/** Whether a part of the view is still missing. */
export const loading = computed(() => waits.value.length > 0);

/** Whether the view still shows the answer to an earlier address. */
export const stale = computed(() => waits.value.some((wait) => wait.replaces));

/** Count as `loading` while `waiting` is true, and also as `stale` if what is awaited `replaces` something. */
export function useWaiting(waiting, replaces = false) {
  useLayoutEffect(() => {
    if (!waiting) return undefined;
    const wait = { replaces };
    waits.value = [...waits.peek(), wait];
    return () => (waits.value = waits.peek().filter((one) => one !== wait));
  }, [waiting, replaces]);
}

// ---- Loading

const RETRY = 5000;

/**
 * {data, error, reload}. `fetcher(signal)` runs when a value in `keys` changes and on `reload`. An older response never
 * replaces a newer one, and the old data stays until the new data has arrived. `change(edit)` changes the data in place.
 * `refresh` is a `reload` that waits for a running request: if events keep coming, a slow one would otherwise never end.
 *
 * The user waits for the first answer, and for keys that change together with the address. No `reload` cuts
 * these requests short. All else loads in the background.
 */
export function useLoad(fetcher, keys) {
  const [state, setState] = useState({ data: null, error: null, awaited: true });
  const running = useRef(null);
  const moved = useMoved();
  const latest = useRef(null);
  const load = () => {
    running.current?.abort();
    const abort = (running.current = new AbortController());
    const end = (state) => {
      if (abort.signal.aborted) return;
      running.current = null;
      setState(state);
      if (abort.outdated) load();
    };
    fetcher(abort.signal).then((data) => end({ data, error: null }), (error) => end((old) => ({ data: old.awaited ? null : old.data, error })));
  };
  latest.current = { load, awaited: state.awaited };
  useEffect(() => {
    setState((old) => (!old.awaited && (moved || (old.data === null && !old.error)) ? { data: old.data, error: null, awaited: true } : old));
    load();
    return () => running.current?.abort();
  }, [...keys, token.value]);
  useWaiting(Boolean(state.awaited), state.data !== null);
  useRetry(state.error, () => running.current || latest.current.load());
  const change = (edit) => {
    if (running.current) running.current.outdated = true; // what is being loaded may be older than this change
    setState((old) => (old.data === null ? old : { ...old, data: edit(old.data) }));
  };
  const refresh = () => {
    if (running.current) running.current.outdated = true;
    else load();
  };
  const reload = () => (running.current && latest.current.awaited ? refresh() : load());
  return { data: state.data, error: state.error, reload, refresh, change };
}

/** Whether the address has changed since the component was last drawn. */
function useMoved() {
  const last = useRef(route.value);
  const moved = last.current !== route.value;
  last.current = route.value;
  return moved;
}

/** After an error that may pass, call `again`: as soon as the server is back, or after a pause if it has not been away. */
function useRetry(error, again) {
  const passing = error?.message === UNREACHABLE || error?.status >= 500;
  const live = passing && connection.value === 'live';
  const away = useRef(false);
  useEffect(() => {
    const pause = away.current ? 0 : RETRY;
    away.current = passing && !live;
    if (!live) return undefined;
    const timer = setTimeout(again, pause);
    return () => clearTimeout(timer);
  }, [error, live]);
}

/** A function that calls `action` at most every `pause` ms, the last time after the last call. */
export function useThrottled(action, pause) {
  const state = useRef({ timer: 0, action });
  state.current.action = action;
  useEffect(() => () => clearTimeout(state.current.timer), []);
  return () => {
    if (state.current.timer) return;
    state.current.timer = setTimeout(() => {
      state.current.timer = 0;
      state.current.action();
    }, pause);
  };
}
