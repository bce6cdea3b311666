// The jobs that are still broken, the worst first: why, whose they are, and who has them.
import { html } from '../../lib.js';
import { may } from '../../core/access.js';
import { connection } from '../../core/live.js';
import { period } from '../../core/period.js';
import { byPerson } from '../../core/person.js';
import { href, linkTo, route, setQuery } from '../../core/router.js';
import { relative, show } from '../../core/time.js';
import { counted } from '../../core/words.js';
import { zoneOfJob } from '../../core/zones.js';
import { openDialog } from '../../parts/dialog.js';
import { TextDialog } from '../../parts/hand-over.js';
import { Card } from '../../parts/page.js';
import { FailureButtons, Silenced, whoHas } from '../../parts/silences.js';
import { ProblemState, reasonOf, State } from '../../parts/state.js';
import { troubleLine } from '../../parts/trouble.js';
import { Again, fullTime, JobName, when } from './row.js';

const SHOWN = 8;
const ALL_BROKEN = href(['jobs'], { status: 'outage' });

/** The rows that the list shows of the broken jobs. */
export const shownOf = (broken) => (route.value.query.broken === 'all' ? broken : broken.slice(0, SHOWN));

/** `count` jobs broke before the end of the period. `broken` are the worst of them; null until they are known. */
export function Broken({ broken, count, state }) {
  const outages = state.jobs.in_outage;
  if (!outages) return null;
  const later = outages > count && html`<a href=${ALL_BROKEN}>${counted(outages - count, 'job', 'jobs')} broke later</a>`;
  if (!count) return html`<p class="muted">No job that broke then is still broken. ${later}</p>`;
  const shown = shownOf(broken ?? []);
  const asText = () => openDialog(TextDialog, { title: 'What is open', text: summary(broken, count) });
  const aside = html`<a href=${ALL_BROKEN}>${counted(count, 'job needs attention', 'jobs need attention')}</a>
    ${broken && html`<button type="button" class="link" onClick=${asText}>Copy this list…</button>`}`;
  return html`<${Card} title="Still broken" flush className="broken" aside=${aside}><ul class="list troubles">
    ${!broken && html`<li class="muted">loading…</li>`}
    ${shown.map((one) => html`<${Row} key=${one.job} one=${one} runs=${state.runs} />`)}
    ${broken?.length > shown.length
      ? html`<li><button type="button" class="link" onClick=${() => setQuery({ broken: 'all' })}>Show ${broken.length - shown.length} more</button></li>`
      : broken && count > broken.length && html`<li><a href=${ALL_BROKEN}>${counted(count - broken.length, 'more job', 'more jobs')}</a></li>`}
    ${later && html`<li>${later}</li>`}
  </ul><//>`;
}

function Row({ one, runs }) {
  const { job, run, silence } = one;
  const why = whyBroken(one);
  const allowed = (one.may_run ?? may('run')) && connection.value !== 'lost';
  return html`<li class=${silence ? 'calm' : ''}>
    ${one.problem === 'failed' && run?.check ? html`<${State} run=${run} />` : html`<${ProblemState} problem=${one.problem} blocked=${one.blocked} />`}
    <span class="what">
      <${JobName} one=${one} />
      ${one.urgent && html` <span class="pill ${silence ? '' : 'bad'}">urgent</span>`}
      ${one.blocks > 0 && html` <span class="pill">blocks ${counted(one.blocks, 'job', 'jobs')}</span>`}
      ${why && html`<span class="cause why">${why}</span>`}
    </span>
    <${About} one=${one} />
    ${silence && html`<${Silenced} silence=${silence} />`}
    <span class="since" title=${fullTime(one.since, job)}>since ${when(one.since, job)}${one.count > 1 && html`, <span class="nowrap">${counted(one.count, 'run', 'runs')}</span>`}</span>
    <span class="buttons">
      ${allowed && html`<${FailureButtons} job=${job} silence=${silence} trouble=${describe(one)} />`}
      ${!one.blocked && html`<${Again} one=${one} runs=${runs} allowed=${allowed} />`}
    </span>
  </li>`;
}

/** Whose job it is, who changed it, and what its notes say. */
function About({ one: { job, owner, notes, created_at: created, updated_at: updated, updated_by: author } }) {
  const change = `${updated === created ? 'created' : 'changed'} ${relative(updated)}${byPerson(author)}`;
  return html`<span class="about">
    ${owner && html`<span title="Owner">${owner}</span>`}
    ${updated && html`<a href=${href(['jobs', job], { tab: 'changes' })} title=${fullTime(updated, job)}>${change}</a>`}
    ${notes && html`<a class="notes" dir="auto" href=${href(['jobs', job])} title=${notes}>${notes}</a>`}
  </span>`;
}

// ---- In words

function whyBroken({ node, detail, last_line: line, run }) {
  const said = detail || line || (run ? reasonOf(run) : '');
  return [node && `${node} is away`, said].filter(Boolean).join('; ');
}

const describe = (one) => [troubleLine(one, zoneOfJob(one.job)), whyBroken(one)].filter(Boolean).join(': ');

/** What is open, for a colleague. */
function summary(broken, count) {
  const entry = (one) => `- ${one.job}${one.owner ? ` (${one.owner})` : ''}. ${describe(one)}\n  ${one.silence ? whoHas(one.silence) : 'Nobody has acknowledged it.'}`;
  return [
    `${counted(count, 'job is', 'jobs are')} still broken on ${show(Date.now(), 'short')}:`,
    ...broken.map(entry),
    count > broken.length && `- and ${count - broken.length} more`,
    linkTo([], { time: period() }),
  ].filter(Boolean).join('\n');
}
