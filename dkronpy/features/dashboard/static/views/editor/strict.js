// The option `strict`, which the server writes into each job whose text is new to a shell.
import { html } from '../../lib.js';
import { Field } from './field.js';
import { hasScript, isTrue } from './fields.js';
import { isScript } from './script/text.js';

/** Whether a shell runs a text of the job that has no #! line. @param {any} job */
export function hasShellText(job) {
  const { command, overrides, script, shell } = job.executor_config ?? {};
  if (job.executor === 'shell' && hasScript(job)) return !isScript(script);
  const inShell = job.executor === 'ssh' ? isTrue(shell || true) : ['shell', 'docker', 'kubernetes', 'ecs'].includes(job.executor) && isTrue(shell);
  return inShell && !isScript(String(command ?? overrides ?? ''));
}

/** Whether the draft will be strict once it is saved. @param {any} form */
export function isStrict({ draft, editing, start }) {
  const stored = editing && hasShellText(start) ? start.executor_config.strict ?? false : true;
  return isTrue(draft.executor_config?.strict ?? stored);
}

/** @param {{form: any}} props */
export function Strict({ form }) {
  return hasShellText(form.draft) && html`<${Field} form=${form} field=${{
    path: 'executor_config.strict', label: 'Stop at the first failure, also in a pipe', flag: { on: 'true', off: 'false' }, shown: String(isStrict(form)),
  }} />`;
}
