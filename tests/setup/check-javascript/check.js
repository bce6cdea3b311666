// check-javascript FILE...: runs ESLint's recommended rules and TypeScript's strict checks, which read types from JSDoc.
// The files must be below the current folder. Those of the tests run in Node.js and are only linted.
import { spawnSync } from 'node:child_process';
import process from 'node:process';
import js from '@eslint/js';
import { ESLint } from 'eslint';
import globals from 'globals';

async function lint(files) {
  const eslint = new ESLint({
    overrideConfigFile: true,
    overrideConfig: [
      js.configs.recommended,
      { ignores: ['tests/**'], languageOptions: { globals: globals.browser } },
      { files: ['tests/**'], languageOptions: { globals: globals.node } },
    ],
  });
  const formatter = await eslint.loadFormatter();
  return formatter.format(await eslint.lintFiles(files));
}

function checkTypes(files) {
  if (!files.length) return '';
  const tsc = `${import.meta.dirname}/node_modules/typescript/bin/tsc`;
  const options = '--ignoreConfig --allowJs --checkJs --strict --noEmit --target es2023 --module preserve --pretty false';
  const done = spawnSync(process.execPath, [tsc, ...options.split(' '), ...files], { encoding: 'utf8', maxBuffer: 2 ** 28 });
  if (done.status !== 0 && !done.stdout) throw new Error(`tsc has failed: ${done.error ?? done.stderr}`);
  // tsc also reports on the older files that these import. A diagnostic's continuation lines are indented.
  const isAboutOtherFile = (diagnostic) => {
    const file = /^(.+?)\(\d+,\d+\): /.exec(diagnostic)?.[1];
    return file !== undefined && !files.includes(file);
  };
  return done.stdout.split(/^(?=\S)/m).filter((diagnostic) => !isAboutOtherFile(diagnostic)).join('');
}

const files = process.argv.slice(2);
const report = (await lint(files)) + checkTypes(files.filter((file) => !file.startsWith('tests/')));
process.stdout.write(report);
process.exitCode = report ? 1 : 0;
