// The form for a calendar: its days, public holidays, an iCalendar file, hours, and whether it applies to every job.
import { html } from '../../lib.js';
import { useLoad } from '../../core/load.js';
import { href } from '../../core/router.js';
import { eventsOf, inWords } from '../../parts/excluded.js';
import { Card, Failure, Heading } from '../../parts/page.js';
import { readVersion, useMergedSaving } from './conflict/saving.js';
import { Blackouts } from './exclusions.js';
import { Faults } from './faults.js';
import { Completions, Field } from './field.js';
import { listAt, without } from './fields.js';
import { Fold } from './fold.js';
import { put, useDraft, withPreview } from './form.js';
import { useAnswer } from './preview.js';
import { Names } from './rows.js';

const SHOWN = 12;
const EXCLUDING = ['timezone', 'days', 'holidays', 'icalendar', 'blackouts'];
const BLANK = { name: '', description: '', timezone: '', all_jobs: false, days: [], holidays: [], icalendar: '', blackouts: [] };
const CALENDAR = { noun: 'calendar', definitionOf: (calendar) => without(calendar, ['holiday_days']) };

const LETTERS = [...'ABCDEFGHIJKLMNOPQRSTUVWXYZ'];
const countryNames = new Intl.DisplayNames('en', { type: 'region', fallback: 'none' });
/** [code, name] of each country that the browser knows. */
const COUNTRIES = LETTERS.flatMap((first) => LETTERS.map((second) => [first + second, countryNames.of(first + second)])).filter(([, country]) => country);

/** `name`: the calendar to edit; without one, a new calendar. */
export function CalendarEditor({ name }) {
  const { data, error } = useLoad((signal) => (name ? readVersion(CALENDAR, name, signal) : Promise.resolve({ definition: BLANK })), [name]);
  const crumbs = html`<a href=${href(['calendars'])}>Calendars</a>${name && html` / <a href=${href(['calendars', name])}>${name}</a>`}`;
  return html`<${Heading} title=${name ? `Edit ${name}` : 'New calendar'} crumbs=${crumbs} />
    ${error && html`<${Failure} error=${error} />`}
    ${data && html`<${Form} key=${name} name=${name} opened=${data} />`}`;
}

function Form({ name, opened }) {
  const plain = useDraft(opened.definition, Boolean(name));
  const preview = useAnswer('calendar/preview', withPicked(plain.draft), EXCLUDING, { count: SHOWN });
  const form = withPreview(plain, preview);
  const { draft, faults } = form;
  const { save, dialog } = useMergedSaving(form, CALENDAR, name ? opened : null, (body, version) => put('calendars', version, withPicked(body)).then(() => ['calendars', body.name]));
  const submit = (event) => {
    event.preventDefault();
    return save();
  };
  const hours = listAt(draft, 'blackouts').length;
  return html`<form class="editor" onSubmit=${submit} novalidate>
    <div class="stack">
      ${form.errors.length > 0 && html`<${Faults} errors=${form.errors} attempt=${form.attempt} onElsewhere=${() => undefined} />`}
      <${Card} title=""><div class="fields">
        <${Field} form=${form} field=${{ path: 'name', label: 'Name', kind: 'text', onlyNew: true, required: true, help: name ? '' : 'Lower-case letters, digits, - and _.' }} />
        <${Field} form=${form} field=${{ path: 'description', label: 'Description', kind: 'text', empty: '' }} />
        <${Field} form=${form} field=${{ path: 'timezone', label: 'Time zone', kind: 'zone', empty: '', placeholder: 'that of each job', help: 'Where its days begin and end.' }} />
        <${Field} form=${form} field=${{ path: 'all_jobs', label: 'Applies to all jobs, not only to those that name it', kind: 'flag' }} />
      </div><//>
      <${Card} title="Public holidays">
        <${Names} form=${form} path="holidays" kind="country" label="Countries" one="Country" help="Such as DE, or DE-BY for a region of it. Jobs don’t run on its public holidays." />
      <//>
      <${Card} title="Days"><${Days} form=${form} /><//>
      <${Card} title="iCalendar file"><${File} form=${form} /><//>
      <${Fold} title="Hours" words=${hours ? `${hours} set` : 'once or repeatedly, such as every Friday night'} set=${hours > 0} wrong=${faults('blackouts', true).length > 0}>
        <${Blackouts} form=${form} path="blackouts" one="Time" help="Times when jobs don’t run." />
      <//>
      <${Completions} names=${{}} />
      <datalist id="countries">${COUNTRIES.map(([code, country]) => html`<option key=${code} value=${code}>${country}</option>`)}</datalist>
    </div>
    <div class="beside stack"><div class="row deciding">
      <button type="submit" class="button primary">Save</button>
      <a class="button" href=${name ? href(['calendars', name]) : href(['calendars'])}>Cancel</a>
    </div><div><${Card} title="Next excluded" aside=${preview.data?.timezone}><${Next} preview=${preview} /><//></div></div>
  </form>${dialog}`;
}

