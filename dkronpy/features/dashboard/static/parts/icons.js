// Icons as paths in a 16×16 square, drawn in the current text colour.
import { html } from '../lib.js';

const PATHS = {
  overview: 'M2 9h3l2-6 3 10 2-4h2',
  jobs: 'M2.5 4h11M2.5 8h11M2.5 12h7',
  runs: 'M4 3l9 5-9 5z',
  person: 'M8 7.5a2.6 2.6 0 100-5.2 2.6 2.6 0 000 5.2zM3 13.5c.5-2.6 2.4-4 5-4s4.5 1.4 5 4',
  nodes: 'M3 3h10v4H3zM3 9h10v4H3zM5 5h.01M5 11h.01',
  groups: 'M2.5 2.5h4.5v4.5h-4.5zM9 2.5h4.5v4.5H9zM2.5 9h4.5v4.5h-4.5zM9 9h4.5v4.5H9z',
  settings: 'M2 5h6.5M12 5h2M2 11h2M7.5 11H14M10.2 3.2a1.8 1.8 0 100 3.6 1.8 1.8 0 000-3.6zM5.8 9.2a1.8 1.8 0 100 3.6 1.8 1.8 0 000-3.6z',
  calendar: 'M2.5 3.5h11v10h-11zM2.5 6.5h11M5.5 2v3M10.5 2v3',
  load: 'M2 13V9M6 13V4M10 13V7M14 13V2',
  timeline: 'M2 4h6M6 8h8M3.5 12h5',
  left: 'M10 4L6 8l4 4',
  right: 'M6 4l4 4-4 4',
  compare: 'M2.5 5h10M10 2.5L12.5 5 10 7.5M13.5 11h-10M6 8.5L3.5 11 6 13.5',
  check: 'M3 8.5l3.2 3.2L13 4.5',
  cross: 'M4 4l8 8M12 4l-8 8',
  clock: 'M8 2a6 6 0 100 12A6 6 0 008 2zM8 5v3l2 1.5',
  send: 'M2 8h11M9 4l4 4-4 4',
  ring: 'M14 8a6 6 0 11-3-5.2',
  stop: 'M4 4h8v8H4z',
  skip: 'M3 4l5 4-5 4zM12 4v8',
  alert: 'M8 2l6.5 11.5h-13zM8 6.5v3M8 11.6v.01',
  question: 'M5.5 6a2.5 2.5 0 115 0c0 1.8-2.5 1.8-2.5 3.6M8 12.4v.01',
  plus: 'M8 3v10M3 8h10',
  play: 'M5 3.5l7 4.5-7 4.5z',
  pause: 'M5.5 3.5v9M10.5 3.5v9',
  pencil: 'M3 13l.7-3L11 2.7l2.3 2.3L6 12.3z',
  key: 'M10.5 8.5a3.2 3.2 0 10-3-2.2L2.5 11.3v2.2h2.3v-1.6h1.6v-1.6l2-1.9a3.2 3.2 0 002.1.1zM11 5v.01',
  lock: 'M3.5 7h9v6.5h-9zM5.5 7V4.8a2.5 2.5 0 015 0V7',
  copy: 'M6 6h7v7H6zM3 10V3h7',
  trash: 'M3 4.5h10M6 4.5V3h4v1.5M4.5 4.5l.6 8.5h5.8l.6-8.5',
  power: 'M8 2v6M4.5 4.5a5 5 0 107 0',
  shadow: 'M6 3a4 4 0 100 8 4 4 0 000-8zM12 6.2a4 4 0 01-4.6 6.4',
  download: 'M8 2v8M4.5 7L8 10.5 11.5 7M3 13.5h10',
  end: 'M4 4l4 4 4-4M3.5 12h9',
  down: 'M4 6l4 4 4-4',
  bell: 'M4 10.8V7a4 4 0 018 0v3.8l1.2 1.4H2.8zM6.9 14.3h2.2',
  'bell-off': 'M4 10.8V7a4 4 0 011-2.6M7 3.1A4 4 0 0112 7v2.5M10.5 12.2H2.8L4 10.8M6.9 14.3h2.2M2.5 2l11 12',
  search: 'M7 2.5a4.5 4.5 0 100 9 4.5 4.5 0 000-9zM10.4 10.4l3.1 3.1',
  bookmark: 'M4 2.5h8v11l-4-3-4 3z',
  people: 'M6 7.5a2.3 2.3 0 100-4.6 2.3 2.3 0 000 4.6zM1.8 13c.4-2.2 2-3.4 4.2-3.4s3.8 1.2 4.2 3.4M10.6 3.1a2.3 2.3 0 010 4.2M12.2 10c1.1.5 1.8 1.5 2 3',
  link: 'M6.8 9.2l2.4-2.4M7.5 4.5l1-1a2.8 2.8 0 014 4l-1 1M8.5 11.5l-1 1a2.8 2.8 0 01-4-4l1-1',
};

/** An icon, hidden from screen readers because there is always text beside it. */
export function Icon({ name, className = '' }) {
  return html`<svg class=${className} viewBox="0 0 16 16" width="16" height="16" fill="none" stroke="currentColor" stroke-width="1.6"
    stroke-linecap="round" stroke-linejoin="round" aria-hidden="true" focusable="false"><path d=${PATHS[name]} /></svg>`;
}
