// What a shell job runs: a command, or a script that is typed, pasted or loaded from a file.
import { html, useRef } from '../../../lib.js';
import { attempt } from '../../../parts/dialog.js';
import { Field } from '../field.js';
import { hasScript, isTrue } from '../fields.js';
import { isStrict } from '../strict.js';
import { cleanScript, interpreterFor, interpreterOf, isScript } from './text.js';

const FIRST_LINES = '#!/usr/bin/env bash\nset -euo pipefail\n\n';
/** The server has the exact limit. This one keeps a wrong file from freezing the page. */
const MAX_FILE_BYTES = 1 << 20;

/** @param {File} file */
async function readScript(file) {
  if (file.size > MAX_FILE_BYTES) throw new Error(`${file.name} is too large for a script.`);
  const text = await file.text();
  if (text.includes('\0') || text.includes('\ufffd')) throw new Error(`${file.name} is not a text in UTF-8.`);
  const interpreter = interpreterFor(file.name);
  if (interpreter && !isScript(text)) throw new Error(`${file.name} has no #! line, so a shell would run it. Begin it with a line such as #!/usr/bin/env ${interpreter}.`);
  return cleanScript(text);
}

/** Keeps the command and the script, so that switching back restores them. @param {{form: any}} props */
export function CommandOrScript({ form }) {
  const { command, shell, script, ...options } = form.draft.executor_config ?? {};
  const scripted = hasScript(form.draft);
  const kept = useRef({ command: '', shell: 'true' }).current;
  Object.assign(kept, scripted ? { script } : { command, shell });
  const picker = useRef(null);
  const pasted = useRef(false); // then the focus moves with the text
  const toCommand = () => form.change('executor_config', { command: kept.command, shell: kept.shell, ...options });
  const toScript = (/** @type {string} */ text, focused = false) => {
    pasted.current = focused;
    form.change('executor_config', { script: text, ...options });
  };
  const begin = () => toScript(kept.script ?? (isScript(command) ? cleanScript(command) : FIRST_LINES + (command ?? '')));
  // A saved command that begins with #! stays in its field. The node runs it as a script, too.
  const write = (text = '') => (isScript(text) && !isScript(command) ? toScript(cleanScript(text), true) : form.change('executor_config.command', text));
  // A whole script that is pasted beside the suggested first lines replaces them, or bash would get a Python script.
  const writeScript = (/** @type {string} */ text) => {
    const added = script === FIRST_LINES ? text.replace(FIRST_LINES, '') : '';
    form.change('executor_config.script', isScript(added) ? cleanScript(added) : text);
  };
  const load = () => {
    const [file] = picker.current.files;
    picker.current.value = ''; // the same file can be loaded again
    if (file) attempt(async () => toScript(await readScript(file)), `Loaded ${file.name}.`);
  };
  return html`<div class="field wide">
      <div class="row">
        <fieldset class="row grow"><legend class="unseen">Command or script</legend>
          <label class="mode"><input type="radio" name="source" checked=${!scripted} onChange=${toCommand} /><span>Command</span></label>
          <label class="mode"><input type="radio" name="source" checked=${scripted} onChange=${begin} /><span>Script</span></label></fieldset>
        <button type="button" class="link" onClick=${() => picker.current.click()}>Load a file…</button>
        <input ref=${picker} type="file" hidden onChange=${load} />
      </div>
      ${!scripted && html`<${Field} form=${form} field=${{
        path: 'executor_config.command', label: 'Command', unseen: true, kind: 'lines', rows: 2, required: true, write, placeholder: 'Type a command, or paste a script.',
      }} />`}
      ${scripted && html`<${Field} form=${form} field=${{
        path: 'executor_config.script', label: 'Script', unseen: true, kind: 'script', required: true, focused: pasted.current, write: writeScript,
        also: form.faults('executor_config.command'), // to the server, an empty script is a missing command
        help: html`It runs with <code>${!isScript(script) && isStrict(form) ? 'bash' : interpreterOf(script).slice(0, 80)}</code>.${!script.startsWith('#!') && ' A first line with #! chooses another interpreter.'}`,
      }} />`}
    </div>
    ${!scripted && html`<${Field} form=${form} field=${{ path: 'executor_config.shell', label: 'Run in a shell (pipes, variables, several lines)', flag: { on: 'true' }, shown: String(isTrue(shell)) }} />`}`;
}
