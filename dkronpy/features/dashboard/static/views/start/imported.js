// After an import: stop the lines in cron, start the jobs here, and choose who hears of failures.
import { html, useLayoutEffect, useRef, useState } from '../../lib.js';
import { href } from '../../core/router.js';
import { counted } from '../../core/words.js';
import { attempt } from '../../parts/dialog.js';
import { setDisabled } from '../../parts/job-actions.js';
import { Card } from '../../parts/page.js';
import { FirstChannel } from './first-channel.js';
import { atBoot, jobsInWords } from './lines.js';

/** `lines`: those whose jobs were created. */
export function Imported({ lines }) {
  const [waiting, setWaiting] = useState(lines.filter(({ job }) => job.disabled));
  const verdict = useRef(null);
  useLayoutEffect(() => verdict.current.focus(), [waiting.length > 0]); // the button that had the focus is gone
  const start = () => attempt(async () => {
    for (const line of waiting) {
      await setDisabled(line.job.name, false);
      setWaiting((old) => old.filter((one) => one !== line));
    }
  });
  const names = html`<p class="row">${lines.map(({ job: { name } }) => html`<a key=${name} href=${href(['jobs', name])}>${name}</a>`)}</p>`;
  if (lines.every(({ job }) => job.shadow)) {
    return html`<div class="stack imported"><${Card} title=""><div class="stack-small">
      <h2 tabindex="-1" ref=${verdict}>${lines.some((line) => line.mends) ? 'Imported' : 'Created'} ${counted(lines.length, 'shadow')}</h2>
      ${names}
      <p>Leave the crontab as it is. Shadows start nothing: they are compared with what cron does. When they agree, cut them over.</p>
      <div class="row"><a class="button primary" href=${href(['compare'])}>Compare with cron</a></div>
    </div><//></div>`;
  }
  return html`<div class="stack imported">
    <${Card} title=""><div class="stack-small">
      <h2 tabindex="-1" ref=${verdict}>${waiting.length ? 'Created' : 'Created and started'} ${jobsInWords(lines.length)}</h2>
      ${names}
      <p>${waiting.length ? 'They are disabled, so that nothing runs twice. First stop them in cron:' : 'They run here from now on. Cron must no longer run them:'}
        ${' '}put <code>#</code> before these lines, with <code>crontab -e</code> or in their file. Keep all other lines.</p>
      <pre>${lines.filter((line) => !atBoot(line) && !line.job.shadow).map(({ text }) => text).join('\n')}</pre>
      <div class="row">
        ${waiting.length > 0 && html`<button type="button" class="button primary" onClick=${start}>Start ${jobsInWords(waiting.length)}</button>`}
        <a class="button" href=${href(['jobs'])}>${waiting.length ? 'Later, in the list of jobs' : 'Go to the jobs'}</a>
      </div>
    </div><//>
    ${waiting.length === 0 && html`<${FirstChannel} />`}
  </div>`;
}
