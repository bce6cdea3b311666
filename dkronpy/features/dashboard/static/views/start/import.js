// Turns a pasted crontab into jobs. The server reads the text; this form adds what a crontab doesn't say.
import { html, useRef, useState } from '../../lib.js';
import { may } from '../../core/access.js';
import { ask, get, jobPath, post } from '../../core/api.js';
import { overview } from '../../core/live.js';
import { useLoad } from '../../core/load.js';
import { inOwnWords } from '../../core/remedies.js';
import { href } from '../../core/router.js';
import { who } from '../../core/session.js';
import { counted } from '../../core/words.js';
import { serverZone } from '../../core/zones.js';
import { Card, Failure, Heading } from '../../parts/page.js';
import { Faults } from '../editor/faults.js';
import { Completions, Field } from '../editor/field.js';
import { useDraft, useSaving, withPreview } from '../editor/form.js';
import { useSettled } from '../editor/preview.js';
import { Where } from '../editor/where.js';
import { Imported } from './imported.js';
import { atBoot, Differences, jobsInWords, Lines, Unread } from './lines.js';
import { EXAMPLE, takePasted, usePaste } from './paste.js';

/** How the jobs begin, while cron still has their lines. */
const BEGINNINGS = {
  disabled: ['Disabled', 'They start when you have stopped them in cron.'],
  shadow: ['As shadows', 'The safe way: cron goes on running them. Here they start nothing, and are compared with cron until you cut them over.'],
  running: ['Running', 'They run at once. Until you stop them in cron, they run twice.'],
};

export function Import() {
  const [created, setCreated] = useState(null);
  const node = overview.value?.node;
  return html`<${Heading} title="Import a crontab" crumbs=${html`<a href=${href(['jobs'])}>Jobs</a>`} />
    ${created ? html`<${Imported} lines=${created} />` : node && who.value && html`<${Form} node=${node} onCreated=${setCreated} />`}`;
}

/** A key for each line of a text, which it keeps when other lines come or go. */
function keysOf(text) {
  const seen = new Map();
  return text.split('\n').map((line) => `${seen.set(line, (seen.get(line) ?? 0) + 1).get(line)} ${line}`);
}

/** What the server makes of the draft, with the `key` of each line. `names` has the chosen names by these keys. */
async function preview({ names, ...draft }, signal) {
  const keys = keysOf(draft.text);
  const numbered = keys.flatMap((key, index) => (key in names ? [[index + 1, names[key]]] : []));
  const answer = await post('crontab/preview', { ...draft, file: undefined, names: Object.fromEntries(numbered) }, { signal });
  return { ...answer, lines: answer.lines.map((line) => ({ ...line, key: keys[line.number - 1], notes: line.notes.map(inOwnWords) })) };
}

/** The patch that removes all tags of a job. */
const withoutTags = async (name) => Object.fromEntries(Object.keys((await get(jobPath(name))).tags ?? {}).map((tag) => [tag, null]));

/** A shadow is linked to its `counterpart`, the line in cron. One that `exists` only gets the new link and tags. */
async function createJob(job, counterpart, exists) {
  if (exists) await ask('PATCH', jobPath(job.name), { body: { tags: { ...await withoutTags(job.name), ...job.tags } } });
  else await post('jobs', job, { headers: { 'If-None-Match': '*' } });
  if (counterpart) await ask('PUT', jobPath(job.name, 'counterpart'), { body: counterpart });
}

const refusal = (errors) => Object.assign(new Error(), { errors });

