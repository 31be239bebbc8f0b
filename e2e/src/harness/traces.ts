/**
 * Records a Playwright trace of every browser context in a test, and keeps the traces of failed tests.
 *
 * `ui/testing/keep-traces.ts` connects this module to Vitest. Without it, as in benchmarks, nothing is recorded.
 */
import { rmSync } from 'node:fs';
import path from 'node:path';
import type { BrowserContext } from '@playwright/test';
import { repoRoot, testDir } from './paths';

/** The open contexts, oldest first. */
const contexts = new Set<BrowserContext>();
/** The contexts that were opened after the last test ended. */
const newContexts = new Set<BrowserContext>();
/** The file name prefix for the current test or hook, or null if tracing is disabled. */
let prefix: string | null = null;
let hasSnapshots = false;
let savedFiles: string[] = [];

/**
 * Enables tracing for the contexts that are opened from now on.
 *
 * @param options - `name` starts the file name of each saved trace. A trace always contains the actions and console
 *   messages. With `snapshots`, it also contains the DOM at each action and the network requests.
 */
export const configureTraces = ({ name, snapshots }: { readonly name: string; readonly snapshots: boolean }): void => {
  prefix = `${name.replace(/\W+/g, '-').slice(0, 120)}${snapshots ? '-snapshots' : ''}`;
  hasSnapshots = snapshots;
};

/** Starts to record a new context if tracing is enabled. */
export const startTrace = async (context: BrowserContext): Promise<void> => {
  if (prefix === null) return;
  // The viewer renders pages from DOM snapshots. Screenshots would add a video, which is expensive without a GPU.
  await context.tracing.start({ snapshots: hasSnapshots, screenshots: false });
  contexts.add(context);
  newContexts.add(context);
  context.once('close', () => contexts.delete(context));
};

/** Saves the trace of a context that is about to be closed by a test or hook whose result is not known yet. */
export const saveTraceBeforeClose = async (context: BrowserContext): Promise<void> => {
  if (contexts.delete(context) && newContexts.has(context)) await saveTrace(context);
};

/**
 * Ends the traces of the current test or hook. Contexts that stay open begin a new trace.
 *
 * @returns A message that says how to open the saved traces, or null if none were kept.
 */
export const finishTraces = async ({ keep }: { readonly keep: boolean }): Promise<string | null> => {
  for (const context of [...contexts].reverse()) {
    // A context can close at any time, for example when the browser crashes. That must not change the test's result.
    await (keep ? saveTrace(context) : context.tracing.stopChunk().catch(() => undefined));
    await context.tracing.startChunk().catch(() => undefined);
  }
  const files = savedFiles;
  savedFiles = [];
  newContexts.clear();
  if (!keep) for (const file of files) rmSync(file, { force: true });
  if (!keep || files.length === 0) return null;
  const commands = files.map((file) => `  npx playwright show-trace ${path.relative(repoRoot(), file)}`);
  const hint = hasSnapshots
    ? []
    : ['To record the DOM and the network requests too, run the test with TRACE_SNAPSHOTS=1.'];
  return ['Open the trace of each browser context (newest first) with:', ...commands, ...hint].join('\n');
};

const saveTrace = async (context: BrowserContext): Promise<void> => {
  const file = testDir('traces', `${prefix}-${savedFiles.length + 1}.zip`);
  await context.tracing.stopChunk({ path: file }).then(
    () => savedFiles.push(file),
    () => undefined,
  );
};
