// The form for a silence of any jobs, nodes and channels, or for a maintenance window.
import { html } from '../../lib.js';
import { post } from '../../core/api.js';
import { href } from '../../core/router.js';
import { toast } from '../../parts/dialog.js';
import { Card, Heading } from '../../parts/page.js';
import { Blackouts, daily } from './exclusions.js';
import { Faults } from './faults.js';
import { Completions, Field } from './field.js';
import { useDraft, useSaving } from './form.js';

const CONDITIONS = [
  { path: 'jobs', label: 'Jobs', kind: 'words', help: 'Such as backup-*. A single * is all jobs.', wide: true },
  { path: 'nodes', label: 'Nodes', help: 'Their alarms, and runs that failed only there.' },
  { path: 'channels', label: 'Channels', kind: 'words', help: 'Others are still told.' },
];

/** `recurs`: whether it is a maintenance window. */
export function SilenceEditor({ recurs }) {
  const night = daily('02:00', '04:00');
  const form = useDraft(recurs ? { windows: [night] } : { for: '2h' }, false);
  const { save } = useSaving(form);
  const what = recurs ? 'maintenance window' : 'silence';
  const submit = (event) => {
    event.preventDefault();
    return save(async () => {
      await post('silences', form.draft);
      toast(`Saved the ${what}.`);
      return ['notifications'];
    });
  };
  return html`<${Heading} title="New ${what}" crumbs=${html`<a href=${href(['notifications'])}>Notifications</a>`} />
    <form class="editor" onSubmit=${submit} novalidate>
      <div class="stack">
        ${form.errors.length > 0 && html`<${Faults} errors=${form.errors} attempt=${form.attempt} onElsewhere=${() => undefined} />`}
        <${Card} title="What">
          <p class="small muted">Write one name per line; * stands for any text. If you fill in several fields, all of them must hold. Runs and checks go on.</p>
          <div class="fields">${CONDITIONS.map((field) => html`<${Field} key=${field.path} form=${form} field=${{ kind: 'items', rows: 2, ...field }} />`)}</div>
        <//>
        <${Card} title="When">${recurs
          ? html`<${Blackouts} form=${form} path="windows" one="Window" blank=${night} help="What is still broken at the end of a window is told then." />`
          : html`<div class="fields"><${Field} form=${form} field=${{ path: 'for', label: 'For', kind: 'text', help: 'From now, such as 2h or 3d. What is still broken then is told at once.' }} /></div>`}<//>
        <${Card} title="Why"><div class="fields"><${Field} form=${form} field=${{ path: 'reason', label: 'Reason', kind: 'text', wide: true, help: 'Everybody sees it on the overview.' }} /></div><//>
        <${Completions} names=${form.names} />
      </div>
      <div class="beside stack"><div class="row deciding">
        <button type="submit" class="button primary">Save</button>
        <a class="button" href=${href(['notifications'])}>Cancel</a>
      </div></div>
    </form>`;
}
