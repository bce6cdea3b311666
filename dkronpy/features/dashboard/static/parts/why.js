// A link to the answer why a job ran, or did not run, at a time.
import { html } from '../lib.js';
import { href } from '../core/router.js';
import { show } from '../core/time.js';

export const whyAddress = (job, at) => href(['jobs', job], { tab: 'explain', at });

export const Why = ({ job, at, zone = '' }) => html`<a class="small nowrap" href=${whyAddress(job, at)} aria-label="Why? ${job}, ${show(at, 'full', zone)}">Why?</a>`;
