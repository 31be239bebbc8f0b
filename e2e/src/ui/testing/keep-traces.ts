/** A Vitest setup file that keeps the Playwright traces of failed tests and adds their location to the failure. */
import path from 'node:path';
import { afterAll, beforeEach, expect } from 'vitest';
import { finishTraces, nameTraces } from '../../harness/traces';

const fileName = path.basename(expect.getState().testPath ?? 'test', '.ts');
let hasTestStarted = false;

nameTraces(fileName);

beforeEach(({ task, onTestFinished }) => {
  hasTestStarted = true;
  nameTraces(`${fileName} ${task.name}`);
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
