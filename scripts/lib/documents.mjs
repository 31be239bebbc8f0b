// Reads the repository's Markdown files and extracts their headings, links and code blocks. The documentation tests and
// the terminology check use these functions.
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { root } from './paths.mjs';

const skipped = new Set(['node_modules', 'dist', 'out', '.next', '.turbo', '.quorate', '.git']);
const fenced = /^```(\S*)[^\S\n]*([^\n]*)\n([\s\S]*?)^```$/gm;

/**
 * Reads every Markdown file below `dir`.
 *
 * @returns {Map<string, string>} The text of each file, by its path relative to the repository.
 */
export function readDocuments(dir = '') {
  return readFiles(/\.md$/, dir);
}

/**
 * Reads every file below `dir` whose name matches `namePattern`, except dependencies and build output.
 *
 * @returns {Map<string, string>} The text of each file, by its path relative to the repository.
 */
export function readFiles(namePattern, dir = '') {
  const files = new Map();
  for (const entry of readdirSync(join(root, dir), { withFileTypes: true }).sort((a, b) =>
    a.name < b.name ? -1 : 1,
  )) {
    const path = dir === '' ? entry.name : `${dir}/${entry.name}`;
    if (entry.isDirectory() && !skipped.has(entry.name))
      for (const [nestedPath, text] of readFiles(namePattern, path)) files.set(nestedPath, text);
    if (entry.isFile() && namePattern.test(entry.name)) files.set(path, readFileSync(join(root, path), 'utf8'));
  }
  return files;
}

/**
 * Returns the fenced code blocks. `note` is the text after the language, such as "run", and `line` is the line number
 * of the opening fence.
 */
export function findCodeBlocks(text) {
  return [...text.matchAll(fenced)].map(({ 1: language, 2: note, 3: body, index }) => ({
    language,
    note: note.trim(),
    text: body,
    line: text.slice(0, index).split('\n').length,
  }));
}

/** The page that maps the commands of other products to Quorate's. Its tables contain complete commands. */
export const COMING_FROM_PAGE = 'docs/reference/coming-from.md';

/** Returns the `quorate` and `quorated` commands in the cells of all tables. */
export function findTableCommands(text) {
  const rows = stripCodeBlocks(text).match(/^\|.*/gm) ?? [];
  return rows.flatMap((row) =>
    [...row.matchAll(/`(quorated? [^`]+)`/g)].map(([, typed]) => typed.replaceAll('\\|', '|')),
  );
}

/** Returns the text without its fenced code blocks. */
export function stripCodeBlocks(text) {
  return text.replace(fenced, '');
}

/** Returns the anchor that GitHub generates for a heading. */
export function toAnchor(heading) {
  return heading
    .replace(/\[([^\]]*)\]\([^)]*\)/g, '$1')
    .toLowerCase()
    .replace(/[^\p{L}\p{N}\s_-]/gu, '')
    .trim()
    .replace(/\s/g, '-');
}

/** Returns the anchors of all headings. As on GitHub, duplicates get the suffixes "-1", "-2" and so on. */
export function findAnchors(text) {
  const countByAnchor = new Map();
  return [...stripCodeBlocks(text).matchAll(/^#{1,6} (.*)$/gm)].map(([, heading]) => {
    const anchor = toAnchor(heading);
    const duplicates = countByAnchor.get(anchor) ?? 0;
    countByAnchor.set(anchor, duplicates + 1);
    return duplicates === 0 ? anchor : `${anchor}-${duplicates}`;
  });
}

/** Returns the targets of all links and images outside code. */
export function findLinks(text) {
  return [
    ...stripCodeBlocks(text)
      .replace(/`[^`\n]*`/g, '')
      .matchAll(/\]\(([^)\s]+)\)/g),
  ].map(([, target]) => target);
}
