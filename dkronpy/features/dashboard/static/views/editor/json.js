// The draft as editable JSON.
import { html, useEffect, useRef, useState } from '../../lib.js';
import { Card } from '../../parts/page.js';

/** Keep the text of numbers such as 1.10. The server takes text for a number. */
const asWritten = (key, value, context) => (typeof value === 'number' && context?.source && context.source !== String(value) ? context.source : value);

export function Json({ draft, onDraft }) {
  const [text, setText] = useState(JSON.stringify(draft, null, 2));
  const [fault, setFault] = useState('');
  const element = useRef(null);
  useEffect(() => {
    if (document.activeElement === element.current) return;
    setText(JSON.stringify(draft, null, 2));
    setFault('');
  }, [draft]);
  const type = (event) => {
    setText(event.target.value);
    try {
      const read = JSON.parse(event.target.value, asWritten);
      if (read === null || typeof read !== 'object' || Array.isArray(read)) throw new Error('a job is an object: {…}');
      onDraft(read);
      setFault('');
    } catch (error) {
      setFault(error.message);
    }
  };
  return html`<${Card} title="JSON">
    <textarea ref=${element} class="input" rows="28" spellcheck="false" aria-label="JSON" aria-invalid=${fault ? 'true' : undefined}
      aria-describedby="json-fault" value=${text} onInput=${type}></textarea>
    <p id="json-fault" class="small error" role="status">${fault}</p>
  <//>`;
}
