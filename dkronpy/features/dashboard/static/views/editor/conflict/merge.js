// Merges two people's changes to one record: field by field, and line by line within a text.
import { differences } from '../../../parts/difference.js';
import { diff3Merge } from '../../../vendor/diff3.js';
import { variablesOf } from '../environment.js';
import { valueAt, withValue } from '../fields.js';

/**
 * @typedef {'mine' | 'theirs'} Side
 * @typedef {{path: string, mine: unknown, theirs: unknown}} Clash Something that both have changed, in different ways.
 *
 * @typedef {object} Unit Fields that only make sense together. While the sides differ in `kind`, all of them come from one side.
 * @property {string} name
 * @property {string[]} paths
 * @property {(record: any) => unknown} kind
 * @property {boolean} [secret] whether only the kind may be shown
 */

/** @param {unknown} one @param {unknown} other */
const same = (one, other) => !('value' in differences({ value: one }, { value: other }));

/** @param {unknown} value */
const isObject = (value) => value !== null && typeof value === 'object' && !Array.isArray(value);

/** The variables in the text of an executor's option; null if it has something else. @param {unknown} option */
function objectIn(option) {
  /** @type {{name: string, value: string}[] | null} */
  const variables = typeof option === 'object' ? null : variablesOf(option);
  return variables && Object.fromEntries(variables.map(({ name, value }) => [name, value]));
}

/**
 * Return the merged record and its clashes. `choices` says by path which side wins a clash; without one, mine does.
 * @param {{base: any, mine: any, theirs: any}} versions
 * @param {Unit[]} units
 * @param {Record<string, Side>} choices
 */
export function merge(versions, units, choices) {
  /** @type {Clash[]} */
  const clashes = [];

  /** @param {string} path @param {any} base @param {any} mine @param {any} theirs @returns {any} */
  function mergeValue(path, base, mine, theirs) {
    if (same(base, theirs) || same(mine, theirs)) return mine;
    if (same(base, mine)) return theirs;
    const all = [base, mine, theirs];
    if ([base ?? {}, mine, theirs].every(isObject)) {
      const entries = Object.keys({ ...theirs, ...mine }).map((key) => [key, mergeValue(path ? `${path}.${key}` : key, base?.[key], mine[key], theirs[key])]);
      return Object.fromEntries(entries.filter(([, value]) => value !== undefined));
    }
    if (path === 'executor_config.env' && all.every(objectIn)) return JSON.stringify(mergeValue(path, objectIn(base), objectIn(mine), objectIn(theirs)));
    // Removals are not merged: two of them could empty a list, and in a role that means "all".
    if (all.every((list) => Array.isArray(list) && list.every((item) => typeof item === 'string') && same(base, list.slice(0, base.length)))) {
      return [...new Set([...theirs, ...mine])];
    }
    const sides = all.every((text) => typeof text === 'string') ? mergeLines(base, mine, theirs) : { mine, theirs };
    if (sides.mine !== sides.theirs) clashes.push({ path, ...sides });
    return sides[choices[path] ?? 'mine'];
  }

  const { base } = versions;
  let { mine, theirs } = versions;
  for (const { name, paths, kind, secret } of units) {
    const partOf = (/** @type {any} */ record) => Object.fromEntries(paths.map((path) => [path, valueAt(record, path)]));
    if (same(kind(mine), kind(theirs)) || [mine, theirs].some((side) => same(partOf(base), partOf(side)))) continue;
    const shown = secret ? kind : partOf;
    clashes.push({ path: name, mine: shown(mine), theirs: shown(theirs) });
    const winner = choices[name] === 'theirs' ? theirs : mine;
    [mine, theirs] = [mine, theirs].map((side) => paths.reduce((record, path) => withValue(record, path, valueAt(winner, path)), side));
  }
  return { merged: mergeValue('', base, mine, theirs), clashes };
}

/** Two texts with the changes of both sides. They differ only where both have changed the same lines. @param {string} base @param {string} mine @param {string} theirs */
function mergeLines(base, mine, theirs) {
  /** @type {any[]} */
  const regions = diff3Merge(mine.split('\n'), base.split('\n'), theirs.split('\n'));
  const textOf = (/** @type {'a' | 'b'} */ side) => regions.flatMap(({ ok, conflict }) => ok ?? conflict[side]).join('\n');
  return { mine: textOf('a'), theirs: textOf('b') };
}
