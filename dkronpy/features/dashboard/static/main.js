// Starts the dashboard.
import { html, render } from './lib.js';
import { start } from './core/live.js';
import { Shell } from './parts/shell.js';

const app = document.getElementById('app');
start();
app.replaceChildren(); // the frame that was shown meanwhile
render(html`<${Shell} />`, app);