function Form({ node, onCreated }) {
  const [start] = useState(() => ({ text: takePasted(), system: null, user: '', timezone: serverZone.value, tags: { node }, owner: '', prefix: '', keep_mail: false, names: {} }));
  const plain = useDraft(start, false, start.text !== '');
  const { draft } = plain;
  const asked = useSettled(JSON.stringify(draft));
  const { data, error, reload } = useLoad((signal) => (JSON.parse(asked).text.trim() ? preview(JSON.parse(asked), signal) : Promise.resolve(null)), [asked]);
  const form = withPreview(plain, { error });
  const { save } = useSaving(form);
  const [ticks, setTicks] = useState({});
  const [beginning, setBeginning] = useState('disabled');
  const shadow = beginning === 'shadow';
  const created = useRef([]); // also those of an attempt that failed halfway
  usePaste((text) => form.change('text', draft.text.trim() ? `${draft.text.trimEnd()}\n${text}` : text));

  const compared = useLoad((signal) => (may('admin') ? get('comparisons', {}, { signal }) : Promise.resolve([])), []).data ?? [];
  const astray = new Set(compared.filter(({ side, status, counts }) => side === 'there' && ['differs', 'unwatched'].includes(status) && !counts.both).map(({ job }) => job));
  /** If an earlier import has made the line a shadow that never worked, this one corrects it, unless the user gives another name. */
  const withMends = (line) => (shadow && line.counterpart && astray.has(line.existing) && (draft.names[line.key] ?? line.existing) === line.existing
    ? { ...line, mends: true, job: { ...line.job, name: line.existing }, errors: line.errors.filter(({ field }) => field !== 'name') } : line);
  const isChosen = (line) => Boolean(line.job) && (ticks[line.key] ?? (line.mends || !(line.existing || atBoot(line))));
  const tick = (changed, chosen) => {
    setTicks((old) => ({ ...old, ...Object.fromEntries(changed.map(({ key }) => [key, chosen])) }));
    form.forget('line');
  };
  const rename = ({ key }, name) => {
    form.change('names', { ...draft.names, [key]: name });
    form.forget('line');
  };
  const create = async () => {
    const fresh = await preview(draft); // what is shown may lag behind the last key
    if (fresh.cron_question) throw refusal([{ field: 'cron', message: 'choose the cron that reads this crontab' }]);
    if (shadow && fresh.system && !draft.file?.startsWith('/')) throw refusal([{ field: 'file', message: 'needs the whole path of the crontab, such as /etc/crontab' }]);
    const chosen = fresh.lines.map(withMends).filter(isChosen);
    const wrong = chosen.flatMap(({ number, errors }) => errors.map(({ field, message }) => ({ field: `line.${number}`, message: `${field} ${message}` })));
    if (wrong.length) throw refusal(wrong);
    for (const line of chosen) {
      const job = { ...line.job, shadow, disabled: beginning === 'disabled' };
      await createJob(job, shadow && line.counterpart && { ...line.counterpart, place: fresh.system ? draft.file : '' }, line.mends).catch((fault) => {
        reload();
        throw refusal([{ field: `line.${line.number}`, message: `${fault.message} (${jobsInWords(created.current.length)} created before it)` }]);
      });
      created.current.push({ ...line, job });
      tick([line], false);
    }
    if (created.current.length) onCreated(created.current);
    else throw new Error('No line is chosen.');
  };
  const submit = (event) => {
    event.preventDefault();
    return save(create);
  };

  const lines = (!error && data?.lines.map(withMends)) || [];
  const readable = lines.filter((line) => line.job);
  const chosen = readable.filter(isChosen);
  return html`<form class="editor import" onSubmit=${submit} novalidate>
    ${form.errors.length > 0 && html`<${Faults} errors=${form.errors} attempt=${form.attempt} onElsewhere=${() => undefined} />`}
    ${error && !error.errors?.length && html`<${Failure} error=${error} />`}
    <div class="halves">
      <${Card} title="" className="source"><div class="fields"><${Field} form=${form} field=${{
        path: 'text', label: 'Crontab', kind: 'lines', rows: 8, empty: '', placeholder: EXAMPLE, help: 'What crontab -l prints, /etc/crontab, or a file from /etc/cron.d.',
      }} /></div><//>
      <${Machine} form=${form} system=${draft.system ?? (form.faults('system').length ? null : data?.system ?? false)}
        cron=${draft.cron ?? (data?.cron_question ? null : data?.cron ?? 'vixie')} doubt=${data?.cron_question} />
    </div>
    ${!error && data?.lines.length === 0 && html`<p class="muted" role="status">This crontab has only comments and variables.</p>`}
    ${readable.length > 0 && html`<${Lines} lines=${readable} unread=${lines.length - readable.length} names=${draft.names} isChosen=${isChosen} onTick=${tick} onName=${rename} />`}
    <${Unread} lines=${lines.filter((line) => !line.job)} />
    <${Differences} lines=${chosen} />
    ${readable.length > 0 && html`<${Beginning} form=${form} chosen=${beginning} onChoose=${setBeginning} system=${data.system} />
    <div class="row deciding">
      <button type="submit" class="button primary" disabled=${!chosen.length}>${chosen.some((line) => line.mends) ? 'Import' : 'Create'} ${counted(chosen.length, shadow ? 'shadow' : 'job')}</button>
    </div>`}
    <${Completions} names=${form.names} />
  </form>`;
}

