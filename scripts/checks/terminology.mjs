// Fails if user-facing text contains a term that the word list in STYLE.md bans.
// Usage: node scripts/checks/terminology.mjs [PATH_PREFIX...]
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { readDocuments } from '../lib/documents.mjs';
import { root } from '../lib/paths.mjs';
import { readSources } from '../lib/read-sources.mjs';
import { createTermFinder, parseWordList, passagesOfMarkdown, passagesOfSource } from '../lib/terminology.mjs';

const USER_FACING_SOURCE = /^(?:apps|packages|e2e\/src\/lab)\//;
const TEST_CODE = /\.test\.tsx?$|\/testing\//;
const USER_FACING_DOCUMENT = /^(?:README|SECURITY|CHANGELOG)\.md$|^deploy\/|^docs\/(?!decisions\/)/;

const prefixes = process.argv.slice(2);
const isSelected = (path) => prefixes.length === 0 || prefixes.some((prefix) => path.startsWith(prefix));
const findTerms = createTermFinder(parseWordList(readFileSync(join(root, 'STYLE.md'), 'utf8')));

const passagesByFile = new Map();
for (const [path, source] of readSources()) {
  if (isSelected(path) && USER_FACING_SOURCE.test(path) && !TEST_CODE.test(path))
    passagesByFile.set(path, passagesOfSource(path, source));
}
for (const [path, markdown] of readDocuments()) {
  if (isSelected(path) && USER_FACING_DOCUMENT.test(path)) passagesByFile.set(path, passagesOfMarkdown(markdown));
}

const problems = [...passagesByFile].flatMap(([path, passages]) =>
  passages
    .flatMap(findTerms)
    .map(({ line, term, replacement }) => `${path}:${line}: instead of "${term}", write: ${replacement}`),
);
for (const problem of problems) process.stdout.write(`${problem}\n`);
process.stdout.write(`${passagesByFile.size} files, ${problems.length} banned terms. See "Word list" in STYLE.md.\n`);
process.exitCode = problems.length > 0 ? 1 : 0;
