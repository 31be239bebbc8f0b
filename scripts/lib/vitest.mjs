// Runs one vitest project for `npm test`, retries failed files if the project allows it, and reads the test counts from
// vitest's JSON report.
import { closeSync, mkdirSync, openSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { runInTerminal } from './exec.mjs';
import { root, testDir } from './paths.mjs';

/** If more files than this fail, the cause is unlikely to be flakiness, so they are not retried. */
const maxRetriedFiles = 3;

/** The vitest tag of the tests that `npm test` omits. It is declared in vitest.config.ts. */
const extendedTag = 'extended';

/**
 * Runs a project. If `repeats` is set and at most three files fail, those files are run once more, alone. A file that
 * passes only then is reported as flaky, which is a bug to fix.
 *
 * @param {{ project: string, filters: string[], env: NodeJS.ProcessEnv, extended: boolean, repeats?: boolean }} options
 *   With `extended: false`, tests with the tag `extended` are neither run nor counted.
 * @returns {Promise<{ passed: number, failed: number, skipped: number, flaky: string[], skippedFiles: { file: string,
 *   titles: string[] }[] }>}
 */
export async function runVitestProject({ project, filters, env, extended, repeats = false }) {
  const first = await runOnce({ project, name: project, filters, env, extended });
  const files = failedFiles(first.report);
  if (!repeats || !shouldRetry(first, files))
    return { ...countResults(first), flaky: [], skippedFiles: skippedFiles(first.report) };
  process.stdout.write(`\n${project}: retrying the failed files one at a time: ${files.join(', ')}\n`);
  // The retry of a page test records a trace with DOM snapshots, which are too slow for every run.
  const retryEnv = { ...env, TRACE_SNAPSHOTS: '1' };
  const second = await runOnce({
    project,
    name: `${project}-again`,
    filters: files,
    env: retryEnv,
    extended,
    extra: ['--no-file-parallelism'],
  });
  const failedAgain = failedFiles(second.report);
  const flaky = second.report === undefined ? [] : files.filter((file) => !failedAgain.includes(file));
  return { ...countResults(mergeRetryResults(first.report, second)), flaky, skippedFiles: skippedFiles(first.report) };
}

/** Runs vitest with its output in `.quorate/test/NAME.log`, and prints that file if the run fails. */
async function runOnce({ project, name, filters, env, extended, extra = [] }) {
  mkdirSync(testDir, { recursive: true });
  const reportFile = join(testDir, `${name}.json`);
  const logFile = join(testDir, `${name}.log`);
  rmSync(reportFile, { force: true });
  const vitest = join(root, 'node_modules', 'vitest', 'vitest.mjs');
  const selection = [
    `--project=${project}`,
    '--passWithNoTests',
    ...(extended ? [] : [`--tags-filter=!${extendedTag}`]),
  ];
  const reporters = ['--reporter=minimal', '--reporter=json', `--outputFile.json=${reportFile}`];
  const output = openSync(logFile, 'w');
  const status = await runInTerminal(
    process.execPath,
    [vitest, 'run', ...selection, ...reporters, ...extra, ...filters],
    { env, output },
  );
  closeSync(output);
  if (status !== 0) process.stdout.write(readFileSync(logFile));
  const report = readReport(reportFile);
  return { report: extended ? report : withoutExtended(report), status };
}

/** Removes the extended tests from a report. Vitest reports the tests that a tag filter omits as skipped. */
export function withoutExtended(report) {
  if (report === undefined) return undefined;
  const testResults = report.testResults.map((file) => ({
    ...file,
    assertionResults: file.assertionResults.filter(({ tags }) => !tags.includes(extendedTag)),
  }));
  return { testResults };
}

function readReport(file) {
  try {
    return JSON.parse(readFileSync(file, 'utf8'));
  } catch {
    return undefined;
  }
}

/** Returns the names of the files that failed. */
export function failedFiles(report) {
  return (report?.testResults ?? []).filter(({ status }) => status === 'failed').map(({ name }) => name);
}

/** The files of a report that have skipped tests, each with the full titles of those tests. */
export function skippedFiles(report) {
  return (report?.testResults ?? []).flatMap(({ name, assertionResults }) => {
    const titles = assertionResults
      .filter(({ status }) => status !== 'passed' && status !== 'failed')
      .map(({ fullName }) => fullName);
    return titles.length === 0 ? [] : [{ file: name, titles }];
  });
}

/** Returns true if only a few files failed and vitest itself did not crash. */
export function shouldRetry({ status }, files) {
  return status === 1 && files.length > 0 && files.length <= maxRetriedFiles;
}

/** Returns the first report, with the results of the retried files replaced by their second results. */
export function mergeRetryResults(first, second) {
  const retried = new Map((second.report?.testResults ?? []).map((file) => [file.name, file]));
  return {
    report: { testResults: first.testResults.map((file) => retried.get(file.name) ?? file) },
    status: second.status,
  };
}

/**
 * Counts passed, failed and skipped tests. A file that failed without a failing test, such as one that did not load,
 * counts as one failure. So does a nonzero exit status without failing tests, so that no problem is reported as zero
 * failures.
 *
 * @param {{ report: { testResults: { status: string, assertionResults: { status: string }[] }[] } | undefined, status:
 *   number }} options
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
