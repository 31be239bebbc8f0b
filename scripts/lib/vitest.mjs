// Runs one vitest project and reads its counts from the JSON report, not from the screen.
import { mkdirSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { show } from './exec.mjs';
import { root, testDir } from './paths.mjs';

/** More files than this do not fail by accident. */
const mostRepeated = 3;

/**
 * Runs a project. If `repeats` is set and at most three files fail, those files are run once more, alone. A file that
 * passes only then is reported as flaky, which is a bug to fix.
 *
 * @param {{ project: string, filters: string[], env: NodeJS.ProcessEnv, repeats?: boolean }} options
 * @returns {Promise<{ passed: number, failed: number, skipped: number, flaky: string[], skippedFiles: { file: string, titles: string[] }[] }>}
 */
export async function runVitestProject({ project, filters, env, repeats = false }) {
  const first = await runOnce({ project, name: project, filters, env });
  const files = failedFiles(first.report);
  if (!repeats || !isWorthRepeating(first, files)) return { ...countResults(first), flaky: [], skippedFiles: skippedFiles(first.report) };
  process.stdout.write(`\n${project}: retrying the failed files one at a time: ${files.join(', ')}\n`);
  const second = await runOnce({ project, name: `${project}-again`, filters: files, env, extra: ['--no-file-parallelism'] });
  const failedAgain = failedFiles(second.report);
  const flaky = second.report === undefined ? [] : files.filter((file) => !failedAgain.includes(file));
  return { ...countResults(afterRepeat(first.report, second)), flaky, skippedFiles: skippedFiles(first.report) };
}

async function runOnce({ project, name, filters, env, extra = [] }) {
  mkdirSync(testDir, { recursive: true });
  const report = join(testDir, `${name}.json`);
  rmSync(report, { force: true });
  const vitest = join(root, 'node_modules', 'vitest', 'vitest.mjs');
  const reporters = ['--reporter=default', '--reporter=json', `--outputFile.json=${report}`];
  const status = await show(process.execPath, [vitest, 'run', `--project=${project}`, '--passWithNoTests', ...reporters, ...extra, ...filters], { env });
  return { report: readReport(report), status };
}

function readReport(file) {
  try {
    return JSON.parse(readFileSync(file, 'utf8'));
  } catch {
    return undefined;
  }
}

/** Names of the files with a failure. */
export function failedFiles(report) {
  return (report?.testResults ?? []).filter(({ status }) => status === 'failed').map(({ name }) => name);
}

/** The files of a report that have skipped tests, each with the full titles of those tests. */
export function skippedFiles(report) {
  return (report?.testResults ?? []).flatMap(({ name, assertionResults }) => {
    const titles = assertionResults.filter(({ status }) => status !== 'passed' && status !== 'failed').map(({ fullName }) => fullName);
    return titles.length === 0 ? [] : [{ file: name, titles }];
  });
}

/** Not a run that broke down as a whole, nor one in which much is wrong. */
export function isWorthRepeating({ status }, files) {
  return status === 1 && files.length > 0 && files.length <= mostRepeated;
}

/** The first report with the files that were run again as they went then; all else must have passed the first time. */
export function afterRepeat(first, second) {
  const again = new Map((second.report?.testResults ?? []).map((file) => [file.name, file]));
  return { report: { testResults: first.testResults.map((file) => again.get(file.name) ?? file) }, status: second.status };
}

/**
 * Counts tests. A file that failed without a failing test (it did not load, a hook broke) counts as one failure, and so does a run that
 * ended badly although every test passed: nothing that went wrong may sum up to zero.
 *
 * @param {{ report: { testResults: { status: string, assertionResults: { status: string }[] }[] } | undefined, status: number }} options
 */
export function countResults({ report, status }) {
  const counts = { passed: 0, failed: 0, skipped: 0 };
  for (const file of report?.testResults ?? []) {
    const failedBefore = counts.failed;
    for (const test of file.assertionResults) {
      if (test.status === 'passed') counts.passed += 1;
      else if (test.status === 'failed') counts.failed += 1;
      else counts.skipped += 1;
    }
    if (file.status === 'failed' && counts.failed === failedBefore) counts.failed += 1;
  }
  if (status !== 0 && counts.failed === 0) counts.failed = 1;
  return counts;
}
