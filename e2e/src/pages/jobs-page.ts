/** The page object that browser tests use for the Jobs page. */
import type { Locator, Page } from '@playwright/test';
import { goTo } from './all-pages';

export type JobsPage = {
  readonly list: Locator;
  /** Returns the rows that contain this text. */
  readonly row: (text: string) => Locator;
  /** Returns the tile that counts the jobs with this status. */
  readonly tile: (phase: string) => Locator;
  readonly drawer: Locator;
  readonly log: Locator;
  readonly attempts: Locator;
  /** The confirmation dialog. */
  readonly confirmation: Locator;
  /** Creates a job through the "Create job" dialog, and waits until the new job's drawer is open. */
  readonly enqueue: (job: {
    readonly kind: string;
    readonly payload: object;
    readonly queue?: string;
  }) => Promise<void>;
  /** Closes the job drawer. */
  readonly close: () => Promise<void>;
  readonly goTo: (path: string) => Promise<void>;
  /**
   * Scrolls until all jobs are loaded. Returns the total number of rows, and the number of rows that the virtualized
   * list has rendered in the DOM.
   */
  readonly scrollToEnd: () => Promise<{ readonly rows: number; readonly renderedRows: number }>;
};

const SCROLL_TIMEOUT_MS = 60_000;

export const createJobsPage = (page: Page): JobsPage => {
  const drawer = page.getByRole('dialog').first();
  const list = page.getByRole('list', { name: 'Jobs', exact: true });
  return {
    list,
    row: (text) => list.getByRole('listitem').filter({ hasText: text }),
    tile: (phase) =>
      page.getByRole('region', { name: 'Jobs by status' }).getByRole('button', { name: new RegExp(`^${phase}`) }),
    drawer,
    log: drawer.getByRole('region', { name: 'Log output' }),
    attempts: drawer.getByRole('list', { name: 'Attempts' }),
    confirmation: page.getByRole('alertdialog'),
    enqueue: async ({ kind, payload, queue }) => {
      await page.getByRole('button', { name: 'Create job' }).click();
      const dialog = page.getByRole('dialog', { name: 'Create job' });
      const isListedKind =
        (await dialog.getByRole('combobox', { name: 'Kind' }).locator(`option[value="${kind}"]`).count()) > 0;
      await dialog.getByRole('combobox', { name: 'Kind' }).selectOption(isListedKind ? kind : 'other');
      if (!isListedKind) await dialog.getByLabel('Custom kind').fill(kind);
      await dialog.getByLabel('Payload (JSON)').fill(JSON.stringify(payload));
      if (queue !== undefined) await dialog.getByLabel('Queue', { exact: true }).fill(queue);
      await dialog.getByRole('button', { name: 'Create', exact: true }).click();
      await dialog.waitFor({ state: 'detached' });
      await page.getByRole('dialog', { name: kind }).waitFor();
    },
    close: async () => {
      await drawer.getByRole('button', { name: 'Close' }).click();
      await drawer.waitFor({ state: 'detached' });
    },
    goTo: (url) => goTo(page, url),
    scrollToEnd: () =>
      page.getByRole('region', { name: 'Jobs, scrollable' }).evaluate(async (element, timeoutMs) => {
        const deadline = Date.now() + timeoutMs;
        while (!element.textContent?.includes('Successful jobs are kept') && Date.now() < deadline) {
          element.scrollTop = element.scrollHeight;
          await new Promise(requestAnimationFrame);
        }
        const items = element.querySelectorAll('li');
        return { rows: Number(items[0]?.getAttribute('aria-setsize') ?? 0), renderedRows: items.length };
      }, SCROLL_TIMEOUT_MS),
  };
};
