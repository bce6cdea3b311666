// Who was told of a run, and the messages about the outage that it belongs to.
import { html } from '../../lib.js';
import { get, jobPath } from '../../core/api.js';
import { useLoad } from '../../core/load.js';
import { href } from '../../core/router.js';
import { ms, relative, show, zoneOf } from '../../core/time.js';
import { Delay, Delivery, receiver } from '../../parts/notifications.js';
import { Card } from '../../parts/page.js';
import { WhoWasTold } from '../../parts/who-was-told.js';

export function RunNotifications({ job, run, beat }) {
  const query = { run: run.run_id, timezone: zoneOf(job.timezone) };
  const { data } = useLoad((signal) => get(jobPath(job.name, 'explain'), query, { signal }), [job.name, query.run, query.timezone, run.state, beat]);
  return html`${data?.told?.run_id === run.run_id && html`<${WhoWasTold} told=${data.told} />`}<${Messages} job=${job} run=${run} beat=${beat} />`;
}

function Messages({ job, run, beat }) {
  const { data } = useLoad((signal) => get('notifications', { job: job.name }, { signal }), [job.name, run.state, beat]);
  const found = data && related(data, job.name, run);
  if (!found?.length) return null;
  return html`<${Card} title="Notifications" flush aside=${html`<a href=${href(['notifications'], { job: job.name })}>all about this job</a>`}>
    <ul class="list runs">${found.map((one) => html`<li key=${one.id}>
      <${Delivery} notification=${one} />
      <span class="what">${one.title} <span class="muted small">to ${receiver(one)}</span>
        <div class="muted small"><${Delay} notification=${one} /></div></span>
      <span class="muted small nowrap" title=${show(one.ended_at ?? one.made_at)}>${relative(one.ended_at ?? one.made_at)}</span>
    </li>`)}</ul>
  <//>`;
}

/** The messages about the outage that a run is part of, or that it has ended. */
function related(notifications, job, run) {
  const told = notifications.flatMap((notification) => notification.subjects.filter(({ name, run_id: first }) => name === job && first)
    .map((subject) => ({ notification, first: subject.run_id, since: ms(subject.since), end: subject.ended_at && ms(subject.ended_at) })));
  const first = told.map((one) => one.first).filter((one) => one <= run.run_id).sort().at(-1); // run ids are equally long
  const outage = told.filter((one) => one.first === first);
  const end = outage.find((one) => one.end)?.end;
  const finished = ms(run.finished_at ?? run.decided_at);
  if (run.state === 'success' && run.run_id !== first) return outage.filter((one) => one.end && one.since <= finished && finished <= one.end).map((one) => one.notification);
  return end && Number(run.run_id) / 1e6 > end ? [] : outage.map((one) => one.notification);
}
