// Shown while there are no jobs: takes a crontab, creates an example, says how to do that from a shell, and leads to the first channel.
import { html } from '../../lib.js';
import { may } from '../../core/access.js';
import { address, post } from '../../core/api.js';
import { useLoad } from '../../core/load.js';
import { go, href } from '../../core/router.js';
import { who } from '../../core/session.js';
import { Copy } from '../../parts/copy.js';
import { attempt } from '../../parts/dialog.js';
import { Icon } from '../../parts/icons.js';
import { Card, Empty, Failure } from '../../parts/page.js';
import { oneNode } from '../editor/node-tags.js';
import { FirstChannel } from './first-channel.js';
import { EXAMPLE, openPasted, usePaste } from './paste.js';

const JOB = { name: 'hello', schedule: '@every 1m', executor: 'shell', executor_config: { shell: 'true', command: 'echo "Hello from $(hostname)"' } };

const quoted = (text) => `'${text.replaceAll("'", "'\\''")}'`;

function commandOf(job, tokens) {
  const lines = [`curl -f ${quoted(address('jobs').href)}`, `-H 'Content-Type: application/json'`, `-d ${quoted(JSON.stringify(job))}`];
  if (tokens) lines.splice(1, 0, '-H "Authorization: Bearer $DKRON_API_TOKEN"');
  return lines.join(' \\\n  ');
}

export function FirstJob() {
  if (!may('edit')) return html`<${Card} title="Jobs"><${Empty}>There are no jobs yet.<//><//>`;
  return html`<div class="stack"><${Crontab} /><${Example} /><${FirstChannel} /></div>`;
}

function Crontab() {
  usePaste(openPasted);
  const submit = (event) => {
    event.preventDefault();
    openPasted(event.target.elements.crontab.value);
  };
  return html`<${Card} title="Paste a crontab or a script"><form class="stack-small" onSubmit=${submit}>
    <p id="crontab-help" class="muted">Copy what <code>crontab -l</code> prints, and paste it anywhere on this page. You see the jobs before they are created. A script that begins with <code>#!</code> becomes one job.</p>
    <textarea name="crontab" class="input" rows="5" wrap="off" spellcheck="false" data-paste aria-label="Crontab" aria-describedby="crontab-help" placeholder=${EXAMPLE}></textarea>
    <div class="row"><button type="submit" class="button primary">Show the jobs</button></div>
  </form><//>`;
}

function Example() {
  const { data: tags, error } = useLoad(oneNode, []);
  if (!tags) return error && html`<${Failure} error=${error} />`;
  const { tokens } = who.value;
  const job = { ...JOB, tags };
  const command = commandOf(job, tokens);
  const create = async () => {
    if (await attempt(() => post('jobs', job, { headers: { 'If-None-Match': '*' } }), `${job.name} was created.`)) go(['jobs', job.name]);
  };
  return html`<div class="halves examples">
    <${Card} title="Or try an example"><div class="stack-small">
      <p class="muted">The job <code>${job.name}</code> greets you every minute from one node. Change or delete it when you have seen it run.</p>
      <div class="row"><button type="button" class="button" onClick=${create}><${Icon} name="plus" />Create your first job</button>
        <a href=${href(['new'])}>Write your own instead</a></div>
    </div><//>
    <${Card} title="Or from a shell" aside=${html`<${Copy} text=${command} />`}>
      <pre>${command}</pre>
      ${tokens && html`<p class="small muted">Set <code>DKRON_API_TOKEN</code> to your token first.</p>`}
    <//>
  </div>`;
}
