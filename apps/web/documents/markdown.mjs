/** Converts the Markdown of a documentation page to HTML. */
import path from 'node:path';
import { Marked } from 'marked';
import { findAnchors } from '../../../scripts/lib/documents.mjs';

/** Escapes text for use in HTML content and double-quoted attributes. */
export function escapeHtml(text) {
  return text.replaceAll('&', '&amp;').replaceAll('<', '&lt;').replaceAll('>', '&gt;').replaceAll('"', '&quot;');
}

/** Returns the top-level heading of a page as plain text. */
export function extractTitle(markdown) {
  return /^# (.*)$/m.exec(markdown)?.[1].replaceAll('`', '') ?? 'Documentation';
}

/** Returns the URL path of a page: `docs/guides/jobs.md` is `docs/guides/jobs`, and `docs/README.md` is `docs/`. */
export function toUrlPath(file) {
  return file.replace(/(?:README)?\.md$/, '');
}

/** Returns the relative URL from a directory of the export to a URL path. A trailing slash is preserved. */
export function relativeUrl(directory, urlPath) {
  const relative = path.posix.relative(directory, urlPath) || '.';
  return urlPath.endsWith('/') ? `${relative}/` : relative;
}

/**
 * Renders the content of one page.
 *
 * @param {object} page
 * @param {string} page.file Path of the Markdown file in the repository.
 * @param {Map<string, string>} page.documents The Markdown of all served pages, by path.
 * @param {string} page.directory Directory of the HTML file in the export. Links are relative to this directory.
 * @returns {{ html: string, assets: { source: string, copy: string }[] }} `assets` lists the images and example files
 *   that the caller must copy into the export.
 */
export function renderMarkdown({ file, documents, directory }) {
  const markdown = documents.get(file);
  const anchors = findAnchors(markdown);
  const rowIds = new Set();
  const assets = [];

  /** Returns null for a Markdown file that is not served. */
  const resolve = (target) => {
    if (/^(?:https?:|#)/.test(target)) return target;
    const [name, anchor] = target.split('#');
    const source = path.posix.join(path.posix.dirname(file), name);
    const fragment = anchor === undefined ? '' : `#${anchor}`;
    if (documents.has(source)) return relativeUrl(directory, toUrlPath(source)) + fragment;
    if (source.endsWith('.md')) return null;
    const copy = source.startsWith('docs/') ? source : `docs/files/${path.posix.basename(source)}`;
    assets.push({ source, copy });
    return relativeUrl(directory, copy) + fragment;
  };

  const renderer = {
    heading({ tokens, depth }) {
      const anchor = anchors.shift();
      return `<h${depth} id="${depth === 1 ? 'top' : anchor}">${this.parser.parseInline(tokens)}</h${depth}>\n`;
    },
    link({ href, tokens, raw }) {
      // A bare URL in the text is an example, so it does not become a link.
      const url = raw.startsWith('[') ? resolve(href) : null;
      const label = this.parser.parseInline(tokens);
      return url === null ? label : `<a href="${escapeHtml(url)}">${label}</a>`;
    },
    image({ href, text }) {
      // The link lets readers with a small screen open the image at full size.
      const url = escapeHtml(resolve(href));
      return `<a href="${url}"><img src="${url}" alt="${escapeHtml(text)}"></a>`;
    },
    code: ({ text }) => `<pre tabindex="0"><code>${escapeHtml(text)}</code></pre>\n`,
    html: () => '',
    table(table) {
      return renderTable(table, this.parser, rowIds);
    },
  };
  return { html: new Marked({ renderer }).parse(markdown), assets };
}

/** The first row that starts with an error code gets that code as its ID, for links such as `errors#NO_QUORUM`. */
function renderTable({ header, rows }, parser, rowIds) {
  const renderCell = (cell, tag, label = '') => {
    const alignment = cell.align ? ` class="${cell.align}"` : '';
    const dataLabel = label === '' ? '' : ` data-label="${escapeHtml(label)}"`;
    return `<${tag}${alignment}${dataLabel}>${parser.parseInline(cell.tokens)}</${tag}>`;
  };
  const body = rows.map((cells) => {
    const code = /^`([A-Z][A-Z0-9_]+)`/.exec(cells[0].text)?.[1];
    const id = code === undefined || rowIds.has(code) ? '' : ` id="${code}"`;
    rowIds.add(code);
    return `<tr${id}>${cells.map((cell, column) => renderCell(cell, 'td', header[column].text)).join('')}</tr>`;
  });
  const headCells = header.map((cell) => renderCell(cell, cell.text === '' ? 'td' : 'th'));
  const head = header.some((cell) => cell.text !== '') ? `<thead><tr>${headCells.join('')}</tr></thead>` : '';
  return `<table>${head}<tbody>${body.join('\n')}</tbody></table>\n`;
}
