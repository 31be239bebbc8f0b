import { expect, type Page } from '@playwright/test';

/**
 * Opens a page with "g" and its key, and waits for its heading. Playwright sends the second key only after the page has
 * handled the first, which on a busy host can take longer than the dashboard waits for it. The keys are then repeated.
 */
export const openPageByShortcut = (page: Page, key: string, heading: string): Promise<void> =>
  expect(async () => {
    await page.keyboard.press('g');
    await page.keyboard.press(key);
    await expect(page.getByRole('heading', { level: 1, name: heading })).toBeVisible({ timeout: 5_000 });
  }).toPass({ timeout: 30_000 });
