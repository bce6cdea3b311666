// The dialog that gives the command with which another machine joins the cluster.
import { html, useState } from '../../lib.js';
import { post } from '../../core/api.js';
import { inOwnWords } from '../../core/remedies.js';
import { Dialog } from '../../parts/dialog.js';
import { ShownOnce } from '../../parts/shown-once.js';
import { Field } from '../editor/field.js';
import { useDraft, useSaving } from '../editor/form.js';

/**
 * @typedef {{environment: Record<string, string>, arguments: string[]}} CommandLine
 * @typedef {{command: CommandLine, same_machine: boolean, notes: string[], restart?: CommandLine, dialsOut: boolean}} Joining With `dialsOut`, the user has asked for that.
 */

const KINDS = { outbound: 'An agent that dials out', gossip: 'An agent in the cluster’s network', server: 'A server' };
/** @type {Record<string, string>} */
const HELP = {
  outbound: 'It runs jobs, and needs no open port. It gets a key of its own, so you can revoke it alone.',
  gossip: 'It runs jobs, and gets the key of the whole cluster.',
  server: 'It runs jobs, can lead the cluster, and gets the key of the whole cluster.',
};
const LENGTHS = { '1h': '1 hour', '1d': '1 day', '7d': '7 days' };
const BLANK = { kind: 'outbound', node: '', tags: {}, url: '', ttl: '1h', service: true };

/** A word as a shell reads it. @param {string} word */
const quoted = (word) => (/^[\w@%+=:,./-]+$/.test(word) ? word : `'${word.replaceAll("'", `'"'"'`)}'`);

/** @param {CommandLine} command */
const lineOf = ({ environment, arguments: words }) => [...Object.entries(environment).map(([name, value]) => `${name}=${quoted(value)}`), 'dkron', ...words.map(quoted)].join(' ');

/** @param {{onClose: () => void}} props */
export function AddMachine({ onClose }) {
  const [joining, setJoining] = useState(/** @type {Joining | null} */ (null));
  return html`<${Dialog} title="Add a machine" onClose=${onClose}>
    ${joining ? html`<${Instructions} joining=${joining} onClose=${onClose} />` : html`<${Form} onMade=${setJoining} onClose=${onClose} />`}
  <//>`;
}

/** @param {{onMade: (joining: Joining) => void, onClose: () => void}} props */
function Form({ onMade, onClose }) {
  const form = useDraft(BLANK, false);
  const { save } = useSaving(form);
  const { kind, ttl, service, ...terms } = form.draft;
  const submit = (/** @type {Event} */ event) => {
    event.preventDefault();
    const body = { agent: kind !== 'server', gossip: kind === 'gossip', ttl, service, ...(kind === 'outbound' && terms) };
    return save(() => post('join-command', body).then((answer) => onMade({ ...answer, dialsOut: kind === 'outbound' })));
  };
  const field = (/** @type {object} */ about) => html`<${Field} form=${form} field=${{ wide: true, empty: '', ...about }} />`;
  return html`<form class="stack" onSubmit=${submit} novalidate>
    ${form.faults('').map((/** @type {string} */ text) => html`<div key=${text} class="error-box" role="alert">${text}</div>`)}
    <div class="fields">
      ${field({ path: 'kind', label: 'It becomes', kind: 'choice', choices: KINDS, help: HELP[kind] })}
      ${kind === 'outbound' && html`
        ${field({ path: 'node', label: 'Name', kind: 'text', help: 'Without one, any number of machines can join, each under its host name.' })}
        ${field({ path: 'tags', label: 'Tags', kind: 'pairs', rows: 2, help: 'key=value, one per line. Jobs choose it by these, and it can’t set others.' })}
        ${field({ path: 'url', label: 'Address of the servers', kind: 'text', placeholder: 'their own', help: 'The URL at which the machine reaches them, if a proxy stands in between.' })}`}
      ${field({ path: 'ttl', label: 'The command works for', kind: 'choice', choices: LENGTHS })}
      ${field({ path: 'service', label: 'Install it as a service of systemd', kind: 'flag' })}
    </div>
    <div class="actions"><button type="button" class="button" onClick=${onClose}>Cancel</button>
      <button type="submit" class="button primary">Show the command</button></div>
  </form>`;
}

/** @param {{joining: Joining, onClose: () => void}} props */
function Instructions({ joining: { command, same_machine: sameMachine, notes, restart, dialsOut }, onClose }) {
  const gossipsInstead = dialsOut && !command.arguments.includes('--join-token');
  return html`
    ${gossipsInstead && html`<p class="tone-warn">This agent won’t dial out, and can’t be revoked alone: that takes a cluster with a key, which other machines can reach.</p>`}
    <p>${sameMachine ? 'This cluster only listens on its own machine, so enter this there.' : html`<a href="docs/start/install.md" target="_blank">Install dkronpy</a> on the machine, and enter this there.`}
      ${' '}Whoever has the command can join, so keep it like a password.</p>
    ${notes.map((note) => html`<p key=${note} class="muted path">${inOwnWords(note)}</p>`)}
    ${restart && html`<details><summary>To let other machines join, start this server like this</summary><pre class="to-send whole" tabindex="0">${lineOf(restart)}</pre></details>`}
    <${ShownOnce} text=${lineOf(command)} onDone=${onClose} />`;
}
