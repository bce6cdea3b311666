// Components that load when they are first shown.
import { html, useEffect, useState } from '../lib.js';
import { UNREACHABLE } from '../core/api.js';
import { connection } from '../core/live.js';
import { useWaiting } from '../core/load.js';
import { Failure } from './page.js';

const failed = new Error('This part of the page didn’t load. Reload the page.');
const unreachable = new Error(UNREACHABLE);

/** `load` imports the module, whose export `name` is the component. It is tried again when the server is back. */
export function lazy(load, name) {
  let found = null;
  return function Lazy(props) {
    const [component, setComponent] = useState(() => found);
    const [error, setError] = useState(null);
    const lost = connection.value === 'lost';
    useEffect(() => {
      if (component) return; // not `found`: an earlier instance may have set that since this one was drawn
      load().then((module) => {
        found = module[name];
        setComponent(() => found);
        setError(null);
      }, () => setError(lost ? unreachable : failed));
    }, [lost]);
    const failure = error ?? (lost && !component ? unreachable : null); // a frozen server never ends the import
    useWaiting(!component && !failure);
    if (failure) return html`<${Failure} error=${failure} />`;
    return component ? html`<${component} ...${props} />` : null;
  };
}
