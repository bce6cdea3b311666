// Shown while there are no jobs: creates an example, says how to do that from a shell, and leads to the first channel.
import { html } from '../../lib.js';
import { may } from '../../core/access.js';
import { address, get, post } from '../../core/api.js';
import { useLoad } from '../../core/load.js';
import { go, href } from '../../core/router.js';
import { who } from '../../core/session.js';
import { KINDS } from '../../parts/channel-kinds.js';
import { Copy } from '../../parts/copy.js';
import { attempt } from '../../parts/dialog.js';
import { Icon } from '../../parts/icons.js';
import { Card, Empty } from '../../parts/page.js';

const JOB = { name: 'hello', schedule: '@every 1m', executor: 'shell', executor_config: { shell: 'true', command: 'echo "Hello from $(hostname)"' } };

const quoted = (text) => `'${text.replaceAll("'", "'\\''")}'`;

function commandOf(tokens) {
  const lines = [`curl -f ${quoted(address('jobs').href)}`, `-H 'Content-Type: application/json'`, `-d ${quoted(JSON.stringify(JOB))}`];
  if (tokens) lines.splice(1, 0, '-H "Authorization: Bearer $DKRON_API_TOKEN"');
  return lines.join(' \\\n  ');
}

export function FirstJob() {
  if (!may('edit')) return html`<${Card} title="Jobs"><${Empty}>There are no jobs yet.<//><//>`;
  const { tokens } = who.value;
  const command = commandOf(tokens);
  const create = async () => {
    if (await attempt(() => post('jobs', JOB), `${JOB.name} was created.`)) go(['jobs', JOB.name]);
  };
  return html`<div class="first-job">
    <${Card} title="Create your first job"><div class="stack">
      <p>The job <code>${JOB.name}</code> greets you every minute from each node. Change or delete it when you have seen it run.</p>
      <div class="row"><button type="button" class="button primary" onClick=${create}><${Icon} name="plus" />Create your first job</button>
        <a href=${href(['new'])}>Write your own instead</a></div>
    </div><//>
    <${Card} title="Or from a shell" aside=${html`<${Copy} text=${command} />`}>
      <pre>${command}</pre>
      ${tokens && html`<p class="small muted">Set <code>DKRON_API_TOKEN</code> to your token first.</p>`}
    <//>
    ${may('edit-all') && html`<${FirstChannel} />`}
  </div>`;
}

function FirstChannel() {
  const { data } = useLoad((signal) => get('channels', {}, { signal }), []);
  if (data?.length !== 0) return null;
  const kinds = Object.entries(KINDS).filter(([, { inputs }]) => inputs[0].type !== 'notifier');
  return html`<${Card} title="Hear when a job fails" className="first-channel"><div class="stack">
    <p>Choose where messages go. You get one when a job breaks, and one when it works again.</p>
    <div class="row">${kinds.map(([kind, { offer }]) => html`<a key=${kind} class="button" href=${href(['channel'], { kind })}>${offer}</a>`)}</div>
  </div><//>`;
}
