// Requests to the API of the server that served this page.
import { fetchPatiently } from './pending.js';
import { inOwnWords } from './remedies.js';
import { refused, token } from './session.js';

const base = new URL('../v1/', document.baseURI);

/** An error response; `errors` is a list of {field, message}. */
export class ApiError extends Error {
  constructor(status, problem) {
    super(inOwnWords(problem.detail || problem.title || `the server answered with ${status}`));
    this.status = status;
    this.errors = (problem.errors ?? []).map((error) => ({ ...error, message: inOwnWords(error.message) }));
    /** The present name of a job that was asked for by a former one. Only the text of the answer has it. */
    this.newName = status === 404 ? /^job '[^']+' was renamed to '([^']+)'/.exec(this.message)?.[1] : undefined;
  }
}

/** The URL of a route. `query` may contain arrays; null and '' are left out. */
export function address(path, query = {}) {
  const url = new URL(path, base);
  for (const [name, value] of Object.entries(query)) {
    for (const one of Array.isArray(value) ? value : [value]) {
      if (one !== null && one !== undefined && one !== '') url.searchParams.append(name, one);
    }
  }
  return url;
}

/** The path of a job's route: `jobPath('a b', 'executions')`. */
export function jobPath(name, ...rest) {
  return ['jobs', name, ...rest].map(encodeURIComponent).join('/');
}

/** Add the Authorization header, by default with the current token. */
export function authorized(headers = {}, secret = token.value) {
  return secret ? { ...headers, Authorization: `Bearer ${secret}` } : headers;
}

/** What a view says while there is no answer. */
export const UNREACHABLE = 'This server can’t be reached.';

/** Like `fetch`, but says in words that there was no answer. */
async function answerOf(url, options) {
  try {
    return await fetchPatiently(url, options);
  } catch (error) {
    if (error.name === 'AbortError') throw error;
    if (options.method === 'GET') throw new Error(UNREACHABLE, { cause: error });
    throw Object.assign(new Error(`${UNREACHABLE} When it is back, check whether the change was made.`, { cause: error }), { inDoubt: true });
  }
}

/** The statuses with which a server or its proxy says that it doesn't know the outcome, unless it asks for another try. */
const IN_DOUBT = [500, 502, 503, 504];

/** The errors of a failed request, as forms list them. @param {any} error @returns {{field: string, message: string, inDoubt?: boolean}[]} */
export const faultsOf = (error) => (error.errors?.length ? error.errors : [{ field: '', message: error.message, inDoubt: error.inDoubt }]);

/** Send a request and return the response. Throws ApiError, or another Error if the server can't be reached. With `inDoubt`, the change may have been made. */
export async function ask(method, path, { query, body, headers, signal } = {}) {
  const asked = token.value;
  const response = await answerOf(address(path, query), {
    method,
    signal,
    headers: { ...authorized(), ...headers, ...(body === undefined ? {} : { 'Content-Type': 'application/json' }) },
    body: body === undefined ? undefined : JSON.stringify(body),
  });
  if (response.ok) return response;
  const error = new ApiError(response.status, await response.json().catch(() => ({})));
  error.inDoubt = method !== 'GET' && IN_DOUBT.includes(error.status) && !response.headers.has('Retry-After');
  if (error.status === 401) refused(asked, error.message);
  throw error;
}

export async function get(path, query, options) {
  return (await ask('GET', path, { query, ...options })).json();
}

export async function post(path, body, options) {
  return (await ask('POST', path, { body, ...options })).json();
}

/** For how many ms a request without an answer keeps its key. */
const DOUBT = 120_000;
const unanswered = new Map();

/** `ask` with an Idempotency-Key. If its answer gets lost and the user tries again, the server carries it out only once. */
export async function askOnce(method, path, options) {
  const request = JSON.stringify([method, path, options]);
  const key = unanswered.get(request) ?? crypto.getRandomValues(new Uint32Array(4)).join('-'); // randomUUID needs https
  unanswered.delete(request);
  try {
    return await ask(method, path, { ...options, headers: { ...options.headers, 'Idempotency-Key': key } });
  } catch (error) {
    if (!(error.status < 500)) {
      unanswered.set(request, key);
      setTimeout(() => unanswered.delete(request), DOUBT);
    }
    throw error;
  }
}

export async function postOnce(path, body) {
  return (await askOnce('POST', path, { body })).json();
}

/** Save a response as a file. Downloads are fetched, because a link can't send the token. */
export async function save(response, name) {
  const url = URL.createObjectURL(await response.blob());
  const link = document.createElement('a');
  link.href = url;
  link.download = name;
  link.click();
  setTimeout(() => URL.revokeObjectURL(url), 10_000);
}
