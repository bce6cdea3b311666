// Turns the server's messages into the dashboard's words. Commands, flags and routes are of no use in a form.

/** @type {Record<string, string>} Where each kind of thing is created. `util/missing.py` has the server's message. */
const PLACES = { calendar: 'Settings, Calendars', channel: 'Notifications', 'concurrency group': 'Settings, Groups', role: 'Settings, Access', secret: 'Settings, Secrets' };

/** @type {[RegExp, string][]} */
const REMEDIES = [
  [/[:;] (?:GET \/v1\/\S+|dkron [a-z -]+) (?:lists|shows) [^;.]*/g, ''],
  [/ \(--[\w-]+\)/g, ''],
  [/with dkron secret set (\S+?)(,| and)/g, 'as the secret $1 under Settings, Secrets$2'],
  [/with dkron channel set \S+ --default/g, 'in its form'],
  [/: dkron channel set NAME --mail ADDRESS --host HOST/g, ' under Notifications'],
  [/use dkron give-back or dkron cut-over/g, 'give it back, or cut it over'],
  [/with dkron give-back/g, 'with “Give back”'],
  [/run dkron compare --forget \S+/g, 'choose “Stop comparing”'],
  [/`dkron compare --forget JOB`/g, '“Stop comparing”'],
  [/dkron cut-over (?!-)[^\s)]+/g, '“Cut over”'],
  [/dkron give-back [^\s)]+/g, '“Give back”'],
  [/run dkron unpause/g, 'resume it'],
  [/use dkron cluster remove/g, 'choose “Remove”'],
  [/: dkron token revoke \S+/g, ', revoke it under Settings, Access.'],
  [/use --no-service/g, 'install no service'],
  [/, or use --log/g, ''],
  [/import it with --shadow/g, 'import it as a shadow'],
];

/** A time that a message states. One that it gives as an example of the format has neither a fraction nor such a word before it. */
const RAW_TIME = /(?<=\b(?:at|after|before|since|until) )\d{4}-\d\d-\d\dT[\d:.]+Z|\d{4}-\d\d-\d\dT[\d:]+\.\d+Z/g;
const TIME_FORMAT = new Intl.DateTimeFormat('en-GB', { dateStyle: 'medium', timeStyle: 'medium', hourCycle: 'h23' });

/** @param {string} message */
export function inOwnWords(message) {
  return REMEDIES.reduce((text, [pattern, remedy]) => text.replace(pattern, remedy), message)
    .replace(/there is no ([a-z ]+) '[^']*': create it first/g, (missing, kind) => (kind in PLACES ? `${missing}, under ${PLACES[kind]}` : missing))
    .replace(RAW_TIME, (time) => (Date.parse(time) ? TIME_FORMAT.format(Date.parse(time)) : time));
}
