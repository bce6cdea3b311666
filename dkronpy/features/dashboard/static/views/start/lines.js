// The lines of a pasted crontab: the jobs to choose from, the lines that can't become jobs, and what works differently.
import { html } from '../../lib.js';
import { inOwnWords } from '../../core/remedies.js';
import { href } from '../../core/router.js';
import { homeOf, inZone, show, VIEWER, zoneOf } from '../../core/time.js';
import { Card } from '../../parts/page.js';

export const jobsInWords = (count) => (count === 1 ? '1 job' : `${count} jobs`);

/** Whether it is a line with @reboot. Its job only runs on request, so cron has to keep it. */
export const atBoot = (line) => line.job.schedule === '@manually';

/** `names`: those that the user has typed, by the line's key. `unread`: the number of lines without a job. */
export function Lines({ lines, unread, names, isChosen, onTick, onName }) {
  const all = lines.every(isChosen);
  const title = `${jobsInWords(lines.length)}${unread ? `, and ${unread === 1 ? '1 line' : `${unread} lines`} that can’t be imported` : ''}`;
  const toggle = html`<button type="button" class="link" onClick=${() => onTick(lines, !all)}>${all ? 'Choose none' : 'Choose all'}</button>`;
  return html`<${Card} flush title=${title} aside=${toggle}>
    <ul class="crontab-lines">${lines.map((line) => html`<${Line} key=${line.key} line=${line} name=${names[line.key] ?? line.job.name} chosen=${isChosen(line)}
      onTick=${(chosen) => onTick([line], chosen)} onName=${(name) => onName(line, name)} />`)}</ul>
  <//>`;
}

function Line({ line, name, chosen, onTick, onName }) {
  const { number, job, existing } = line;
  const errors = chosen ? line.errors : [];
  const user = job.executor_config.su;
  return html`<li>
    <input type="checkbox" aria-label="Import line ${number}" checked=${chosen} onChange=${(event) => onTick(event.target.checked)} />
    <input class="input" type="text" autocomplete="off" spellcheck="false" aria-label="Name for line ${number}" data-path="line.${number}" value=${name} disabled=${!chosen}
      aria-invalid=${errors.some(({ field }) => field === 'name') ? 'true' : undefined} aria-describedby=${errors.length ? `line-${number}-fault` : undefined}
      onInput=${(event) => onName(event.target.value)} />
    <div>
      <p>${atBoot(line) ? 'When the machine starts' : line.description + (/\d:\d\d/.test(line.description) ? inZone(homeOf(job)) : '')}</p>
      <p class="small muted">${atBoot(line) ? 'Here it would only run on request: leave it with cron.' : html`<${NextFires} line=${line} />`}</p>
    </div>
    <div>
      <code>${job.metadata.imported_command}</code>
      <p class="small muted">Line ${number}${user && `, as ${user}`}${job.executor_config.payload && ', with the text after % as its input'}</p>
      ${existing && html`<p class="small tone-warn"><a href=${href(['jobs', existing])}>${existing}</a> ${line.mends ? 'is its shadow already. It gets the file and the machine that you choose here.' : 'already has this command, and stays as it is.'}</p>`}
    </div>
    ${errors.length > 0 && html`<p id="line-${number}-fault" class="small error" role="alert">${errors.map(({ field, message }) => `${field} ${inOwnWords(message)}`).join('; ')}</p>`}
  </li>`;
}

function NextFires({ line: { fires, description, job } }) {
  if (!fires.length) return description && 'It never runs.';
  return fires.map(({ time }, index) => html`${index ? ' · ' : `Next${zoneOf(job.timezone ?? '') === VIEWER ? inZone(VIEWER, homeOf(job)) : ''}: `}<span class="nowrap">${show(time, 'short', job.timezone ?? '')}</span>`);
}

export function Unread({ lines }) {
  return lines.length > 0 && html`<${Card} title="Not imported">
    <ul class="remarks">${lines.map(({ number, text, errors }) => html`<li key=${number}><span class="muted">Line ${number}</span>
      <div><code>${text}</code><p class="tone-warn">${inOwnWords(errors[0].message)}</p></div></li>`)}</ul>
  <//>`;
}

/** Each note once, with the lines that it is about. */
export function Differences({ lines }) {
  const notes = Map.groupBy(lines.flatMap(({ number, notes }) => notes.map((note) => ({ number, note }))), ({ note }) => note);
  const place = (about) => {
    if (about.length === 1) return `Line ${about[0].number}`;
    return about.length === lines.length ? 'All jobs' : `Lines ${about.map(({ number }) => number).join(', ')}`;
  };
  return notes.size > 0 && html`<${Card} title="What works differently">
    <ul class="remarks">${[...notes].map(([note, about]) => html`<li key=${note}><span class="muted">${place(about)}</span><p>${note}</p></li>`)}</ul>
  <//>`;
}
