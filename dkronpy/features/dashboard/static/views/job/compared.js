// The link from a job to its comparison with an old scheduler, if it has one.
import { html } from '../../lib.js';
import { get } from '../../core/api.js';
import { overview } from '../../core/live.js';
import { useLoad } from '../../core/load.js';
import { href } from '../../core/router.js';

export function Compared({ job }) {
  const moving = job.shadow ? 0 : overview.value?.jobs.moving; // every shadow has a comparison
  const { data: moves } = useLoad((signal) => (moving ? get('moves', {}, { signal }) : Promise.resolve([])), [moving]);
  if (!job.shadow && !moves?.some((move) => move.job_name === job.name)) return null;
  return html`<a href=${href(['compare', job.name])}>Compare with the old scheduler</a>`;
}