function Next({ preview: { data, error } }) {
  if (error) return html`<p class="error" role="status">${error.errors.map((fault) => fault.message).join('; ') || error.message}</p>`;
  if (!data) return null;
  if (!data.times.length) return html`<p class="muted" role="status">Nothing within a year.</p>`;
  return html`<div role="status"><ul class="stack-small">${data.times.map((time) => html`<li key=${time.start}>${inWords(time)} <span class="muted">${time.summary}</span></li>`)}</ul></div>`;
}

/** The calendar with the days in the date fields, which count even if nobody has chosen Add. */
function withPicked({ picked: { first, last } = {}, ...calendar }) {
  return first ? { ...calendar, days: [...listAt(calendar, 'days'), last && last !== first ? `${first}..${last}` : first] } : calendar;
}

/** Days are picked in date fields, or typed. */
function Days({ form }) {
  const { first = '', last = '' } = form.draft.picked ?? {};
  const date = (name, value) => ({
    class: 'input', type: 'date', max: '9999-12-31', value, 'data-part-of': 'days',
    onInput: ({ target }) => {
      form.change(`picked.${name}`, target.value);
      form.forget('days');
    },
  });
  return html`<div class="clicks">
      <label class="check">From <input ...${date('first', first)} required=${Boolean(last)} data-needs="a whole date in From" /></label>
      <label class="check">to <input ...${date('last', last)} min=${first} data-needs="a last day that is a whole date, and not before the first" /></label>
      <button type="button" class="button" disabled=${!first} onClick=${() => form.changeAll(withPicked(form.draft))}>Add</button>
    </div>
    <div class="fields"><${Field} form=${form} field=${{
      path: 'days', label: 'Excluded days', kind: 'words', rows: 5, wide: true, help: 'One per line: 2026-12-24, 2026-12-24..2027-01-02, or 12-25 for every year.',
    }} /></div>`;
}

/** The file is read in the browser and sent as text. */
function File({ form }) {
  const text = form.draft.icalendar ?? '';
  const load = async (event) => {
    const [file] = event.target.files;
    if (file) form.change('icalendar', await file.text());
  };
  const fault = form.faults('icalendar').join('; ');
  return html`<div class="stack-small">
    <label for="field-icalendar">${text ? 'Replace it' : 'File'}</label>
    <input id="field-icalendar" data-path="icalendar" class="input" type="file" accept=".ics,text/calendar" aria-invalid=${fault ? 'true' : undefined}
      aria-describedby="field-icalendar-help field-icalendar-fault" onChange=${load} />
    <p id="field-icalendar-help" class="small muted">${text ? `It has ${eventsOf(text)}. ` : ''}Jobs don’t run during its events.
      ${text && html` <button type="button" class="link" onClick=${() => form.change('icalendar', '')}>Remove the file</button>`}</p>
    <p id="field-icalendar-fault" class="small error" role=${fault ? 'alert' : undefined}>${fault}</p>
  </div>`;
}
