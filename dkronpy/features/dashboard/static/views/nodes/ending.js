// The ways to take a node out of the cluster: stop it, remove one that is gone, or shut a machine out.
import { html } from '../../lib.js';
import { ask, post } from '../../core/api.js';
import { NameList } from '../../parts/deleting.js';
import { attempt, confirm } from '../../parts/dialog.js';
import { Icon } from '../../parts/icons.js';
import { Menu } from '../../parts/menu.js';
import { nodePath } from '../../parts/node-actions.js';

/** @typedef {{name: string, status: string, server: boolean, connection: string, revoked: {removed: boolean} | null}} Node */

/** @param {Node} node */
async function stop({ name }) {
  const text = `${name} leaves the cluster, and its agent stops. Its runs in progress continue. Somebody has to start it on its machine to bring it back.`;
  if (await confirm(`Stop ${name}`, text, { action: 'Stop', danger: true })) await attempt(() => post(`${nodePath(name)}/leave`), `${name} is leaving.`);
}

/** @param {Node} node */
async function remove({ name, server, connection }) {
  const text = [
    `Only remove ${name} if it is gone for good. Runs no longer wait for it.`,
    server && 'It no longer counts among the servers that keep the store.',
    connection === 'outbound' ? 'Its key stops working, but its join token doesn’t.' : 'It still has the cluster’s key, and can join again.',
  ].filter(Boolean).join(' ');
  if (await confirm(`Remove ${name}`, text, { action: 'Remove', danger: true })) await attempt(() => ask('DELETE', nodePath(name)), `${name} was removed.`);
}

/** @param {Node} node */
async function revoke({ name }) {
  const text = `${name} is disconnected at once, gets no more runs, and can’t come back without a new token. The token with which it joined ends too. Other machines that used it stay.`;
  if (!(await confirm(`Revoke ${name}`, text, { action: 'Revoke', danger: true }))) return;
  const answer = await attempt(() => post(`${nodePath(name)}/revoke`), `${name} was revoked.`);
  const known = answer ? [...answer.secrets, ...answer.hidden_options] : [];
  const details = html`<${NameList} names=${known} />`;
  if (known.length) await confirm('Change these secrets', `${name} was sent them, so whoever has the machine may know them.`, { action: '', refuse: 'Close', details });
}

/** @param {Node} node */
const explainSharedKey = ({ name }) => confirm(`${name} can’t be revoked alone`, 'It has the key of the whole cluster. To shut it out, cut it off from the network, and then change that key and all secrets.', {
  action: '', refuse: 'Close', details: html`<p><a href="docs/guides/maintenance.md#rotate-the-cluster-key" target="_blank">How to change the key</a></p>`,
});

/** @param {{node: Node, onChange: () => void}} props */
export function EndingMenu({ node, onChange }) {
  /** @type {(act: (node: Node) => Promise<unknown>, icon: string, words: string) => unknown} */
  const item = (act, icon, words) => html`<button type="button" onClick=${() => act(node).then(onChange)}><${Icon} name=${icon} />${words}</button>`;
  if (node.revoked && !node.revoked.removed) return null;
  return html`<${Menu} label="More">
    ${node.status === 'alive' ? item(stop, 'power', 'Stop…') : !node.revoked && item(remove, 'trash', 'Remove…')}
    ${item(node.connection === 'outbound' ? revoke : explainSharedKey, 'lock', 'Revoke…')}
  <//>`;
}
