// Loading data for a view: the data, the error, and a way to reload.
import { useEffect, useRef, useState } from '../lib.js';
import { token } from './session.js';

/**
 * {data, error, reload}. `fetcher(signal)` runs when a value in `keys` changes and on `reload`. An older response never
 * replaces a newer one, and the old data stays until the new data has arrived. `change(edit)` changes the data in place.
 * `refresh` is a `reload` that waits for a running request: if events keep coming, a slow one would otherwise never end.
 */
export function useLoad(fetcher, keys) {
  const [state, setState] = useState({ data: null, error: null });
  const running = useRef(null);
  const load = () => {
    running.current?.abort();
    const abort = (running.current = new AbortController());
    const end = (state) => {
      if (abort.signal.aborted) return;
      running.current = null;
      setState(state);
      if (abort.outdated) load();
    };
    fetcher(abort.signal).then((data) => end({ data, error: null }), (error) => end((old) => ({ data: old.data, error })));
  };
  useEffect(() => {
    load();
    return () => running.current?.abort();
  }, [...keys, token.value]);
  const change = (edit) => {
    if (running.current) running.current.outdated = true; // what is being loaded may be older than this change
    setState((old) => (old.data === null ? old : { ...old, data: edit(old.data) }));
  };
  const refresh = () => {
    if (running.current) running.current.outdated = true;
    else load();
  };
  return { ...state, reload: load, refresh, change };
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
