// check-javascript FILE...: runs ESLint's recommended rules and TypeScript's strict checks, which read types from JSDoc.
// The files must be below the current folder. Those of the tests run in Node.js and are only linted.
import process from 'node:process';
import js from '@eslint/js';
import { ESLint } from 'eslint';
import globals from 'globals';
import ts from 'typescript';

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
  const options = {
    allowJs: true,
    checkJs: true,
    strict: true,
    noEmit: true,
    target: ts.ScriptTarget.ES2023,
    module: ts.ModuleKind.Preserve,
    types: [],
  };
  const host = ts.createCompilerHost(options);
  const program = ts.createProgram(files, options, host);
  // The `tsc` command would also report on the older files that these import.
  const diagnostics = files.flatMap((file) => ts.getPreEmitDiagnostics(program, program.getSourceFile(file)));
  return ts.formatDiagnostics(diagnostics, host);
}

const files = process.argv.slice(2);
const report = (await lint(files)) + checkTypes(files.filter((file) => !file.startsWith('tests/')));
process.stdout.write(report);
process.exitCode = report ? 1 : 0;
