// Fails if a document, a user-facing string, a comment, a test title, a name or a string value contains a term that
// terminology.md bans.
// Usage: node scripts/checks/terminology.mjs [PATH_PREFIX...]
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { readDocuments, readFiles } from '../lib/documents.mjs';
import { root } from '../lib/paths.mjs';
import {
  createTermFinder,
  parseWordList,
  passagesOfCode,
  passagesOfData,
  passagesOfMarkdown,
  passagesOfSource,
} from '../lib/terminology.mjs';

const WORD_LISTS = 'scripts/checks/terminology.md';
const SOURCE_FILE = /\.(?:[cm]?[jt]s|[jt]sx)$/;
const USER_FACING_SOURCE = /^(?:(?:apps|packages)\/[^/]+\/src|e2e\/src\/lab)\/.*\.tsx?$/;
const TEST_CODE = /\.test\.tsx?$|\/testing\//;

/** The design notes of the join protocol name its roles as the code does. */
const isAllowedInDocument = (path, term) => path.endsWith('/DESIGN.md') && term === 'joiner';

const prefixes = process.argv.slice(2);
const isSelected = ([path]) => prefixes.length === 0 || prefixes.some((prefix) => path.startsWith(prefix));
const wordLists = readFileSync(join(root, WORD_LISTS), 'utf8');
const findInText = createTermFinder(parseWordList(wordLists));
const findInCode = createTermFinder(parseWordList(wordLists, 'Words to avoid in code'));
const findInData = createTermFinder(parseWordList(wordLists, 'Words to avoid in data'));

const termsByFile = new Map();
for (const [path, source] of [...readFiles(SOURCE_FILE)].filter(isSelected)) {
  const isUserFacing = USER_FACING_SOURCE.test(path) && !TEST_CODE.test(path);
  const termsInStrings = isUserFacing ? passagesOfSource(path, source).flatMap(findInText) : [];
  const termsInData = isUserFacing ? passagesOfData(path, source).flatMap(findInData) : [];
  termsByFile.set(path, [...termsInStrings, ...termsInData, ...passagesOfCode(path, source).flatMap(findInCode)]);
}
for (const [path, markdown] of [...readDocuments()].filter(isSelected)) {
  if (path === 'STYLE.md' || path === WORD_LISTS) continue; // Both quote banned terms as examples.
  const terms = passagesOfMarkdown(markdown).flatMap(findInText);
  termsByFile.set(
    path,
    terms.filter(({ term }) => !isAllowedInDocument(path, term)),
  );
}

const problems = [...termsByFile].flatMap(([path, terms]) =>
  terms.map(({ line, term, replacement }) => `${path}:${line}: instead of "${term}", write: ${replacement}`),
);
for (const problem of problems) process.stdout.write(`${problem}\n`);
process.stdout.write(`${termsByFile.size} files, ${problems.length} banned terms. See ${WORD_LISTS}.\n`);
process.exitCode = problems.length > 0 ? 1 : 0;
