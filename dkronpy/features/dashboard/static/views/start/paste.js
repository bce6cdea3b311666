// Takes a crontab that is pasted anywhere on a page to the import. It may hold passwords, so it stays out of the address.
import { useLayoutEffect } from '../../lib.js';
import { go } from '../../core/router.js';

export const EXAMPLE = '30 2 * * * /opt/backup.sh\n*/15 * * * * php /srv/shop/stock.php';

let waiting = '';

export function openImport(text) {
  waiting = text;
  go(['import']);
}

/** The text that the import was opened with. Only the first call gets it. */
export function takePasted() {
  const text = waiting;
  waiting = '';
  return text;
}

/** Call `take(text)` with what is pasted outside of fields and dialogs, or into the field that has `data-paste`. */
export function usePaste(take) {
  useLayoutEffect(() => {
    const paste = (event) => {
      const text = event.clipboardData.getData('text/plain').replace(/\r\n?/g, '\n');
      if (!text.trim() || event.target.closest?.('dialog, :is(input, textarea):not([data-paste])')) return;
      event.preventDefault();
      take(text);
    };
    document.addEventListener('paste', paste);
    return () => document.removeEventListener('paste', paste);
  }, [take]);
}
