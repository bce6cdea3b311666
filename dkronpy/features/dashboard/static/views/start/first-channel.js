// Offers the first channel while there is none.
import { html } from '../../lib.js';
import { may } from '../../core/access.js';
import { get } from '../../core/api.js';
import { useLoad } from '../../core/load.js';
import { href } from '../../core/router.js';
import { KINDS } from '../../parts/channel-kinds.js';
import { Card } from '../../parts/page.js';

export function FirstChannel() {
  const allowed = may('edit-all');
  const { data } = useLoad((signal) => (allowed ? get('channels', {}, { signal }) : Promise.resolve(null)), [allowed]);
  if (data?.length !== 0) return null;
  const kinds = Object.entries(KINDS).filter(([, { inputs }]) => inputs[0].type !== 'notifier');
  return html`<${Card} title="Hear when a job fails" className="first-channel"><div class="stack-small">
    <p class="muted">Choose where messages go. You get one when a job breaks, and one when it works again.</p>
    <div class="row">${kinds.map(([kind, { offer }]) => html`<a key=${kind} class="button" href=${href(['channel'], { kind })}>${offer}</a>`)}</div>
  </div><//>`;
}
