// What starts a job: a schedule, other jobs, or only triggers.
import { html, useRef, useState } from '../../lib.js';
import { canHave } from './chain-fields.js';
import { Clicks } from './clicks.js';
import { Field } from './field.js';
import { listAt } from './fields.js';
import { hasParents, isManual, Parents } from './parents.js';
import { useWords, Words } from './words.js';

const MODES = { schedule: 'On a schedule', parents: 'After other jobs', asked: 'Manually' };
const NOTHING = { schedule: '', schedules: [], parent_job: '', depends_on: null };
const BEGIN = {
  schedule: {},
  parents: { depends_on: { parents: [{ job: '', on: 'success' }], require: 'all', window: '24h' } },
  asked: { schedule: '@manually' },
};

/** The mode that the draft implies, or else the one that was chosen. */
function modeOf(draft, chosen) {
  if (hasParents(draft)) return 'parents';
  if (chosen === 'parents' && !draft.schedule && !listAt(draft, 'schedules').length) return 'parents';
  return chosen === 'asked' && isManual(draft) ? 'asked' : 'schedule';
}

/** Keeps the settings of each mode, so that switching back restores them. */
export function When({ form }) {
  const { draft, changeAll } = form;
  const [chosen, setChosen] = useState(isManual(draft) ? 'asked' : 'schedule');
  const kept = useRef({});
  const mode = modeOf(draft, chosen);
  const choose = (other) => {
    kept.current[mode] = Object.fromEntries(Object.keys(NOTHING).map((field) => [field, draft[field]]));
    setChosen(other);
    changeAll({ ...draft, ...NOTHING, ...(kept.current[other] ?? BEGIN[other]) });
  };
  if (!canHave(draft, 'schedule')) return html`<div class="part"><${Parents} form=${form} /></div>`;
  return html`<div class="part">
    <fieldset class="modes"><legend>When</legend>
      ${Object.entries(MODES).map(([name, title]) => html`<label key=${name} class="mode"><input type="radio" name="start" value=${name}
        checked=${mode === name} onChange=${() => choose(name)} /><span>${title}</span></label>`)}</fieldset>
    ${mode === 'schedule' && html`<${Schedule} form=${form} />`}
    ${mode === 'parents' && html`<${Parents} form=${form} />`}
    ${mode === 'asked' && html`<p class="muted">The job runs only when triggered: by a person, a program or a signed link.</p>`}
  </div>`;
}

function Schedule({ form }) {
  const { schedule, timezone } = form.draft;
  const several = listAt(form.draft, 'schedules').length > 0;
  const words = useWords(form.draft, several ? schedule : '', timezone);
  return html`<${Clicks} form=${form} />
    <div class="fields pair">
      <${Field} form=${form} field=${{
        path: 'schedule', label: several ? 'Schedule 1' : 'Schedule', kind: 'text', mono: true, empty: '', also: words.wrong('schedule'),
        title: 'A crontab line (30 2 * * *), @every 10m, @daily, H H * * *, @at TIME, or an iCalendar rule.',
      }} />
      <${Field} form=${form} field=${{
        path: 'timezone', label: several ? 'Time zone of schedule 1' : 'Time zone', kind: 'zone', empty: '', placeholder: 'cluster’s', also: words.wrong('timezone'),
      }} />
      <${Words} words=${words} />
    </div>`;
}
