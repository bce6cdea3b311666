// The state of the form: the draft, its errors, and names for autocompletion.
import { useEffect, useRef, useState } from '../../lib.js';
import { ApiError, ask, faultsOf, get } from '../../core/api.js';
import { useLoad } from '../../core/load.js';
import { inOwnWords } from '../../core/remedies.js';
import { go, holdView } from '../../core/router.js';
import { differences } from '../../parts/difference.js';
import { confirm, toast } from '../../parts/dialog.js';
import { EXECUTORS, withValue } from './fields.js';
import { useCommandWarnings, usePreview } from './preview.js';
import { findUnfinished } from './typed.js';

/**
 * `change(path, value)` and `changeAll(draft)` change the draft. `faults(path, deep)` returns the errors of a value
 * (`deep`: and of its parts) from the last attempt to save. `refuse(errors)` sets the errors of an attempt; `attempt`
 * counts them. A change removes those of its value and those of the whole draft, and so does `forget(path)`.
 * `release()`: the draft is saved, so the view may be left without a question. `editing`: whether the record
 * exists already. `pasted`: whether `start` already has input of the user's. `names` are those to complete.
 */
export function useDraft(start, editing, pasted = false) {
  const [draft, setDraft] = useState(start);
  const [{ errors, attempt }, setRefused] = useState({ errors: [], attempt: 0 });
  const release = useUnsaved(pasted || JSON.stringify(draft) !== JSON.stringify(start));
  const drop = (isSolved) => setRefused((old) => {
    const others = old.errors.filter(({ field }) => field && !isSolved(field));
    return others.length < old.errors.length ? { ...old, errors: others } : old;
  });
  const forget = (path) => drop((field) => within(field, path) || within(path, field));
  return {
    start, draft, editing, errors, attempt, release, forget, names: {},
    change(path, value) {
      setDraft((old) => withValue(old, path, value));
      forget(path);
    },
    changeAll(changed) {
      setDraft(changed);
      drop((field) => field.split('.')[0] in differences(draft, changed));
    },
    refuse: (faults) => setRefused((old) => ({ errors: faults, attempt: old.attempt + 1 })),
    faults: finder(errors),
  };
}

/**
 * A job's form. `faults` also has the errors from the preview. `warnings(path, deep)` returns warnings in the same way.
 * `seek(text)` searches for jobs, and `names` has the results. `executors` are those that are known, null until they are
 * loaded, and `executor` is the job's own, unless the form has fields of its own for it.
 */
export function useForm(start, editing, pasted) {
  const form = useDraft(start, editing, pasted);
  const [sought, seek] = useState(start.parent_job ?? '');
  const preview = usePreview(form.draft);
  const executors = useLoad((signal) => get('executors', {}, { signal }), []).data;
  const executor = form.draft.executor in EXECUTORS ? undefined : executors?.find(({ name }) => name === form.draft.executor);
  const warnings = [...preview.warnings, ...useCommandWarnings(form.draft, executor)].map((one) => ({ ...one, message: inOwnWords(one.message) }));
  const names = useNames(sought);
  return { ...withPreview(form, preview), names, seek, warnings: finder(warnings), executors, executor };
}

/** The form with the errors from a preview, for fields without an error from the last attempt to save. */
export function withPreview(form, preview) {
  const told = [...form.errors, ...(preview.error?.errors ?? []).filter((fault) => !form.errors.some((one) => one.field === fault.field))];
  return { ...form, preview, faults: finder(told) };
}

const finder = (errors) => (path, deep = false) => errors.filter(({ field }) => field === path || (deep && within(field, path))).map((fault) => fault.message);

const within = (path, outer) => path === outer || path.startsWith(`${outer}.`);

function useNames(sought) {
  const jobs = useLoad((signal) => get('jobs', { q: sought, _end: 20 }, { signal }), [sought]);
  const groups = useLoad((signal) => get('groups', {}, { signal }), []);
  const channels = useLoad((signal) => get('channels', {}, { signal }), []);
  const calendars = useLoad((signal) => get('calendars', {}, { signal }), []);
  const secrets = useLoad((signal) => get('secrets', {}, { signal }), []);
  const named = ({ data }) => (data ?? []).map((one) => one.name);
  return { jobs: named(jobs), groups: named(groups), calendars: named(calendars), channels: named(channels), secrets: named(secrets) };
}

/**
 * {busy, save}. `save(write)` runs `write()`, which stores the record and may resolve to the path of the view to show then.
 * If an input is unfinished or that fails, the form shows why. If it resolves to false, nothing was stored and the form stays.
 */
export function useSaving(form) {
  const [busy, setBusy] = useState(false);
  const save = async (write) => {
    const unfinished = findUnfinished();
    if (unfinished.length) return form.refuse(unfinished);
    setBusy(true);
    try {
      const path = await write();
      if (path === false) return setBusy(false);
      form.refuse([]);
      form.release();
      if (path) go(path);
    } catch (fault) {
      setBusy(false);
      form.refuse(faultsOf(fault));
    }
  };
  return { busy, save };
}

/**
 * Write a record by its name. `kinds`: the route of the records, such as channels. `version` is null for a new record, which may not replace
 * another. If it has a `tag`, the record must still have that.
 */
export async function put(kinds, version, { name, ...body }, query = {}) {
  if (!name) throw new ApiError(400, { errors: [{ field: 'name', message: 'is empty: write a name' }] });
  const headers = version ? version.tag && { 'If-Match': version.tag } : { 'If-None-Match': '*' };
  const response = await ask('PUT', `${kinds}/${encodeURIComponent(name)}`, { body, headers, query }).catch((error) => {
    const taken = !version && [409, 412].includes(error.status); // 409: a built-in role has the name
    if (taken) error.errors = [{ field: 'name', message: `is in use: choose another name, or edit that ${kinds.slice(0, -1)}` }];
    throw error;
  });
  const { warnings = [] } = await response.json();
  toast(`Saved ${name}.`);
  warnings.forEach(({ field, message }) => toast(`${field}: ${inOwnWords(message)}.`, true));
}

/** While there are unsaved changes, ask before the view or the page closes. Returns a function that ends this. */
function useUnsaved(unsaved) {
  const release = useRef(() => undefined);
  useEffect(() => {
    if (!unsaved) return undefined;
    const warn = (event) => event.preventDefault();
    const free = holdView(() => confirm('Leave without saving?', 'Your changes will be lost.', { action: 'Leave', refuse: 'Keep editing', danger: true }));
    addEventListener('beforeunload', warn);
    release.current = () => {
      free();
      removeEventListener('beforeunload', warn);
    };
    return release.current;
  }, [unsaved]);
  return () => release.current();
}
