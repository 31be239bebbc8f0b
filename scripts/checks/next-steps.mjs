// Fails on a quoted command that has an action but is not written with `step` or `shellCommand`, and on a link to a
// page that is not built with `pageLink`. Arguments limit the check to some paths.
import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { ACTIONS } from '../../packages/core/src/steps/actions.ts';
import { root } from '../lib/paths.mjs';

const SOURCE = /^(apps|packages)\/[^/]+\/src\/.*(?<!\.test)\.tsx?$/;
/** The dashboard never shows the texts of command-line programs, of the client library or of the reference. */
const SHELL_ONLY = /^apps\/(cli|web)\/|^apps\/daemon\/src\/cli\/|^packages\/client\/|\/exit-reasons\//;
/** Comments, and the descriptions and messages of schemas, which are always plain text. */
const NOT_MESSAGES = /^\s*\/\*[\s\S]*?\*\/|^\s*\/\/.*|\.describe\(\s*(['`]).*\1|\.regex\((?:\n.*\n)?.*/gm;

const read = (file) => readFileSync(join(root, file), 'utf8');
const commands = Object.values(ACTIONS).map(({ command }) => command);
const pages = [...read('apps/web/src/lib/page-link.ts').matchAll(/^ {2}'(\/[a-z-]*)':/gm)].map(([, path]) => path);
const quotedPage = `['"\`](?:${pages.join('|')})`;

const COMMAND = new RegExp(`"quorate (?:${commands.join('|')})(?![\\w-])`, 'g');
/** A path without a query is a link only where it is followed. Elsewhere, it identifies a page. */
const LINK = new RegExp(`${quotedPage}\\?|(?:href(?:=\\{?|: )|navigate\\(|followLink\\()${quotedPage}['"\`]`, 'g');

const findProblems = (file) => {
  const isWeb = file.startsWith('apps/web/');
  if (!isWeb && SHELL_ONLY.test(file)) return [];
  const text = read(file).replaceAll(NOT_MESSAGES, (match) => match.replaceAll(/[^\n]/g, ''));
  return [...text.matchAll(isWeb ? LINK : COMMAND)].map(({ 0: match, index }) => {
    const line = text.slice(0, index).split('\n').length;
    return `${file}:${line}: ${match}: use ${isWeb ? 'pageLink' : 'step or shellCommand'}. See STYLE.md.`;
  });
};

const problems = execFileSync('git', ['ls-files', '--', ...process.argv.slice(2)], { cwd: root, encoding: 'utf8' })
  .split('\n')
  .filter((file) => SOURCE.test(file) && !file.includes('/testing/'))
  .flatMap(findProblems);
for (const problem of problems) process.stdout.write(`${problem}\n`);
process.exitCode = problems.length > 0 ? 1 : 0;
