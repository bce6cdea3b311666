// The sign-in form, and signing out. The token is sent in a header, never in an address.
import { html, useEffect, useState } from '../lib.js';
import { address, authorized, get, post } from '../core/api.js';
import { useLoad } from '../core/load.js';
import { forgetToken, locked, signIn, signOut, token, who } from '../core/session.js';
import { attempt } from './dialog.js';
import { Logo } from './page.js';

/** Shown until the server knows who the user is. */
export function Login() {
  const { data: offer, error } = useLoad((signal) => get('sign-in', {}, { signal }), []);
  useEffect(() => {
    document.title = 'dkronpy'; // it may name a job of the last user
  }, []);
  if (!offer && !error) return null;
  const provider = offer?.provider;
  return html`<main class="login card">
    <div class="row"><${Logo} /><h1>dkronpy</h1></div>
    ${provider ? html`<div class="stack">
      ${who.value?.session && html`<p role="status">Your session has ended.</p>`}
      <a class="button primary" href=${address(provider.url, { page: location.hash })} onClick=${forgetToken}>Sign in with ${provider.name}</a>
      <details open=${Boolean(token.value)}><summary>Use a token</summary><${TokenForm} help="For programs, and for people without an account." /></details>
    </div>` : html`<${TokenForm} help="This cluster requires a token. Ask an operator for one." />`}
  </main>`;
}

/** Shown to people who have signed in, but may do nothing here. */
export function NoRole() {
  const { name, groups } = who.value;
  return html`<main class="login card">
    <div class="row"><${Logo} /><h1>dkronpy</h1></div>
    <p>You are signed in as <b>${name}</b>, but have no role here. Ask an administrator for one.</p>
    ${groups.length > 0 && html`<p>Your groups: <b>${groups.join(', ')}</b></p>`}
    <${SignOut} />
  </main>`;
}

/** The user's name, with a button to sign out unless a proxy has signed them in. */
export function SignOut() {
  const { name, session } = who.value;
  if (!session && !token.value) return html`<p class="small">Signed in as ${name}</p>`;
  return html`<button type="button" class="link" onClick=${session ? endSession : signOut}>Sign out ${name}</button>`;
}

/** End the session here, and at the identity provider if it has a page for that. */
function endSession() {
  return attempt(async () => {
    const { url } = await post('sign-out');
    signOut();
    if (url) location.assign(url);
  });
}

function TokenForm({ help }) {
  const [text, setText] = useState('');
  const [stay, setStay] = useState(false);
  const [fault, setFault] = useState(token.value && locked.value);
  const submit = async (event) => {
    event.preventDefault();
    const tried = text.trim();
    if (!tried) return;
    if (/[^ -~]/.test(tried)) {
      setFault('Tokens contain only ASCII characters.');
      return;
    }
    try {
      signIn(tried, stay, await get('whoami', {}, { headers: authorized({}, tried) }));
    } catch (error) {
      setFault(error.message);
    }
  };
  return html`<form class="stack" onSubmit=${submit} onInput=${() => setFault('')}>
      <div>
        <label for="token">Token</label>
        <input id="token" class="input" type="password" autocomplete="current-password" autofocus value=${text}
          aria-describedby="token-help" onInput=${(event) => setText(event.target.value)} />
        <p id="token-help" class="small ${fault ? 'error' : 'muted'}" role=${fault ? 'alert' : undefined}>
          ${fault || help}</p>
      </div>
      <label class="check"><input type="checkbox" checked=${stay} onChange=${(event) => setStay(event.target.checked)} />
        Stay signed in on this device</label>
      <button type="submit" class="button primary">Sign in</button>
    </form>`;
}
