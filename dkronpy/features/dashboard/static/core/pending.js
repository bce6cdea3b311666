// The requests that have no answer yet. They have no time limit, because some take long, but a silent server ends them.

/** @type {Set<AbortController>} */
const pending = new Set();

/** Like `fetch`, but fails if `giveUp` is called before the answer begins. @param {URL} url @param {RequestInit} options */
export async function fetchPatiently(url, options) {
  const own = new AbortController();
  pending.add(own);
  try {
    return await fetch(url, { ...options, signal: options.signal ? AbortSignal.any([options.signal, own.signal]) : own.signal });
  } finally {
    pending.delete(own);
  }
}

export function giveUp() {
  for (const request of pending) request.abort(new DOMException('The server is silent.', 'TimeoutError'));
}
