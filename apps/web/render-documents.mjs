/**
 * Adds the documentation to the dashboard's static export, so that every replica serves it at /docs without internet
 * access. The pages are plain HTML with relative links, so they also work below a reverse proxy's path prefix.
 */
import { cp, mkdir, readFile, writeFile } from 'node:fs/promises';
import path from 'node:path';
import { build } from 'esbuild';
import { readDocuments, stripCodeBlocks } from '../../scripts/lib/documents.mjs';
import { parseSections, renderPage } from './documents/layout.mjs';
import { extractTitle, renderMarkdown, toUrlPath } from './documents/markdown.mjs';
import { createSearchEntries } from './documents/search-entries.mjs';

const INDEX = 'docs/README.md';
const root = path.join(import.meta.dirname, '../..');
const out = path.join(import.meta.dirname, 'out');

// Design decisions are written for contributors, so replicas do not serve them.
const documents = new Map([...readDocuments('docs')].filter(([file]) => !file.startsWith('docs/decisions/')));
const sections = parseSections(documents.get(INDEX));
const searchEntries = [];

for (const [file, text] of documents) {
  const html = await writePage(file, file.replace(/README\.md$/, 'index.md').replace(/\.md$/, '.html'));
  // The index only repeats the titles of the other pages.
  if (file !== INDEX)
    searchEntries.push(...createSearchEntries({ url: urlBelowDocs(file), title: extractTitle(text), html }));
}
// The index is also served at /docs, without a trailing slash.
await writePage(INDEX, 'docs.html');
await writeOutput('docs/search.json', JSON.stringify(searchEntries));
await writeOutput('docs/titles.json', JSON.stringify(paletteEntries()));
await writeOutput('docs/documents.css', await styleSheet());
await build({
  entryPoints: [path.join(import.meta.dirname, 'documents/search.js')],
  outfile: path.join(out, 'docs/search.js'),
  bundle: true,
  minify: true,
  format: 'esm',
});

/** Renders a Markdown file to `target` and copies the files that it links to. Returns the HTML of the content. */
async function writePage(file, target) {
  const directory = path.posix.dirname(target);
  const { html, assets } = renderMarkdown({ file, documents, directory });
  for (const { source, copy } of assets) {
    // Only these directories are inputs of this build in turbo.json, so a copy of any other file could become stale.
    if (!/^(?:docs|deploy)\//.test(source))
      throw new Error(`${file} links to ${source}, which is outside docs/ and deploy/`);
    await cp(path.join(root, source), path.join(out, copy));
  }
  await writeOutput(target, renderPage({ file, title: extractTitle(documents.get(file)), html, sections, directory }));
  return html;
}

async function writeOutput(name, content) {
  const target = path.join(out, name);
  await mkdir(path.dirname(target), { recursive: true });
  await writeFile(target, content);
}

function urlBelowDocs(file) {
  return toUrlPath(file).slice('docs/'.length);
}

/** Lists the pages for the dashboard's command palette, which matches their titles and headings. */
function paletteEntries() {
  return [...documents]
    .filter(([file]) => !file.endsWith('README.md'))
    .map(([file, text]) => {
      const headings = [...stripCodeBlocks(text).matchAll(/^## (.*)$/gm)].map(([, heading]) =>
        heading.replaceAll('`', ''),
      );
      const keywords = file.startsWith('docs/reference/') ? 'reference' : headings.join(' ');
      return { path: urlBelowDocs(file), title: extractTitle(text), keywords };
    });
}

/** Prepends the dashboard's colors and fonts to the style sheets of the documentation. */
async function styleSheet() {
  const globals = await readFile(path.join(import.meta.dirname, 'src/app/globals.css'), 'utf8');
  const variables = globals.match(/--(?:color|font|shadow)-[a-z-]+: [^;*]+;/g) ?? [];
  const sheets = ['documents.css', 'navigation.css'].map((name) =>
    readFile(path.join(import.meta.dirname, 'documents', name), 'utf8'),
  );
  return [`:root {\n  ${variables.join('\n  ')}\n}`, ...(await Promise.all(sheets))].join('\n');
}