/** Only an administrator may link a job to a crontab, because nodes then read and change that file. */
function Beginning({ form, chosen, onChoose, system }) {
  return html`<${Card} title="">
    <fieldset class="modes"><legend>How the jobs begin</legend>
      ${Object.entries(BEGINNINGS).map(([name, [words]]) => html`<label key=${name} class="mode"><input type="radio" name="beginning" checked=${chosen === name}
        disabled=${name === 'shadow' && !may('admin')} onChange=${() => onChoose(name)} /><span>${words}</span></label>`)}</fieldset>
    <p class="muted" role="status">${BEGINNINGS[chosen][1]}${chosen !== 'shadow' && ` Shadows are safer: they are compared with cron first${may('admin') ? '' : ', but only an administrator can make them here'}.`}</p>
    ${chosen === 'shadow' && system && html`<div class="fields"><${Field} form=${form} field=${{
      path: 'file', label: 'File', kind: 'text', mono: true, wide: true, required: true, help: 'Where the machine has this crontab, such as /etc/crontab. A cutover changes it.',
    }} /></div>`}
  <//>`;
}

/** A choice between `modes`, by their words. If the user has to choose, `question` says why. */
function Modes({ form, path, legend, modes, chosen, question }) {
  return html`<div class="part">
    <fieldset class="modes" tabindex="-1" data-path=${path}><legend>${legend}</legend>
      ${Object.entries(modes).map(([words, value]) => html`<label key=${words} class="mode"><input type="radio" name=${path} checked=${chosen === value}
        onChange=${() => form.change(path, value)} /><span>${words}</span></label>`)}</fieldset>
    ${question && html`<p class="sentence tone-warn" role="alert">${question}.</p>`}
  </div>`;
}

/** What cron knew from its machine: whether the lines name users (`system`), and its kind. null if the user has to say. */
function Machine({ form, system, cron, doubt }) {
  const users = { 'One user': false, 'The user in each line': true };
  const crons = { 'Debian’s cron or cronie': 'vixie', 'BusyBox (Alpine, OpenWrt)': 'busybox' };
  return html`<section class="card asked" aria-label="The crontab’s machine">
    <${Where} form=${form} hint="Choose the machine that has this crontab." />
    <${Modes} form=${form} path="system" legend="Who runs the commands" modes=${users} chosen=${system} question=${form.faults('system').join('; ')} />
    ${!system && html`<${Modes} form=${form} path="cron" legend="Which cron reads it" modes=${crons} chosen=${cron} question=${!cron && doubt} />`}
    <div class="fields">
      ${!system && html`<${Field} form=${form} field=${{
        path: 'user', label: 'User', kind: 'text', empty: '', placeholder: 'the agent’s user', help: 'The crontab’s owner. Without one, jobs run in / as the agent’s user, which may be root.',
      }} />`}
      <${Field} form=${form} field=${{ path: 'timezone', label: 'Time zone', kind: 'zone', empty: '', help: 'That of the machine. CRON_TZ comes first.' }} />
      <${Field} form=${form} field=${{ path: 'prefix', label: 'Names begin with', kind: 'text', empty: '' }} />
      <${Field} form=${form} field=${{ path: 'owner', label: 'Owner of the jobs', kind: 'text', empty: '' }} />
      <${Field} form=${form} field=${{ path: 'keep_mail', label: 'Keep cron’s mails: send whatever a run prints', kind: 'flag' }} />
    </div>
  </section>`;
}
