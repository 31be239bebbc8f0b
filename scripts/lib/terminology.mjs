// Finds banned terms in user-facing text. The word list is the section "Word list" of STYLE.md.
import { parseSync, Visitor } from 'oxc-parser';

/** A comment with this marker exempts its own line and the next line. */
const IGNORE_MARKER = 'terminology-ignore:';

/**
 * @typedef {{ banned: { term: string, replacement: string }[], allowed: string[] }} WordList
 * @typedef {{ line: number, text: string }} Passage `line` is the 1-based line on which `text` starts.
 */

/**
 * Reads the word list from the text of STYLE.md. Banned terms are the code spans in the first column of its table, and
 * allowed phrases are the code spans in the paragraph that starts with "Allowed phrases".
 *
 * @returns {WordList}
 * @throws Error if the section is missing or lists no terms.
 */
export function parseWordList(styleGuide) {
  const section = /^### Word list\n([\s\S]*?)(?=^#)/m.exec(styleGuide)?.[1] ?? '';
  const codeSpans = (text) => [...text.matchAll(/`([^`]+)`/g)].map(([, span]) => span.replaceAll(/\s+/g, ' '));
  const rows = [...section.matchAll(/^\| (.+?) \| (.+?) \|$/gm)];
  const banned = rows.flatMap(([, terms, replacement]) => codeSpans(terms).map((term) => ({ term, replacement })));
  if (banned.length === 0) throw new Error('STYLE.md has no terms in its section "Word list".');
  const allowed = codeSpans(/^Allowed phrases[\s\S]*?\n\n/m.exec(section)?.[0] ?? '');
  return { banned, allowed };
}

/**
 * Returns the text that a JavaScript or TypeScript file may show to users: JSX text, and string or template literals
 * that contain a space or start with a capitalized word. Comments and identifiers are not included.
 *
 * @returns {Passage[]}
 */
export function passagesOfSource(path, source) {
  const passages = [];
  const add = (start, text) => passages.push({ line: source.slice(0, start).split('\n').length, text });
  const isProse = (text) => / |^[A-Z][a-z]+$/.test(text);
  new Visitor({
    JSXText: ({ start, value }) => /\w/.test(value) && add(start, value),
    Literal: ({ start, value }) => typeof value === 'string' && isProse(value) && add(start, value),
    TemplateLiteral: ({ start, quasis }) => {
      const text = quasis.map(({ value }) => value.raw).join('_');
      if (isProse(text)) add(start, text);
    },
  }).visit(parseSync(path, source).program);
  const lines = source.split('\n');
  return passages.filter(({ line }) => !`${lines[line - 2]}${lines[line - 1]}`.includes(IGNORE_MARKER));
}

/**
 * Returns the text of a Markdown file without inline code and link targets. Code blocks stay, because they show
 * comments and sample output.
 *
 * @returns {Passage[]}
 */
export function passagesOfMarkdown(markdown) {
  const blank = (text) => text.replaceAll(/[^\n]/g, '_');
  return [{ line: 1, text: markdown.replaceAll(/(?<!`)`[^`]+`(?!`)|\]\([^)]*\)/g, blank) }];
}

/**
 * Returns a function that lists the banned terms in a passage. Terms match in any letter case and across line breaks.
 * They do not match inside a name such as a path, flag or configuration key, or as a quoted single word.
 *
 * @param {WordList} wordList
 * @returns {(passage: Passage) => { line: number, term: string, replacement: string }[]}
 */
export function createTermFinder({ banned, allowed }) {
  const alternatives = [...allowed, ...banned.map(({ term }) => term)].toSorted((a, b) => b.length - a.length);
  const pattern = new RegExp(
    `(?<![\\w/.=:"-])(?:${alternatives.join('|').replaceAll(' ', '\\s+')})(?![\\w/=-]|[.:]\\w)`,
    'gi',
  );
  const replacements = new Map(banned.map(({ term, replacement }) => [term.toLowerCase(), replacement]));
  return ({ line, text }) =>
    [...text.matchAll(pattern)].flatMap(({ 0: match, index }) => {
      const term = match.toLowerCase().replaceAll(/\s+/g, ' ');
      const replacement = replacements.get(term);
      return replacement === undefined
        ? []
        : [{ line: line + text.slice(0, index).split('\n').length - 1, term, replacement }];
    });
}
