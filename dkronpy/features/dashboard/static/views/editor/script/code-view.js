// CodeMirror, set up for scripts. This module is large, so it is loaded when a script is first shown.
import * as library from '../../../vendor/codemirror.js';
import { languageOf } from './text.js';

/** @type {any} The minified library has no types. */
const cm = library;

const LANGUAGES = {
  shell: cm.StreamLanguage.define(cm.shell),
  python: [cm.StreamLanguage.define(cm.python), cm.indentUnit.of('    ')],
};

const THEME = cm.EditorView.theme({
  '&': { maxHeight: 'min(60vh, 640px)' },
  '&.cm-focused': { outline: 'none' },
  '.cm-scroller': { font: 'var(--small)/20px var(--mono)' },
  '.cm-content': { minHeight: '176px', padding: '8px 0', caretColor: 'var(--text)' },
  '.cm-line': { padding: '0 8px' },
  '.cm-gutters': { background: 'var(--sunken)', color: 'var(--muted)', border: 'none' },
  '.cm-lineNumbers .cm-gutterElement': { minWidth: '32px', padding: '0 8px' },
  '.cm-activeLine': { background: 'none' },
  '&.cm-focused .cm-activeLine': { background: 'color-mix(in srgb, var(--accent) 6%, transparent)' },
  '.cm-specialChar, .tok-invalid': { color: 'var(--bad)' },
  '.tok-comment, .tok-meta': { color: 'var(--muted)' },
  '.tok-keyword': { color: 'light-dark(#8a3ab9, #d7a1f5)' },
  '.tok-string, .tok-string2': { color: 'var(--good)' },
  '.tok-number, .tok-atom, .tok-bool, .tok-propertyName': { color: 'var(--warn)' },
  '.tok-definition': { color: 'var(--accent)' },
});

/** @param {string} script */
function highlighting(script) {
  const language = languageOf(script);
  return language ? LANGUAGES[language] : [];
}

/** Type over a selection. Chromium would carry its colours over in inline styles, which the policy forbids. @param {InputEvent} event @param {any} view */
function replaceSelection({ inputType, data }, view) {
  if (inputType !== 'insertText' || !data || view.state.selection.main.empty) return false;
  view.dispatch(view.state.replaceSelection(data), { userEvent: 'input.type', scrollIntoView: true });
  return true;
}

/**
 * Put an editor into `host`. It lives in a shadow root, because there CodeMirror constructs its style sheet. Elsewhere it would
 * add a <style> element, which the Content-Security-Policy forbids.
 * @param {HTMLElement} host
 * @param {string} text
 * @param {(text: string) => void} onText gets what the user has written
 */
export function mount(host, text, onText) {
  const root = host.attachShadow({ mode: 'open' });
  const language = new cm.Compartment();
  const attributes = new cm.Compartment();
  let known = text; // the text that the form has
  let showing = false;
  const view = new cm.EditorView({
    root, parent: root, doc: text,
    extensions: [
      THEME, cm.lineNumbers(), cm.highlightActiveLine(), cm.highlightSpecialChars(), cm.history(), cm.indentOnInput(), cm.bracketMatching(),
      cm.syntaxHighlighting(cm.classHighlighter), language.of(highlighting(text)), attributes.of([]),
      cm.keymap.of([...cm.defaultKeymap, ...cm.historyKeymap, cm.indentWithTab]), cm.EditorView.domEventHandlers({ beforeinput: replaceSelection }),
      cm.EditorView.updateListener.of((/** @type {{docChanged: boolean}} */ update) => {
        if (update.docChanged && !showing) onText((known = view.state.doc.toString()));
      }),
    ],
  });
  // Somebody who only tabs through the form must not indent the script. A click or any other key makes Tab indent.
  view.contentDOM.addEventListener('focus', () => view.setTabFocusMode(Infinity));
  view.contentDOM.addEventListener('click', () => view.setTabFocusMode(false));
  return {
    /** @param {string} script @param {Record<string, string>} aria */
    show(script, aria) {
      showing = true;
      view.dispatch({
        changes: script === known ? [] : { from: 0, to: view.state.doc.length, insert: script },
        effects: [language.reconfigure(highlighting(script)), attributes.reconfigure(cm.EditorView.contentAttributes.of({ ...aria, tabindex: '0' }))],
      });
      showing = false;
      known = script;
    },
    /** @param {number} [at] where to put the cursor */
    focus(at) {
      if (at !== undefined) view.dispatch({ selection: { anchor: Math.min(at, view.state.doc.length) } });
      view.focus();
    },
    close: () => view.destroy(),
  };
}
