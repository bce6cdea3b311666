// Signed links: whose they are, why they no longer work, and buttons that take them over or revoke them.
import { html } from '../../lib.js';
import { ask, get } from '../../core/api.js';
import { useEvents } from '../../core/live.js';
import { useLoad, useThrottled } from '../../core/load.js';
import { byPerson } from '../../core/person.js';
import { href } from '../../core/router.js';
import { who } from '../../core/session.js';
import { relative, show } from '../../core/time.js';
import { attempt, confirm } from '../../parts/dialog.js';
import { Card, Empty, Failure } from '../../parts/page.js';

const VIA = { token: 'token', 'token-file': 'token of the token file', provider: 'person', proxy: 'person' };

const path = ({ job_name: job, id }) => `jobs/${encodeURIComponent(job)}/links/${id}`;
const title = (link) => `link ${link.id} of ${link.job_name}`;
const spent = (link) => Date.parse(link.expires_at) <= Date.now() || (link.once && link.uses > 0);
const mine = (link) => !link.fault && link.owner === who.value?.name && link.owner_via === who.value.via;

export function Links() {
  const { data, error, reload } = useLoad((signal) => get('links', {}, { signal }), []);
  const soon = useThrottled(reload, 1000);
  useEvents(['activity'], [], (name) => (name === 'ready' || name === 'activity') && soon());
  const take = async (link) => {
    const text = `Take over ${title(link)}? It then ends with your own access. Its URL stays the same, so whoever knows it can use it.`;
    if (!(await confirm('Take the link over', text, { action: 'Take over' }))) return;
    if (await attempt(() => ask('PUT', `${path(link)}/owner`), 'The link is yours now.')) reload();
  };
  const revoke = async (link) => {
    if (!(await confirm('Revoke the link', `Revoke ${title(link)}? Its URL never works again.`, { action: 'Revoke', danger: true }))) return;
    if (await attempt(() => ask('DELETE', path(link)), 'The link was revoked.')) reload();
  };
  return html`${error && html`<${Failure} error=${error} />`}
    ${data && html`<${Card} flush title="">${data.length === 0
      ? html`<${Empty}>No links. A signed link runs one job without a token. Make one on the job’s page, under More.<//>`
      : html`<div class="scroll"><table class="table as-cards">
        <thead><tr>${['Job', 'Owner', 'Last used', 'State'].map((name) => html`<th key=${name} scope="col">${name}</th>`)}<th scope="col"><span class="unseen">Actions</span></th></tr></thead>
        <tbody>${data.map((link) => html`<tr key=${path(link)}>
          <td class="first"><a class="name" href=${href(['jobs', link.job_name])}>${link.job_name}</a><div class="muted small">${link.id} ${link.description}</div></td>
          <td>${link.owner ? html`${link.owner} <span class="muted">${VIA[link.owner_via]}</span>` : html`<span class="muted">no owner</span>`}
            <div class="muted small" title=${show(link.created_at)}>made ${relative(link.created_at)}${byPerson(link.created_by)}</div></td>
          <td class=${link.used_at ? '' : 'muted'} title=${link.used_at ? show(link.used_at) : ''}>${link.used_at ? `used ${relative(link.used_at)}` : 'never used'}</td>
          <td class="wide ${link.fault ? 'tone-warn' : ''}">${link.fault ?? `works until ${show(link.expires_at, 'short')}`}</td>
          <td class="acts"><div class="row">
            ${who.value?.tokens && !spent(link) && !mine(link) && html`<button type="button" class="button" aria-label="Take over ${title(link)}" onClick=${() => take(link)}>Take over</button>`}
            <button type="button" class="button" aria-label="Revoke ${title(link)}" onClick=${() => revoke(link)}>Revoke</button></div></td>
        </tr>`)}</tbody></table></div>`}<//>`}`;
}

/** What has ended with a token, and what its holder may still have. `gone`: the answer to its revocation. */
export function Aftermath({ gone: { name, links = [], made_tokens: tokens = [], ping_jobs: pings = [] } }) {
  if (links.length + tokens.length + pings.length === 0) return null;
  return html`<section class="card stack-small" role="status">
    ${links.length > 0 && html`<p>Links to ${[...new Set(links.map((link) => link.job_name))].join(', ')} have ended with ${name}. You can <a href=${href(['access', 'links'])}>take them over</a>.</p>`}
    ${tokens.length > 0 && html`<p>These tokens were made by ${name}, and still work: ${tokens.join(', ')}.</p>`}
    ${pings.length > 0 && html`<p>${name} could read the ping URLs of these jobs, which still work: ${pings.join(', ')}.</p>`}
  </section>`;
}
