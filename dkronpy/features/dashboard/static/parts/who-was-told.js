// Who has heard of a job's trouble, and why the others have not.
import { html } from '../lib.js';
import { inOwnWords } from '../core/remedies.js';
import { Card } from './page.js';
import { Shown } from './state.js';

const STATES = {
  told: { word: 'Told', tone: 'good', icon: 'check' },
  knew: { word: 'Knew', tone: 'good', icon: 'check' },
  waiting: { word: 'Not yet', tone: 'busy', icon: 'clock' },
  undelivered: { word: 'Not sent', tone: 'bad', icon: 'cross' },
  silenced: { word: 'Silenced', tone: 'quiet', icon: 'bell-off' },
  not_told: { word: 'Not told', tone: 'quiet', icon: 'bell-off' },
  unknown: { word: 'Not known', tone: 'quiet', icon: 'question' },
};

export function WhoWasTold({ told, aside }) {
  return html`<${Card} title="Who was told?" flush aside=${aside}><ul class="list runs">
    ${told.receivers.map(({ channel, state, explanation }) => html`<li key=${channel}>
      <${Shown} ...${STATES[state] ?? STATES.unknown} />
      <span class="what path">${channel && html`<strong>${channel}: </strong>`}${inOwnWords(explanation)}</span>
    </li>`)}
  </ul><//>`;
}
