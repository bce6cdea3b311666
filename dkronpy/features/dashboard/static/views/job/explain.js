// Says why a job ran, did not run, ran late or will run at a time and who was told, and offers the fires around it.
import { html, useState } from '../../lib.js';
import { get, jobPath } from '../../core/api.js';
import { useLoad } from '../../core/load.js';
import { clock } from '../../core/prefs.js';
import { inOwnWords } from '../../core/remedies.js';
import { go, href, route } from '../../core/router.js';
import { ms, relative, show, zoneOf } from '../../core/time.js';
import { momentOf, wallClock } from '../../core/wall-clock.js';
import { Card, Failure } from '../../parts/page.js';
import { RunList } from '../../parts/runs.js';
import { State } from '../../parts/state.js';
import { WhoWasTold } from '../../parts/who-was-told.js';
import { whyAddress } from '../../parts/why.js';

const AROUND = 8;
const COMING = 3;
const VERDICTS = {
  ran: { word: 'Ran', tone: 'good' }, in_flight: { word: 'Running', tone: 'busy' }, waiting: { word: 'Waiting', tone: 'busy' },
  skipped: { word: 'Did not run', tone: 'warn' }, missed: { word: 'Did not run', tone: 'warn' }, undecided: { word: 'Not started', tone: 'warn' },
  forgotten: { word: 'Not known', tone: '' }, will_run: { word: 'Will run', tone: 'busy' }, will_not_run: { word: 'Will not run', tone: 'warn' },
  no_fire: { word: 'Not due', tone: '' }, no_job: { word: 'No job', tone: '' },
};

export function JobExplain({ job, beat }) {
  const at = route.value.query.at ?? '';
  const zone = zoneOf(job.timezone);
  const question = `${at} ${zone}`;
  const { data, error } = useLoad(async (signal) => {
    const answer = await get(jobPath(job.name, 'explain'), { at, timezone: zone, minute: true, around: AROUND }, { signal });
    return { ...answer, question };
  }, [job.name, question, beat]);
  const answer = data?.question === question ? data : null; // never the answer to an earlier question
  return html`<div class="stack">
    <${Question} key=${question} job=${job.name} at=${at} zone=${zone} />
    ${error && html`<${Failure} error=${error} />`}
    ${!answer && !error && html`<p class="muted" role="status">Looking it up…</p>`}
    ${answer && !error && html`<${Answer} answer=${answer} job=${job} />
      <${Card} title="Around this time" flush><${Around} answer=${answer} job=${job} /><//>`}
  </div>`;
}

/** Ask about a day and a time on the clock that the page shows. */
function Question({ job, at, zone }) {
  const [day, time] = wallClock(ms(at) || Date.now(), zone).split('T');
  const [fault, setFault] = useState('');
  const ask = (event) => {
    event.preventDefault();
    const { day: chosen, time: typed } = Object.fromEntries(new FormData(event.target));
    const parts = /^([01]?\d|2[0-3])[:.]?([0-5]\d)(?:[:.]?([0-5]\d))?$/.exec(typed.trim());
    if (!chosen || !parts) {
      setFault(chosen ? 'Write the time as 02:30.' : 'Choose a day.');
      return;
    }
    const moment = momentOf(`${chosen}T${parts[1].padStart(2, '0')}:${parts[2]}:${parts[3] ?? '00'}`, zone);
    go(['jobs', job], { tab: 'explain', at: new Date(moment).toISOString().replace('.000', '') });
  };
  return html`<form class="filters" onSubmit=${ask} onInput=${() => setFault('')} noValidate>
    <label class="check">Day
      <input id="explain-day" name="day" class="input when" type="date" max="9999-12-31" defaultValue=${day} /></label>
    <label class="check">Time
      <input id="explain-time" name="time" class="input when" size="8" placeholder="02:30" autocomplete="off" defaultValue=${at ? time.replace(/:00$/, '') : ''}
      aria-invalid=${fault ? 'true' : undefined} aria-describedby="explain-clock" /></label>
    <button type="submit" class="button">Explain</button>
    <span id="explain-clock" class=${fault ? 'error small' : 'muted small'} role=${fault ? 'alert' : undefined}>${fault || `in ${zone}, ${clock.value === 'job' ? 'the job’s time zone' : 'your time zone'}`}</span>
  </form>`;
}

function Answer({ answer, job }) {
  const ran = answer.executions.filter((run) => run.attempt);
  const since = answer.definition_since && show(answer.definition_since, 'full', job.timezone);
  return html`<${Card} title="Explanation">
      <p class="because"><${Result} of=${answer} /> ${inOwnWords(answer.explanation)}</p>
      ${since && html`<p class="muted small">By the job’s definition of <a href=${href(['jobs', job.name], { tab: 'changes' })}>${since}</a>.</p>`}
    <//>
    ${answer.told && html`<${WhoWasTold} told=${answer.told} aside=${answer.told.about} />`}
    ${ran.length > 0 && html`<${Card} title="Runs" flush><${RunList} runs=${ran} withJob=${false} /><//>`}`;
}

/** The fires and runs around the answer, latest first, as in every list of runs. */
function Around({ answer, job }) {
  const asked = { ...answer, at: answer.fire_time ?? answer.at };
  const fires = [...answer.after.slice(0, COMING).reverse(), asked, ...answer.before];
  return html`<div class="scroll"><table class="table as-cards">
    <thead><tr><th scope="col">Time</th><th scope="col">Result</th><th scope="col">Explanation</th></tr></thead>
    <tbody>${fires.map((fire) => html`<tr key=${fire.at} aria-current=${fire === asked ? 'true' : undefined}>
      <td class="nowrap first">
        ${fire === asked ? html`<strong>${show(fire.at, 'full', job.timezone)}</strong>` : html`<a class="opens" href=${whyAddress(job.name, fire.at)}>${show(fire.at, 'full', job.timezone)}</a>`}
        <span class="muted small"> ${relative(fire.at)}</span>
      </td>
      <td><${Result} of=${fire} /></td>
      <td class="muted sentence wide">${fire === asked ? 'See above' : inOwnWords(fire.explanation)}</td>
    </tr>`)}</tbody>
  </table></div>`;
}

/** What became of a fire: the state of its run, or else the verdict. */
function Result({ of: { state, verdict } }) {
  if (verdict === 'ran') return html`<${State} run=${{ state }} />`;
  const { word, tone } = VERDICTS[verdict] ?? { word: verdict.replaceAll('_', ' '), tone: '' };
  return html`<span class="pill ${tone}">${word}</span>`;
}
