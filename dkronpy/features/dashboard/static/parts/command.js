// What a job executes: its command or script, its HTTP request, or the options of another executor.
import { html } from '../lib.js';

export const TITLES = { shell: 'Command', http: 'Request', external: 'Command' };

export const scriptOf = (job) => (job.executor === 'shell' && !job.executor_config?.command?.trim() && job.executor_config?.script) || '';

/** Options that don't say what a job is about. */
const MINOR = new Set(['env', 'timeout', 'kill_grace', 'kill_on_shutdown']);
const LONGEST = 120;

/** An option's value on one line. Lists are stored as JSON. */
function lineOf(value) {
  let text = value;
  try {
    if (value.startsWith('[')) text = JSON.parse(value).join(' ');
  } catch {
    // it is no list
  }
  text = text.replace(/\s+/g, ' ').trim();
  return text.length > LONGEST ? `${text.slice(0, LONGEST - 1)}…` : text;
}

function textOf(executor, config) {
  switch (executor) {
    case 'shell': return scriptOf({ executor, executor_config: config }) || (config.command ?? '');
    case 'http': return [`${config.method || 'GET'} ${config.url}`, config.body].filter(Boolean).join('\n\n');
    default: return Object.entries(config).filter(([name, value]) => value && !MINOR.has(name)).map(([name, value]) => `${name}=${lineOf(value)}`).join(' ');
  }
}

/** `job`: a definition, as it is now or was earlier. */
export function Command({ job: { executor, executor_config: config } }) {
  const text = textOf(executor, config);
  return text.includes('\n') ? html`<pre class="command" tabindex="0">${text}</pre>` : html`<code>${text}</code>`;
}
