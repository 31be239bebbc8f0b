import { expect } from '@playwright/test';

/** How long an assertion waits. The timeout is generous because a busy host renders pages slowly. */
const ASSERTION_TIMEOUT_MS = 15_000;

/** Playwright's `expect` with a longer timeout. Each assertion retries until it passes or times out. */
export const expectPage = expect.configure({ timeout: ASSERTION_TIMEOUT_MS });
