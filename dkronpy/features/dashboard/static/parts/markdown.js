// Text in Markdown as elements. HTML in it is shown as text, and images as links, because the page loads nothing from other sites.
import { lexer } from '../vendor/marked.js';
import { html, useMemo } from '../lib.js';
import { addressIn, Outward } from './outward.js';

const PROTOCOLS = ['http:', 'https:', 'mailto:'];

export function Markdown({ text }) {
  return html`<div class="prose">${useMemo(() => all(lexer(text)), [text])}</div>`;
}

const all = (tokens) => tokens.map((token) => (ELEMENTS[token.type] ?? plain)(token));
const plain = ({ tokens, text = '', raw }) => (tokens ? all(tokens) : text || raw);
const link = ({ href: to, tokens, text }) => {
  const address = addressIn(to, PROTOCOLS);
  const words = tokens?.length ? all(tokens) : text || to;
  return address ? html`<${Outward} to=${address}>${words}<//>` : html`<span>${words}</span>`;
};

/** The direction of a text's first letter. dir="auto" can't tell it for an element whose paragraphs have their own. */
const directionOf = (text) => (/^\P{L}*[\p{sc=Arabic}\p{sc=Hebrew}\p{sc=Syriac}\p{sc=Thaana}\p{sc=Nko}]/u.test(text) ? 'rtl' : 'ltr');

/** What each kind of token becomes. Others are shown as their text. */
const ELEMENTS = {
  space: () => null,
  def: () => null,
  heading: ({ depth, tokens }) => html`<h3 dir="auto" class=${depth > 2 ? 'minor' : ''}>${all(tokens)}</h3>`,
  paragraph: ({ tokens }) => html`<p dir="auto">${all(tokens)}</p>`,
  blockquote: ({ text, tokens }) => html`<blockquote dir=${directionOf(text)}>${all(tokens)}</blockquote>`,
  code: ({ text }) => html`<pre tabindex="0">${text}</pre>`,
  hr: () => html`<hr />`,
  list: ({ ordered, start, items }) => (ordered ? html`<ol start=${start || 1}>${items.map(item)}</ol>` : html`<ul>${items.map(item)}</ul>`),
  table: ({ header, rows }) => html`<div class="scroll" tabindex="0"><table class="table"><thead><tr>${header.map((cell) => html`<th scope="col">${all(cell.tokens)}</th>`)}</tr></thead>
    <tbody>${rows.map((row) => html`<tr>${row.map((cell) => html`<td>${all(cell.tokens)}</td>`)}</tr>`)}</tbody></table></div>`,
  checkbox: ({ checked }) => (checked ? '☑ ' : '☐ '),
  strong: ({ tokens }) => html`<strong>${all(tokens)}</strong>`,
  em: ({ tokens }) => html`<em>${all(tokens)}</em>`,
  del: ({ tokens }) => html`<del>${all(tokens)}</del>`,
  codespan: ({ text }) => html`<code>${text}</code>`,
  br: () => html`<br />`,
  html: ({ raw }) => raw,
  link,
  image: link,
};

function item({ text, tokens }) {
  return html`<li dir=${directionOf(text)}>${all(tokens)}</li>`;
}
