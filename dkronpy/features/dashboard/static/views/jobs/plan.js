// Works out which of the selected jobs an action applies to, and in which order.

/**
 * @typedef {{name: string, dependent_jobs: string[] | null}} Job
 * @typedef {Map<string, string>} Reasons why jobs are left out, by their names
 */

/**
 * Groups of jobs that can be deleted together, dependents before their parents. A job with a dependent that stays is added to `leftOut`.
 * @template {Job} Selected
 * @param {Selected[]} jobs @param {Reasons} leftOut
 */
export function dependentsFirst(jobs, leftOut) {
  const waves = [];
  const gone = new Set();
  const staying = (/** @type {Job} */ job) => (job.dependent_jobs ?? []).filter((name) => !gone.has(name));
  for (let rest = jobs; rest.length; rest = rest.filter(({ name }) => !gone.has(name))) {
    const wave = rest.filter((job) => !staying(job).length);
    if (!wave.length) {
      for (const job of rest) leftOut.set(job.name, `needed by ${staying(job).join(', ')}`);
      break;
    }
    waves.push(wave);
    for (const { name } of wave) gone.add(name);
  }
  return waves;
}
