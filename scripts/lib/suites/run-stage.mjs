// Runs the static checks, and the files of one stage with Vitest or Playwright.
import { closeSync, openSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { capture, runInTerminal, withLowestPriority } from '../exec.mjs';
import { root, testDir } from '../paths.mjs';
import { turboCommand } from '../turbo.mjs';
import { checks } from './plan.mjs';
import { appendResult, readResults } from './results.mjs';

/**
 * NIC hot-plug needs the mode 0666 that udev gives to /dev/net/tun. On a host without udev, this command prefix creates
 * such a device in a private mount namespace, which leaves the host's device unchanged.
 */
const withOwnTunDevice = [
  ...['unshare', '--mount', 'sh', '-ec'],
  'mount -t tmpfs -o mode=755 tun /dev/net; mknod -m 666 /dev/net/tun c 10 200; : <>/dev/net/tun; exec "$@"',
  'sh',
];

/**
 * Runs a stage with its output in `.quorate/test/NAME.log`, and prints that log if the stage fails.
 *
 * @param {import('./plan.mjs').Stage} stage
 * @param {{ env: NodeJS.ProcessEnv, resultsFile: string, tree?: string, logName?: string }} options
 * @returns {Promise<import('./results.mjs').FileResult[]>} One result for each file, which is also stored.
 */
export async function runStage(stage, { env, resultsFile, tree, logName = stage.name }) {
  const target = { resultsFile, stage: stage.name, tree };
  const earlierCount = readResults(resultsFile).length;
  const logFile = join(testDir, `${logName}.log`);
  const output = openSync(logFile, 'w');
  const [program, ...args] = [
    ...((await needsOwnTunDevice(stage)) ? withOwnTunDevice : []),
    ...(stage.isBackground ? withLowestPriority : []),
    process.execPath,
    ...(stage.isBrowser ? playwrightArguments(stage, logName) : vitestArguments(stage)),
    ...stage.files,
  ];
  const stageEnv = {
    ...env,
    ...stage.env,
    // Tests start the CLI and the daemon thousands of times, and compiling the bundles is a third of each start.
    NODE_COMPILE_CACHE: join(testDir, 'compile-cache'),
    TEST_EXTENDED: stage.isExtended ? '1' : '0',
    TEST_RESULT_TARGET: JSON.stringify(target),
    ...(stage.workers === undefined ? {} : { VITEST_MAX_WORKERS: String(stage.workers) }),
  };
  const status = await runInTerminal(program, args, { env: stageEnv, output });
  closeSync(output);
  if (status !== 0) process.stdout.write(readFileSync(logFile));
  const readNew = () =>
    readResults(resultsFile)
      .slice(earlierCount)
      .filter((result) => result.stage === stage.name);
  for (const file of findUnreportedFailures({ stage, status, results: readNew() })) {
    const failed = [`the test runner exited with status ${status} without a complete result`];
    appendResult({ file: join(root, file), passed: 0, failed, skipped: [], seconds: 0 }, target);
  }
  return [...new Map(readNew().map((result) => [result.file, result])).values()];
}

/**
 * Runs the static checks, and prints their output if one fails.
 *
 * @returns {Promise<import('./results.mjs').FileResult[]>} One result for all checks.
 */
export async function runChecks({ env }) {
  const logFile = join(testDir, 'checks.log');
  const output = openSync(logFile, 'w');
  // More tasks than CPUs would only compete with each other.
  const [program, ...args] = turboCommand([...checks, '--concurrency=100%']);
  const status = await runInTerminal(program, args, { env, output });
  closeSync(output);
  if (status === 0) return [{ file: 'checks', passed: 1, failed: [], skipped: [] }];
  process.stdout.write(readFileSync(logFile));
  return [{ file: 'checks', passed: 0, failed: ['a static check failed'], skipped: [] }];
}

/**
 * Returns the files that count as failed although no test of theirs failed: those without a result, or else the last
 * one if the runner failed without a reported failure.
 */
export function findUnreportedFailures({ stage, status, results }) {
  const hasFailedTests = results.some(({ failed }) => failed.length > 0);
  // Playwright reports nothing for a file whose tests are all extended.
  if ((status === 0 || hasFailedTests) && stage.isBrowser && !stage.isExtended) return [];
  const missing = stage.files.filter((file) => !results.some((result) => result.file === file));
  const isExplained = status === 0 || missing.length > 0 || hasFailedTests;
  return isExplained ? missing : [results.at(-1).file];
}

function vitestArguments({ project, isExtended }) {
  return [
    ...[join(root, 'node_modules/vitest/vitest.mjs'), 'run', `--project=${project}`, '--allowOnly=false'],
    ...['--reporter=minimal', `--reporter=${join(import.meta.dirname, 'vitest-reporter.mjs')}`],
    ...(isExtended ? [] : ['--tags-filter=!extended', '--passWithNoTests']),
  ];
}

function playwrightArguments({ project, isExtended, workers }, logName) {
  return [
    ...[join(root, 'node_modules/@playwright/test/cli.js'), 'test', `--project=${project}`, '--forbid-only'],
    `--reporter=list,${join(import.meta.dirname, 'playwright-reporter.mjs')}`,
    `--output=${join(testDir, 'traces', logName)}`,
    ...(workers === undefined ? [] : [`--workers=${workers}`]),
    ...(isExtended ? [] : ['--grep-invert=@extended', '--pass-with-no-tests']),
  ];
}

async function needsOwnTunDevice({ needs }) {
  const mode = statSync('/dev/net/tun', { throwIfNoEntry: false })?.mode;
  if (!needs.includes('qemu') || process.getuid?.() !== 0 || mode === undefined || (mode & 0o006) === 0o006)
    return false;
  const [program, ...args] = withOwnTunDevice;
  return (await capture(program, [...args, 'true'])).status === 0;
}
