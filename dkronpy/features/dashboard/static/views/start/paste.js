// Takes a crontab that is pasted anywhere on a page to the import, and a script to the job form. It may hold passwords, so it stays out of the address.
import { useLayoutEffect } from '../../lib.js';
import { go } from '../../core/router.js';
import { isScript } from '../editor/script/text.js';

export const EXAMPLE = '30 2 * * * /opt/backup.sh\n*/15 * * * * php /srv/shop/stock.php';

let waiting = '';

/** Some crontabs begin with #!, too. */
const CRON_LINE = /^\s*([\d*][\d*,/-]*[ \t]+){3}\S+[ \t]+\S+[ \t]+\S|^@(hourly|daily|weekly|monthly|yearly|reboot)[ \t]/m;

export function openPasted(text) {
  waiting = text;
  go([isScript(text) && !CRON_LINE.test(text) ? 'new' : 'import']);
}

/** The text that the import or the form was opened with. Only the first call gets it. */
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
