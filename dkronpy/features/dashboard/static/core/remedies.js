// Turns the server's messages into the dashboard's words. Commands, flags and routes are of no use in a form.

/** @type {Record<string, string>} Where each kind of thing is created. `util/missing.py` has the server's message. */
const PLACES = { calendar: 'Settings, Calendars', channel: 'Notifications', 'concurrency group': 'Settings, Groups', role: 'Settings, Access', secret: 'Settings, Secrets' };

/** @type {[RegExp, string][]} Advice that only a command can follow stays as it is. `test_remedies.py` lists it. */
const REMEDIES = [
  [/[:;] (?:GET \/v1\/\S+|dkron [a-z -]+) (?:lists|shows) [^;.]*/g, ''],
  [/ \((?:--[\w-]+|see dkron [^)]+|dkron [^)]+, \?take=true)\)/g, ''],
  [/To (?:see which ones wait|test the channel): dkron .*/g, 'See Notifications.'],
  [/with dkron execution list --status running/g, 'under Runs'],
  [/(?<=see |: |, )dkron status(?! --)/g, 'the overview'],
  [/enter "dkron node undrain [^"]+"/g, 'choose “Undrain” on its page'],
  [/use "dkron job rerun ([^"]+)"/g, 'run $1 again'],
  [/end it with dkron job kill [^\s,]+(, which still runs that, or delete) with --force/g, 'choose “End” first$1 it anyway'],
  [/use dkron job kill (\S+)/g, 'choose “End” on the run of $1'],
  [/set it with dkron settings set --env \S+/g, 'set it under Settings, Cluster'],
  [/run dkron job edit (\S+) --set shadow=false/g, 'untick “Shadow” in the form of $1'],
  [/with dkron job edit(?: \S+)?/g, 'in the job’s form'],
  [/cluster's env with dkron settings/g, 'variables under Settings, Cluster'],
  [/what dkron secret set stores/g, 'stored secrets'],
  [/set it again with dkron secret set \S+,/g, 'set it again under Settings, Secrets,'],
  [/, or let `dkron apply` or --script FILE read the file/g, ''],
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
  [/To resume it: dkron unpause/g, 'To go on, choose “Resume”.'],
  [/(?:use|run) dkron cluster remove(?: (?!if )[^\s,.]+)?/g, 'choose “Remove” on its page'],
  [/: dkron token revoke \S+/g, ', revoke it under Settings, Access.'],
  [/Write rollout: \{at_once: 1\}, (.*), or write (intended: \S+\])/g, 'Let the nodes take turns under Rollout, $1, or write $2 into the JSON'],
  [/use --no-service/g, 'install no service'],
  [/, or use --log/g, ''],
  [/(import (?:it|it again|the crontab again)) with --shadow(?: --replace)?/g, '$1 as a shadow'],
  [/end its comparison with --forget/g, 'choose “Stop comparing”'],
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
