// Stores the result and the duration of each test file as soon as the file ends, so that a run can resume. The
// reporters of Vitest and Playwright append to the same file of JSON lines.
import { appendFileSync, existsSync, readFileSync } from 'node:fs';
import { relative } from 'node:path';
import { root } from '../paths.mjs';

/**
 * @typedef {object} FileResult
 * @property {string} stage
 * @property {string} file The path relative to the repository.
 * @property {string} [tree] The Git tree of the code that was tested. It is absent outside a Git checkout.
 * @property {number} passed
 * @property {string[]} failed The titles of the failed tests, and errors outside tests.
 * @property {string[]} skipped The titles of the skipped tests, each followed by its reason if it has one.
 * @property {number} seconds
 *
 * @typedef {{ resultsFile: string, stage: string, tree?: string }} ResultTarget
 */

/** The skips that no installation can avoid. Each entry says where the behavior is tested instead. */
const expectedSkips = [
  // The class etcd-3.5 runs this test.
  {
    file: 'packages/etcd/src/members.int.test.ts',
    title: /newer versions accept several learners/,
    stage: /^(?!etcd-3\.5)/,
  },
  // The class int runs this test on Debian 12, which has QEMU 7.2.
  { file: 'apps/daemon/src/main/migration.int.test.ts', title: /QEMU 9 and later need no padding/ },
];

/**
 * Appends the result of one file.
 *
 * @param {Omit<FileResult, 'stage' | 'tree'>} result Here, `file` is an absolute path.
 * @param {ResultTarget} [target] Reporters receive the target in the variable TEST_RESULT_TARGET.
 */
export function appendResult(result, { resultsFile, ...origin } = JSON.parse(process.env.TEST_RESULT_TARGET)) {
  const line = { ...origin, ...result, file: relative(root, result.file), seconds: Number(result.seconds.toFixed(1)) };
  // The line break comes first, so that a line that a crash cut short cannot corrupt this one.
  appendFileSync(resultsFile, `\n${JSON.stringify(line)}`);
}

/** Returns all complete lines as `FileResult[]`, oldest first. A file that ran several times has several results. */
export function readResults(resultsFile) {
  const lines = existsSync(resultsFile) ? readFileSync(resultsFile, 'utf8').split('\n') : [];
  return lines.flatMap((line) => {
    try {
      return [JSON.parse(line)];
    } catch {
      return [];
    }
  });
}

/** Returns the `FileResult` with its unexpected skips counted as failures, unless a failure already explains them. */
export function failUnexpectedSkips(result) {
  if (result.failed.length > 0) return result;
  const isExpected = (text) =>
    expectedSkips.some(
      ({ file, title, stage }) => file === result.file && title.test(text) && (stage?.test(result.stage) ?? true),
    );
  const failed = result.skipped.filter((text) => !isExpected(text)).map((text) => `unexpected skip: ${text}`);
  return { ...result, failed, skipped: result.skipped.filter(isExpected) };
}

/** Returns "N passed, N failed" for a list of `FileResult`, followed by ", N skipped" if tests were skipped. */
export function formatTotals(results) {
  const passed = results.reduce((sum, result) => sum + result.passed, 0);
  const failed = results.flatMap((result) => result.failed).length;
  const skipped = results.flatMap((result) => result.skipped).length;
  return `${passed} passed, ${failed} failed${skipped > 0 ? `, ${skipped} skipped` : ''}`;
}
