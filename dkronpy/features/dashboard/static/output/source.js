// Fetches the output of an execution: as it is written, or as a file.
import { useEffect, useState } from '../lib.js';
import { ask, save } from '../core/api.js';
import { stream } from '../core/stream.js';
import { Log } from './log.js';

// Bytes of the end that are loaded: at first, and once somebody looks for earlier lines.
const NEAR = 512 << 10;
const FAR = 16 << 20;
// Milliseconds for which output is collected before it is shown. That of a finished run is shown as soon as it is complete.
const LIVE_PAUSE = 50;
const LOADING_PAUSE = 1000;

/**
 * Returns {log, word, error, more}, anew whenever the log has grown. `word`: connecting, following, lost, refused or ended.
 * `more`: whether the history has output before the log; null until that is known.
 */
export function useOutput(path, { far, live, onEnd }) {
  const [shown, setShown] = useState(() => ({ log: new Log(), word: 'connecting', more: null }));
  useEffect(() => {
    const log = new Log();
    const abort = new AbortController();
    let state = { log, word: 'connecting', more: null };
    let timer = 0;
    const note = (change) => {
      clearTimeout(timer);
      timer = 0;
      state = { ...state, ...change };
      log.relative = state.word === 'ended' && !log.times && (far || state.more === false);
      if (!abort.signal.aborted) setShown(state);
    };
    const later = (change) => {
      state = { ...state, ...change };
      if (state.word === 'ended') note();
      else timer ||= setTimeout(note, live ? LIVE_PAUSE : LOADING_PAUSE);
    };
    const stop = stream(`${path}/output`, { follow: 'true', times: 'true', offset: far ? -FAR : -NEAR }, {
      open: () => later({ word: 'following' }),
      lost: () => note({ word: 'lost' }),
      refused: (error) => note({ word: 'refused', error: error.message }),
      event: (name, data, id) => {
        if (name === 'output') {
          if (log.from === null) isStoredBefore(path, data.offset, abort.signal).then((more) => later({ more }));
          log.append(data.data, data.offset, Number(id));
          later();
        } else if (name === 'times') log.times = data;
        else if (name === 'end') {
          stop();
          log.finish();
          note({ word: 'ended' });
          onEnd(data);
        }
      },
    }, { resume: true });
    return () => {
      stop();
      abort.abort();
    };
  }, [path, far]);
  return shown;
}

/** Whether the history has bytes before this offset. Without an answer, it may have. */
async function isStoredBefore(path, offset, signal) {
  return offset > 0 && ask('HEAD', `${path}/output`, { signal }).then((response) => Number(response.headers.get('X-Output-Start')) < offset, () => true);
}

export async function download(path, run) {
  await save(await ask('GET', `${path}/output`), `${run.job_name}-${run.id}.txt`);
}
