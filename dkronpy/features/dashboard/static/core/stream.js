// Server-sent events by fetch, because EventSource can't send a token in a header.
import { effect } from '../lib.js';
import { ApiError, address, authorized } from './api.js';
import { refused, token } from './session.js';
import { shown, visible } from './visible.js';

const FIRST_DELAY = 500;
const MAX_DELAY = 5000;
/** The server sends something every 5 s. One that is frozen or cut off leaves the connection open, and sends nothing. */
const SILENCE = 15_000;

// Browsers allow only six connections to a server, for all tabs together. So a page gives up its own while it is hidden,
// and when you leave it, because browsers keep such pages in case you go back.
let leaving = new AbortController();
function leave() {
  leaving.abort();
  leaving = new AbortController(); // in case the page is shown again
}
addEventListener('pagehide', leave);
effect(() => {
  if (!visible.value) leave();
});

/**
 * Read events until the returned function is called, and reconnect when the connection breaks or the page is shown again.
 * on.event(name, data, id); on.open(); on.lost(silent); on.refused(error) ends it. `resume`: send the last id again.
 */
export function stream(path, query, on, { resume = false } = {}) {
  const abort = new AbortController();
  let last = '';

  async function read(signal, heard) {
    const asked = token.value;
    const response = await fetch(address(path, query), {
      signal: AbortSignal.any([abort.signal, leaving.signal, signal]),
      cache: 'no-store',
      headers: authorized(resume && last ? { 'Last-Event-ID': last } : {}),
    });
    if (!response.ok) {
      const error = new ApiError(response.status, await response.json().catch(() => ({})));
      if (error.status === 401) refused(asked, error.message);
      throw error;
    }
    on.open?.();
    const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
    let rest = '';
    for (;;) {
      const { value, done } = await reader.read();
      if (done) return;
      heard();
      const blocks = (rest + value).split('\n\n');
      rest = blocks.pop();
      for (const block of blocks) {
        const event = parse(block);
        if (event.id) last = event.id;
        if (event.data && !abort.signal.aborted) on.event(event.name, JSON.parse(event.data), event.id);
      }
    }
  }

  async function run() {
    let delay = FIRST_DELAY;
    for (;;) {
      await shown();
      if (abort.signal.aborted) return;
      const began = performance.now();
      const silence = watchSilence();
      try {
        await read(silence.signal, silence.heard);
        if (performance.now() - began > 2 * FIRST_DELAY) continue; // the server ends a stream when the reader's roles change
      } catch (error) {
        if (abort.signal.aborted) return;
        if (error instanceof ApiError && error.status < 500) {
          on.refused?.(error);
          return;
        }
      } finally {
        silence.end();
      }
      if (abort.signal.aborted) return;
      if (!visible.value) continue;
      on.lost?.(silence.signal.aborted);
      delay = performance.now() - began > MAX_DELAY ? FIRST_DELAY : Math.min(delay * 2, MAX_DELAY);
      await new Promise((wake) => setTimeout(wake, delay));
    }
  }

  run();
  return () => abort.abort();
}

/** Its `signal` aborts unless `heard` is called often enough. */
function watchSilence() {
  const abort = new AbortController();
  let timer;
  const end = () => clearTimeout(timer);
  const heard = () => {
    end();
    timer = setTimeout(() => abort.abort(), SILENCE);
  };
  heard();
  return { signal: abort.signal, heard, end };
}

function parse(block) {
  const event = { name: 'message', data: '', id: '' };
  for (const line of block.split('\n')) {
    const colon = line.indexOf(': ');
    const field = line.slice(0, colon);
    if (field === 'event') event.name = line.slice(colon + 2);
    else if (field === 'data') event.data = line.slice(colon + 2);
    else if (field === 'id') event.id = line.slice(colon + 2);
  }
  return event;
}
