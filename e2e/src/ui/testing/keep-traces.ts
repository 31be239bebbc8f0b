/** A Vitest setup file that keeps the Playwright traces of failed tests and adds their location to the failure. */
import path from 'node:path';
import { afterAll, beforeEach, expect } from 'vitest';
import { configureTraces, finishTraces } from '../../harness/traces';

const fileName = path.basename(expect.getState().testPath ?? 'test', '.ts');
// Snapshots add about a third to the CPU time of a page test, so page tests record them only when they are retried.
// Drills are never retried and always record them.
const snapshots = process.env['TRACE_SNAPSHOTS'] === '1' || !fileName.endsWith('.page.test');
let hasTestStarted = false;

configureTraces({ name: fileName, snapshots });

beforeEach(({ task, onTestFinished }) => {
  hasTestStarted = true;
  configureTraces({ name: `${fileName} ${task.name}`, snapshots });
  // Unlike `afterEach`, this callback runs last, and also runs if another hook fails.
  onTestFinished(() => reportTraces({ keep: task.result?.state === 'fail' }));
});

// If a browser context was opened but no test started, a `beforeAll` hook has failed.
afterAll(async () => {
  const message = await finishTraces({ keep: !hasTestStarted });
  if (message !== null) process.stderr.write(`${fileName}: ${message}\n`);
});

/** Throws the location of the traces, because every reporter prints the errors of a failed test. */
const reportTraces = async (options: { readonly keep: boolean }): Promise<void> => {
  const message = await finishTraces(options);
  if (message !== null) throw Object.assign(new Error(message), { name: 'Playwright trace', stack: message });
};
