/** The layout of a documentation page: header with search, sidebar and table of contents. */
import { escapeHtml, relativeUrl, toUrlPath } from './markdown.mjs';

const MIN_HEADINGS_FOR_CONTENTS = 4;

/**
 * Reads the sidebar's structure from docs/README.md, so that the index and the sidebar cannot disagree.
 * Each `##` heading is a section, each `###` heading is a group, and each list item that starts with a link is a page.
 *
 * @returns {{ title: string, groups: { title: string | null, pages: { title: string, file: string }[] }[] }[]}
 */
export function parseSections(index) {
  const sections = [];
  for (const line of index.split('\n')) {
    const link = /^- \[(.+?)\]\((\S+?\.md)\)/.exec(line);
    if (line.startsWith('## ')) {
      sections.push({ title: line.slice('## '.length), groups: [{ title: null, pages: [] }] });
    } else if (line.startsWith('### ')) {
      sections.at(-1).groups.push({ title: line.slice('### '.length), pages: [] });
    } else if (link !== null) {
      const group = sections.at(-1)?.groups.at(-1);
      group?.pages.push({ title: link[1], file: `docs/${link[2]}` });
    }
  }
  return sections;
}

/** Returns a complete HTML page. `directory` is the directory of that page in the export. */
export function renderPage({ file, title, html, sections, directory }) {
  const urlOf = (urlPath) => relativeUrl(directory, urlPath);
  return `<!doctype html>
<html lang="en">
<head>
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta name="robots" content="noindex">
<title>${escapeHtml(title)} · Quorate</title>
<script src="${urlOf('early.js')}" data-for="documents"></script>
<script type="module" src="${urlOf('docs/search.js')}"></script>
<link rel="icon" href="${urlOf('icon.svg')}">
<link rel="stylesheet" href="${urlOf('docs/documents.css')}">
</head>
<body>
<header>
<a class="home" href="${urlOf('docs/')}">Quorate documentation</a>
<form id="search" role="search">
<input type="search" aria-label="Search the documentation" aria-keyshortcuts="/" placeholder="Search (press /)" autocomplete="off" spellcheck="false">
<div class="results" hidden><p role="status"></p><ol aria-label="Search results"></ol></div>
</form>
<a class="to-sidebar" href="#sidebar">All pages</a>
<a href="${urlOf('./')}">Dashboard</a>
</header>
<main id="main">
${withContents(html)}</main>
<nav id="sidebar" aria-label="Documentation">
${sections.map((section) => renderSection(section, file, urlOf)).join('\n')}
</nav>
</body>
</html>
`;
}

/** Renders one section of the sidebar. Only the section of the current page is expanded. */
function renderSection({ title, groups }, currentFile, urlOf) {
  const renderLink = (page) => {
    const current = page.file === currentFile ? ' aria-current="page"' : '';
    return `<a href="${urlOf(toUrlPath(page.file))}"${current}>${escapeHtml(page.title)}</a>`;
  };
  const pages = groups.flatMap((group) => group.pages);
  if (pages.length === 1) return renderLink(pages[0]);

  const lists = groups
    .filter((group) => group.pages.length > 0)
    .map((group) => {
      const label = group.title === null ? '' : `<p>${escapeHtml(group.title)}</p>`;
      return `${label}<ul>${group.pages.map((page) => `<li>${renderLink(page)}</li>`).join('')}</ul>`;
    });
  const open = pages.some((page) => page.file === currentFile) ? ' open' : '';
  return `<details${open}><summary>${escapeHtml(title)}</summary>${lists.join('')}</details>`;
}

/** Inserts a table of contents below the title of a long page. */
function withContents(html) {
  const items = [...html.matchAll(/<h2 id="([^"]+)">(.*?)<\/h2>/g)].map(([, id, heading]) => {
    return `<li><a href="#${id}">${heading.replace(/<\/?a[^>]*>/g, '')}</a></li>`;
  });
  if (items.length < MIN_HEADINGS_FOR_CONTENTS) return html;
  return html.replace(
    '</h1>\n',
    () => `</h1>\n<nav class="contents" aria-label="On this page"><ul>${items.join('')}</ul></nav>\n`,
  );
}
