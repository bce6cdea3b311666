// A job's calendars and blackouts.
import { html, useState } from '../../lib.js';
import { VIEWER } from '../../core/time.js';
import { Field, fieldId } from './field.js';
import { hasParents } from './parents.js';
import { Names, Rows } from './rows.js';

const KINDS = { once: 'once', daily: 'every day', again: 'repeatedly, on a schedule' };
const BLANK = { start: null, end: null };
const DAY = 24 * 60; // minutes

export function Exclusions({ form }) {
  return html`<div class="stack">
    ${hasParents(form.draft) && html`<div class="fields"><${Field} form=${form} field=${{ path: 'timezone', label: 'Time zone', kind: 'zone', empty: '', placeholder: 'cluster’s', help: 'For calendars without one of their own.' }} /></div>`}
    <${Names} form=${form} path="calendars" kind="calendar" label="Calendars" one="Calendar" help="The job doesn’t run at times that a calendar covers. Cluster-wide calendars always apply." />
    <div class="rows-part"><h3>Blackouts</h3>
      <${Blackouts} form=${form} path="blackouts" one="Blackout" help="Times when only this job doesn’t run." /></div>
  </div>`;
}

/** A list of times, once or repeated. `blank`: a new one. */
export function Blackouts({ form, path, one, help, blank = BLANK }) {
  return html`<${Rows} form=${form} path=${path} one=${one} help=${help} blank=${blank} row=${(at, blackout) => html`<${Blackout} form=${form} path=${at} blackout=${blackout} />`} />`;
}

const minutesOf = (time) => Number(time.slice(0, 2)) * 60 + Number(time.slice(3));
const timeOf = (minutes) => [Math.floor(minutes / 60) % 24, minutes % 60].map((number) => String(number).padStart(2, '0')).join(':');

/** The time of each day between two times of day, such as 22:00 and 08:00. */
export function daily(from, to, timezone = VIEWER) {
  const start = minutesOf(from);
  const length = (minutesOf(to) - start + DAY) % DAY || DAY;
  return { schedule: `0 ${start % 60} ${Math.floor(start / 60)} * * *`, duration: `${Math.floor(length / 60)}h${length % 60}m`, timezone };
}

/** The reverse: {from, to}, or null if the times are not the same each day. */
function hoursOf({ schedule, duration }) {
  const start = /^(?:0 )?([0-5]?\d) ([01]?\d|2[0-3]) \* \* \*$/.exec(schedule);
  const length = /^(?=.)(?:(\d+)h)?(?:(\d+)m)?$/.exec(duration);
  if (!start || !length) return null;
  const from = Number(start[2]) * 60 + Number(start[1]);
  const minutes = Number(length[1] ?? 0) * 60 + Number(length[2] ?? 0);
  return minutes <= DAY ? { from: timeOf(from), to: timeOf(from + minutes) } : null;
}

function Blackout({ form, path, blackout }) {
  const hours = hoursOf(blackout);
  const [typed, setTyped] = useState(!hours); // a schedule stays text while somebody types it
  const kind = blackout.schedule === undefined && blackout.duration === undefined ? 'once' : hours && !typed ? 'daily' : 'again';
  const turn = ({ target: { value } }) => {
    setTyped(value !== 'daily');
    form.change(path, { once: BLANK, daily: daily('22:00', '08:00', form.draft.timezone || VIEWER), again: hours ? blackout : { schedule: '', duration: '', timezone: '' } }[value]);
  };
  const id = fieldId(`${path}.kind`);
  const field = (name, rest) => html`<${Field} key="${kind} ${name}" form=${form} field=${{ path: `${path}.${name}`, ...rest }} />`;
  const hour = (name, label) => field(name, {
    label, kind: 'hour', shown: hours[name],
    write: (time) => {
      const { from, to } = { ...hours, [name]: time };
      form.change(path, daily(from, to, blackout.timezone ?? ''));
    },
  });
  return html`<div class="field wide"><label for=${id}>Repeats</label>
      <select id=${id} class="input" value=${kind} onChange=${turn}>${Object.entries(KINDS).map(([one, word]) => html`<option key=${one} value=${one}>${word}</option>`)}</select></div>
    ${kind === 'once' && [['start', 'From'], ['end', 'To']].map(([name, label]) => field(name, { label, kind: 'time', help: `Your time zone, ${VIEWER}.` }))}
    ${kind === 'daily' && [hour('from', 'From'), hour('to', 'To')]}
    ${kind === 'again' && [
      field('schedule', { label: 'Starts', kind: 'text', mono: true, empty: '', help: 'A schedule, such as 0 0 22 * * FRI.' }),
      field('duration', { label: 'Duration', kind: 'text', empty: '', help: 'How long, such as 8h.' }),
    ]}
    ${kind !== 'once' && field('timezone', { label: 'Time zone', kind: 'zone', empty: '', placeholder: form.draft.timezone || 'cluster’s' })}`;
}
