// Finds banned terms for `scripts/checks/terminology.mjs`. `terminology.md` next to it has three lists: "Word list"
// applies to documents and user-facing strings, "Words to avoid in code" to comments, test titles and names, and "Words
// to avoid in data" to property names and string values.
import { parseSync, Visitor } from 'oxc-parser';

/** A comment with this marker exempts its own line and the next line. */
const IGNORE_MARKER = 'terminology-ignore:';
const TEST_FUNCTIONS = new Set(['describe', 'it', 'test']);

/**
 * @typedef {{ banned: { term: string, replacement: string }[], allowed: string[] }} WordList
 * @typedef {{ line: number, text: string }} Passage `line` is the 1-based line on which `text` starts.
 */

/**
 * Reads the word list below `heading` from `terminology.md`. Banned terms are the code spans in the first column of
 * its table, and allowed phrases are the code spans in the paragraph that starts with "Allowed phrases".
 *
 * @returns {WordList}
 * @throws Error if the section is missing or lists no terms.
 */
export function parseWordList(markdown, heading = 'Word list') {
  const section = new RegExp(`^## ${heading}\\n([\\s\\S]*?)(?=^#)`, 'm').exec(`${markdown}\n#`)?.[1] ?? '';
  const codeSpans = (text) => [...text.matchAll(/`([^`]+)`/g)].map(([, span]) => span.replaceAll(/\s+/g, ' '));
  const rows = [...section.matchAll(/^\| (.+?) \| (.+?) \|$/gm)];
  const banned = rows.flatMap(([, terms, replacement]) => codeSpans(terms).map((term) => ({ term, replacement })));
  if (banned.length === 0) throw new Error(`terminology.md has no terms in its section "${heading}".`);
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
  return withoutIgnored(passages, source);
}

/**
 * Returns the text of a JavaScript or TypeScript file that developers read: its path, comments, test titles and the
 * names that it declares. Paths and names are split into words. Inline code, property names and imported names are not
 * included.
 *
 * @returns {Passage[]}
 */
export function passagesOfCode(path, source) {
  const { program, comments } = parseSync(path, source);
  const lineStarts = [0, ...[...source.matchAll(/\n/g)].map(({ index }) => index + 1)];
  const passages = [];
  const add = (start, text) => passages.push({ line: lineStarts.findLastIndex((offset) => offset <= start) + 1, text });
  const addNames = (...patterns) => {
    for (const { start, name } of patterns.flatMap(findBindings)) add(start, splitIntoWords(name));
  };
  const addSignature = ({ id, params = [] }) => addNames(id, ...params);
  new Visitor({
    VariableDeclarator: addSignature,
    FunctionDeclaration: addSignature,
    FunctionExpression: addSignature,
    ArrowFunctionExpression: addSignature,
    ClassDeclaration: addSignature,
    TSTypeAliasDeclaration: addSignature,
    TSInterfaceDeclaration: addSignature,
    TSFunctionType: addSignature,
    TSMethodSignature: addSignature,
    CatchClause: ({ param }) => addNames(param),
    CallExpression: ({ callee, arguments: [title] }) => {
      if (title === undefined || !isTestFunction(callee)) return;
      const text = title.quasis?.map(({ value }) => value.raw).join('_') ?? title.value;
      if (typeof text === 'string') add(title.start, blankInlineCode(text));
    },
  }).visit(program);
  for (const { start, text } of joinComments(comments, source)) add(start, blankInlineCode(text));
  return [{ line: 1, text: splitIntoWords(path) }, ...withoutIgnored(passages, source)];
}

/**
 * Returns the property names and the string values of a JavaScript or TypeScript file, split into words. A value is a
 * string without spaces, such as a phase, a job kind or an etcd key. Import paths and command-line options are not
 * included.
 *
 * @returns {Passage[]}
 */
export function passagesOfData(path, source) {
  const passages = [];
  const lineStarts = [0, ...[...source.matchAll(/\n/g)].map(({ index }) => index + 1)];
  const add = (start, name) => {
    if (typeof name !== 'string' || /\s|^\.\.?\/|^[@-]/.test(name)) return;
    passages.push({ line: lineStarts.findLastIndex((offset) => offset <= start) + 1, text: splitIntoWords(name) });
  };
  const addKey = ({ key, computed }) => computed || add(key.start, key.name);
  new Visitor({
    Property: addKey,
    PropertyDefinition: addKey,
    TSPropertySignature: addKey,
    Literal: ({ start, value }) => add(start, value),
    TemplateLiteral: ({ start, quasis }) => add(start, quasis.map(({ value }) => value.raw).join('_')),
  }).visit(parseSync(path, source).program);
  return withoutIgnored(passages, source);
}

/**
 * Returns the text of a Markdown file without inline code and link targets. Code blocks stay, because they show
 * comments and sample output.
 *
 * @returns {Passage[]}
 */
export function passagesOfMarkdown(markdown) {
  return [{ line: 1, text: blankInlineCode(markdown).replaceAll(/\]\([^)]*\)/g, blank) }];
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

/** Replaces text with underscores but keeps its line breaks, so that line numbers stay correct. */
function blank(text) {
  return text.replaceAll(/[^\n]/g, '_');
}

function blankInlineCode(text) {
  return text.replaceAll(/(?<!`)`[^`]+`(?!`)/g, blank);
}

function withoutIgnored(passages, source) {
  const lines = source.split('\n');
  return passages.filter(({ line }) => !`${lines[line - 2]}${lines[line - 1]}`.includes(IGNORE_MARKER));
}

/** Splits a path or an identifier in any letter case into words: `readVMState` becomes "read VM State". */
function splitIntoWords(name) {
  return (name.match(/[A-Z]+(?![a-z])|[A-Z]?[a-z]+/g) ?? []).join(' ');
}

/** Returns the identifiers that a binding pattern declares, except shorthand properties such as `{ name }`. */
function findBindings(pattern) {
  switch (pattern?.type) {
    case 'Identifier':
      return [pattern];
    case 'ObjectPattern':
      return pattern.properties.filter(({ shorthand }) => !shorthand).flatMap(findBindings);
    case 'ArrayPattern':
      return pattern.elements.flatMap(findBindings);
    case 'Property':
      return findBindings(pattern.value);
    case 'AssignmentPattern':
      return findBindings(pattern.left);
    case 'RestElement':
      return findBindings(pattern.argument);
    default:
      return [];
  }
}

/** Recognizes `it`, `test` and `describe`, including chains such as `it.skipIf(condition).each(cases)`. */
function isTestFunction(callee) {
  if (callee.type === 'MemberExpression') return isTestFunction(callee.object);
  if (callee.type === 'CallExpression') return isTestFunction(callee.callee);
  return TEST_FUNCTIONS.has(callee.name);
}

/** Joins comments on consecutive lines and removes their markers, so that a phrase can span a line break. */
function joinComments(comments, source) {
  const paragraphs = [];
  for (const { start, end, value } of comments) {
    const text = value.replaceAll(/^[ \t]*\*/gm, '');
    const previous = paragraphs.at(-1);
    if (previous !== undefined && /^\n[ \t]*$/.test(source.slice(previous.end, start))) {
      previous.text += `\n${text}`;
      previous.end = end;
    } else {
      paragraphs.push({ start, end, text });
    }
  }
  return paragraphs;
}
