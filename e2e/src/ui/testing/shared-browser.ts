/** The Vitest global setup for page tests, which all share one Chromium process. */
import type { TestProject } from 'vitest/node';
import { chromiumPath, launchBrowserServer } from '../../harness/browser';

declare module 'vitest' {
  interface ProvidedContext {
    /** The endpoint for connecting to the shared Chromium, or null if Chromium is not installed. */
    browserEndpoint: string | null;
  }
}

/** Starts Chromium if it is installed, and returns the function that stops it after the last test. */
export const setup = async ({ provide }: TestProject): Promise<(() => Promise<void>) | undefined> => {
  const executablePath = chromiumPath();
  const server = executablePath === null ? null : await launchBrowserServer(executablePath);
  provide('browserEndpoint', server?.endpoint ?? null);
  return server?.close;
};
