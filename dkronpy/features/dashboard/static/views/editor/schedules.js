// Further schedules of a job, each with its own time zone and environment, and the dates between which it runs.
import { html } from '../../lib.js';
import { VIEWER } from '../../core/time.js';
import { canHave } from './chain-fields.js';
import { Environment } from './environment.js';
import { Field } from './field.js';
import { hasParents } from './parents.js';
import { Rows } from './rows.js';
import { useWords, Words } from './words.js';

const BLANK = { schedule: '', timezone: '', env: {} };
const SHADOW = { path: 'shadow', label: 'Shadow', kind: 'flag', help: 'Records when and where the job would run, but starts nothing and tells nobody.' };

export function Schedules({ form }) {
  if (!canHave(form.draft, 'disabled')) return html`<div class="fields"><${Field} form=${form} field=${SHADOW} /></div>`;
  return html`${!hasParents(form.draft) && html`<${Rows} form=${form} path="schedules" one="Schedule" first=${2} blank=${BLANK}
      row=${(path, entry) => html`<${Further} form=${form} path=${path} entry=${entry} />`}
      help="The job runs on each of its schedules. The first one can stay empty if each has its own environment." />`}
    <div class="fields">
      <${Field} form=${form} field=${{ path: 'spread', label: 'Spread', kind: 'text', help: 'Delays the start by up to this long, by a fixed amount derived from the name. Such as 30m.' }} />
      <${Field} form=${form} field=${{ path: 'starts_at', label: 'Not before', kind: 'time', help: `Your time zone, ${VIEWER}.` }} />
      <${Field} form=${form} field=${{ path: 'expires_at', label: 'Not after', kind: 'time', help: `Your time zone, ${VIEWER}.` }} />
      <${Field} form=${form} field=${{ path: 'disabled', label: 'Disabled', kind: 'flag' }} />
      <${Field} form=${form} field=${SHADOW} />
      <${Field} form=${form} field=${{ path: 'ephemeral', label: 'Delete after the first success', kind: 'flag' }} />
    </div>`;
}

function Further({ form, path, entry }) {
  const words = useWords(form.draft, entry.schedule, entry.timezone || form.draft.timezone);
  return html`
    <${Field} form=${form} field=${{ path: `${path}.schedule`, label: 'Schedule', kind: 'text', mono: true, empty: '', required: true, also: words.wrong('schedule') }} />
    <${Field} form=${form} field=${{ path: `${path}.timezone`, label: 'Time zone', kind: 'zone', empty: '', placeholder: form.draft.timezone || 'cluster’s', also: words.wrong('timezone') }} />
    <${Words} words=${words} />
    <${Environment} form=${form} path="${path}.env" />`;
}
