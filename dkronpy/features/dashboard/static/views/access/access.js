// Who may use the cluster: tokens, roles, the people who are signed in, and signed links.
import { html } from '../../lib.js';
import { href } from '../../core/router.js';
import { who } from '../../core/session.js';
import { TabbedHeading } from '../../parts/tabbed.js';
import { Links } from './links.js';
import { Roles } from './roles.js';
import { Sessions } from './sessions.js';
import { Tokens } from './tokens.js';

const TABS = [
  { name: 'tokens', title: 'Tokens', view: Tokens },
  { name: 'roles', title: 'Roles', view: Roles },
  { name: 'people', title: 'Signed in', view: Sessions },
  { name: 'links', title: 'Links', view: Links },
];

/** `tab`: the name of one of the tabs. */
export function Access({ tab: chosen = 'tokens' }) {
  const tab = TABS.find(({ name }) => name === chosen) ?? TABS[0];
  return html`<${TabbedHeading} name="access" />
    ${!who.value?.tokens && html`<div class="notice" role="status">This server lets everybody in, with all rights. Roles and tokens only count once it asks people to sign in: see --http-token-file and --oidc-issuer.</div>`}
    <nav class="tabs inner" aria-label="Access">
      ${TABS.map((one) => html`<a key=${one.name} href=${href(['access', one.name])} aria-current=${one === tab ? 'page' : undefined}>${one.title}</a>`)}
    </nav>
    <${tab.view} />`;
}
