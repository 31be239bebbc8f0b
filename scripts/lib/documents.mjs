// The documents of the repository as text: which there are, their headings, links and blocks of code. What is checked, run and served goes by this.
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { root } from './paths.mjs';

const skipped = new Set(['node_modules', 'dist', 'out', '.next', '.turbo', '.quorate', '.git']);
const fenced = /^```(\S*)[^\S\n]*([^\n]*)\n([\s\S]*?)^```$/gm;

/** @returns {Map<string, string>} the text of every Markdown file below `dir`, by path relative to the repository */
export function readDocuments(dir = '') {
  const found = new Map();
  for (const entry of readdirSync(join(root, dir), { withFileTypes: true }).sort((a, b) =>
    a.name < b.name ? -1 : 1,
  )) {
    const path = dir === '' ? entry.name : `${dir}/${entry.name}`;
    if (entry.isDirectory() && !skipped.has(entry.name))
      for (const [below, text] of readDocuments(path)) found.set(below, text);
    if (entry.isFile() && entry.name.endsWith('.md')) found.set(path, readFileSync(join(root, path), 'utf8'));
  }
  return found;
}

/** Blocks between fences: language, what stands behind it ("run"), text, and the line of the first fence. */
export function blocksOf(text) {
  return [...text.matchAll(fenced)].map(({ 1: language, 2: note, 3: body, index }) => ({
    language,
    note: note.trim(),
    text: body,
    line: text.slice(0, index).split('\n').length,
  }));
}

/** What is not between fences. */
export function proseOf(text) {
  return text.replace(fenced, '');
}

/** The anchor of a heading, as GitHub makes it. */
export function anchorOf(heading) {
  return heading
    .replace(/\[([^\]]*)\]\([^)]*\)/g, '$1')
    .toLowerCase()
    .replace(/[^\p{L}\p{N}\s_-]/gu, '')
    .trim()
    .replace(/\s/g, '-');
}

/** Anchors of all headings; the second of one name ends in "-1". */
export function anchorsOf(text) {
  const seen = new Map();
  return [...proseOf(text).matchAll(/^#{1,6} (.*)$/gm)].map(([, heading]) => {
    const anchor = anchorOf(heading);
    const before = seen.get(anchor) ?? 0;
    seen.set(anchor, before + 1);
    return before === 0 ? anchor : `${anchor}-${before}`;
  });
}

/** Where the links and pictures of a text lead. */
export function linksOf(text) {
  return [
    ...proseOf(text)
      .replace(/`[^`\n]*`/g, '')
      .matchAll(/\]\(([^)\s]+)\)/g),
  ].map(([, target]) => target);
}
