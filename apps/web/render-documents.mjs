/**
 * Adds the documents of the repository to the export, so that each replica serves them below /docs: a host without the internet has them, too. Pages of
 * plain HTML in the colours of the dashboard, with relative links alone.
 */
import { cp, mkdir, readFile, writeFile } from 'node:fs/promises';
import path from 'node:path';
import { Marked } from 'marked';
import { anchorsOf, readDocuments } from '../../scripts/lib/documents.mjs';

const root = path.join(import.meta.dirname, '../..');
const out = path.join(import.meta.dirname, 'out');
/** Those about the code are for readers of the code. */
const documents = new Map([...readDocuments('docs')].filter(([file]) => !file.startsWith('docs/decisions/')));

await mkdir(path.join(out, 'docs'), { recursive: true });
await writeFile(path.join(out, 'docs/documents.css'), await styleSheet());
for (const [file, text] of documents) {
  const target = path.join(out, pageOf(file));
  await mkdir(path.dirname(target), { recursive: true });
  await writeFile(target, await render({ file, text, from: path.posix.dirname(file) }));
}
// The same list under the address without a slash at its end.
await writeFile(path.join(out, 'docs.html'), await render({ file: 'docs/README.md', text: documents.get('docs/README.md'), from: '.' }));
// For the palette: each by its title, and found by its chapters too.
const titles = [...documents]
  .filter(([file]) => /^docs\/[a-z-]+\/(?!README)/.test(file))
  .map(([file, text]) => {
    const [title, ...chapters] = [...text.replace(/^```.*?^```/gms, '').matchAll(/^##? (.*)$/gm)].map(([, name]) => name.replaceAll('`', ''));
    return { path: file.slice('docs/'.length, -'.md'.length), title, words: file.includes('/reference/') ? 'reference' : chapters.join(' ') };
  });
await writeFile(path.join(out, 'docs/titles.json'), JSON.stringify(titles));

/** docs/getting-started/add-replicas.md → docs/getting-started/add-replicas.html */
function pageOf(file) {
  return file.replace(/README\.md$/, 'index.html').replace(/\.md$/, '.html');
}

/** `from`: the directory that the address of the page is in. */
async function render({ file, text, from }) {
  const ids = new Set();
  const anchors = anchorsOf(text);
  const to = (place) => path.posix.relative(from, place) || '.';
  const linked = [];

  /** Null: the page has nothing there to lead to. */
  const addressOf = (target) => {
    if (/^(?:https?:|#)/.test(target)) return target;
    const [name, anchor] = target.split('#');
    const place = path.posix.normalize(path.posix.join(path.posix.dirname(file), name));
    const end = anchor === undefined ? '' : `#${anchor}`;
    if (documents.has(place)) return `${to(pageOf(place).replace(/(?:index)?\.html$/, ''))}${place.endsWith('README.md') ? '/' : ''}${end}`;
    if (place.endsWith('.md') || name === '') return null;
    const copy = place.startsWith('docs/') ? place : `docs/files/${path.posix.basename(place)}`;
    linked.push([place, copy]);
    return `${to(copy)}${end}`;
  };
  const cell = (parser, one, { tag, label = '' }) => {
    const attributes = `${one.align ? ` class="${one.align}"` : ''}${label ? ` data-label="${asText(label)}"` : ''}`;
    return `<${tag}${attributes}>${parser.parseInline(one.tokens)}</${tag}>`;
  };

  const marked = new Marked({
    renderer: {
      heading({ tokens, depth }) {
        return `<h${depth} id="${depth === 1 ? 'top' : anchors[headings++]}">${this.parser.parseInline(tokens)}</h${depth}>\n`;
      },
      link({ href, tokens, raw }) {
        // What merely looks like an address is an example.
        const address = raw.startsWith('[') ? addressOf(href) : null;
        const inner = this.parser.parseInline(tokens);
        return address === null ? inner : `<a href="${asText(address)}">${inner}</a>`;
      },
      image({ href, text: alternative }) {
        return `<img src="${asText(addressOf(href))}" alt="${asText(alternative)}">`;
      },
      code({ text: code }) {
        return `<pre tabindex="0"><code>${asText(code)}</code></pre>\n`;
      },
      html: () => '',
      /** A row about a code can be led to by it: errors#NO_QUORUM. */
      table({ header, rows }) {
        const body = rows.map((cells) => {
          const [, code] = /^`([A-Z][A-Z0-9_]+)`/.exec(cells[0].text) ?? [];
          const id = code === undefined || ids.has(code) ? '' : ` id="${code}"`;
          ids.add(code);
          return `<tr${id}>${cells.map((one, index) => cell(this.parser, one, { tag: 'td', label: header[index].text })).join('')}</tr>`;
        });
        const head = header.some((one) => one.text !== '')
          ? `<thead><tr>${header.map((one) => cell(this.parser, one, { tag: one.text === '' ? 'td' : 'th' })).join('')}</tr></thead>`
          : '';
        return `<table>${head}<tbody>${body.join('\n')}</tbody></table>\n`;
      },
    },
  });
  let headings = 0;
  const title = /^# (.*)$/m.exec(text)?.[1].replaceAll('`', '') ?? 'Documents';
  headings = anchors.length > 0 && /^# /m.test(text) ? 1 : 0;
  const content = marked.parse(text);
  for (const [from_, copy] of linked) await cp(path.join(root, from_), path.join(out, copy));
  const chapters = [...content.matchAll(/<h2 id="([^"]+)">(.*?)<\/h2>/g)].map(
    ([, id, name]) => `<li><a href="#${id}">${name.replace(/<\/?a[^>]*>/g, '')}</a></li>`,
  );
  return `<!doctype html>
<html lang="en">
<head>
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta name="robots" content="noindex">
<title>${asText(title)} · Quorate</title>
<script src="${to('early.js')}" data-for="documents"></script>
<link rel="icon" href="${to('icon.svg')}">
<link rel="stylesheet" href="${to('docs/documents.css')}">
</head>
<body>
<header><nav aria-label="Documents"><a href="${to('docs')}/">Documents</a> <a href="${to('docs/troubleshooting')}/">Troubleshooting</a> <a href="${to('.')}/">Dashboard</a></nav></header>
<main id="main">
${chapters.length > 3 ? content.replace('</h1>\n', `</h1>\n<nav class="chapters" aria-label="On this page"><ul>${chapters.join('')}</ul></nav>\n`) : content}</main>
</body>
</html>
`;
}

function asText(text) {
  return text.replaceAll('&', '&amp;').replaceAll('<', '&lt;').replaceAll('>', '&gt;').replaceAll('"', '&quot;');
}

/** The palette is that of the dashboard. */
async function styleSheet() {
  const globals = await readFile(path.join(import.meta.dirname, 'src/app/globals.css'), 'utf8');
  const palette = globals.match(/--(?:color|font)-[a-z-]+: [^;*]+;/g) ?? [];
  return `:root {\n  ${palette.join('\n  ')}\n}\n${await readFile(path.join(import.meta.dirname, 'documents.css'), 'utf8')}`;
}
