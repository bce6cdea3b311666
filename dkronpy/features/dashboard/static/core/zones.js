// The time zones of the cluster and of jobs that are only known by name.
import { computed, effect, signal } from '../lib.js';
import { get } from './api.js';
import { clock } from './prefs.js';
import { route } from './router.js';
import { who } from './session.js';

/** The cluster's zone, in which jobs without one of their own run. */
export const serverZone = computed(() => who.value?.timezone ?? 'UTC');

const zones = signal({});
const view = computed(() => route.value.path.join('/'));

effect(() => {
  void view.value; // other views show other jobs, which may be new
  if (clock.value === 'job' && who.value) get('zones').then((found) => (zones.value = found), () => undefined); // the view itself tells what is wrong with the server
});

/** The zone of the job with this name, for views that don't have the job itself. */
export const zoneOfJob = (name) => zones.value[name] ?? '';
