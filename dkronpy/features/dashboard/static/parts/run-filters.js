// The filters for executions, stored in the address.
import { html } from '../lib.js';
import { Choice } from './filters.js';
import { IN_PROGRESS, STATES, TRIGGERS, wordOf } from './state.js';

const SETS = { '': 'All states', 'failed,timed_out,killed,lost': 'Unsuccessful', [IN_PROGRESS]: 'In progress' };
const DELAYS = { '': 'Any start delay', '10s': 'Started 10 s late or more', '1m': 'Started 1 min late or more', '10m': 'Started 10 min late or more', '1h': 'Started 1 h late or more' };

export function StateFilter() {
  return html`<${Choice} name="status" label="State" choices=${[...Object.entries(SETS), ...Object.keys(STATES).map((state) => [state, wordOf(state)])]}
    wordsOf=${(value) => value.split(',').map(wordOf).join(', ')} />`;
}

export function TriggerFilter() {
  return html`<${Choice} name="trigger" label="Trigger" choices=${[['', 'Any trigger'], ...Object.entries(TRIGGERS).map(([value, word]) => [value, `Started ${word}`])]} />`;
}

export function DelayFilter() {
  return html`<${Choice} name="late" label="Start delay" choices=${Object.entries(DELAYS)} wordsOf=${(value) => `Started ${value} late or more`} />`;
}
