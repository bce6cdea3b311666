// How the hosts of a job that runs elsewhere report its runs.
import { html } from '../../lib.js';
import { get, jobPath, post } from '../../core/api.js';
import { useLoad } from '../../core/load.js';
import { Copy } from '../../parts/copy.js';
import { attempt, confirm } from '../../parts/dialog.js';
import { Card, Failure } from '../../parts/page.js';

export function JobReporting({ job }) {
  const path = jobPath(job.name, 'ping');
  const { data, error, reload } = useLoad((signal) => get(path, {}, { signal }), [path]);
  const url = data && (data.url || new URL(`..${data.path}`, document.baseURI).href);
  const renew = async () => {
    const text = 'The old address stops working at once. Change it in every crontab and script that uses it.';
    if (!(await confirm('Replace the ping address', text, { action: 'Replace', danger: true }))) return;
    if (await attempt(() => post(path), 'The job has a new ping address.')) reload();
  };
  return html`<${Card} title="Reporting runs">
    ${error && html`<${Failure} error=${error} />`}
    ${url && html`<div class="stack-small">
      <p>This job runs elsewhere. Its host requests this address after each run. Anyone who knows the address can report runs.</p>
      <div class="row"><code class="path ping">${url}</code>
        <${Copy} text=${url} />
        <button type="button" class="button" onClick=${renew}>Replace…</button></div>
      <p class="muted">In a crontab:</p>
      <pre tabindex="0">${`${example(job)} COMMAND; curl -fsS -m 10 --retry 5 -o /dev/null ${url}/$?`}</pre>
      <p class="muted small">$? is the command’s exit code. With /start instead, the host reports that a run has started. <code>dkron record ${job.name} -- COMMAND</code> does both, and also sends the output.</p>
    </div>`}
  <//>`;
}

/** The job's schedule as in a crontab, if it has one there. */
const example = ({ schedule }) => (/^(0 )?(\S+ ){4}\S+$/.test(schedule) ? schedule.split(' ').slice(-5).join(' ') : '0 2 * * *');
