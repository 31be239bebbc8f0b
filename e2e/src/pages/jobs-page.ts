/** The page "Jobs" by what a person reads on it. */
import type { Locator, Page } from '@playwright/test';
import { goTo } from './all-pages';

export type JobsPage = {
  readonly list: Locator;
  /** Rows that hold this text. */
  readonly row: (text: string) => Locator;
  readonly tile: (phase: string) => Locator;
  readonly drawer: Locator;
  readonly log: Locator;
  readonly attempts: Locator;
  /** The dialog that asks before something happens. */
  readonly question: Locator;
  /** Fills in the dialog "New job" and sends it; the new job is then open. */
  readonly enqueue: (job: {
    readonly kind: string;
    readonly payload: object;
    readonly queue?: string;
  }) => Promise<void>;
  readonly close: () => Promise<void>;
  readonly goTo: (path: string) => Promise<void>;
  /** Scrolls down page by page until the last row is there; how many rows the list then has, and how many of them are in the page. */
  readonly readToTheEnd: () => Promise<{ readonly rows: number; readonly inPage: number }>;
};

const READ_WITHIN_MS = 60_000;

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
    question: page.getByRole('alertdialog'),
    enqueue: async ({ kind, payload, queue }) => {
      await page.getByRole('button', { name: 'Create job' }).click();
      const dialog = page.getByRole('dialog', { name: 'Create job' });
      const isKnown =
        (await dialog.getByRole('combobox', { name: 'Kind' }).locator(`option[value="${kind}"]`).count()) > 0;
      await dialog.getByRole('combobox', { name: 'Kind' }).selectOption(isKnown ? kind : 'other');
      if (!isKnown) await dialog.getByLabel('Custom kind').fill(kind);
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
    goTo: (address) => goTo(page, address),
    readToTheEnd: () =>
      page.getByRole('region', { name: 'Jobs, scrollable' }).evaluate(async (element, withinMs) => {
        const until = Date.now() + withinMs;
        while (!element.textContent?.includes('Successful jobs are kept') && Date.now() < until) {
          element.scrollTop = element.scrollHeight;
          await new Promise(requestAnimationFrame);
        }
        const items = element.querySelectorAll('li');
        return { rows: Number(items[0]?.getAttribute('aria-setsize') ?? 0), inPage: items.length };
      }, READ_WITHIN_MS),
  };
};
