/** The view into one snapshot, by what a person reads on it. */
import type { Locator, Page } from '@playwright/test';
import { goTo } from './all-pages';

export type BrowsePage = {
  readonly kinds: Locator;
  readonly records: Locator;
  readonly differences: Locator;
  readonly drawer: Locator;
  readonly sideBySide: Locator;
  readonly close: () => Promise<void>;
  /** Opens an address as a link of another page does. */
  readonly goTo: (path: string) => Promise<void>;
  /** Scrolls the records until no more follow; how many there are, and how many of them are in the page. */
  readonly readToTheEnd: () => Promise<{ readonly rows: number; readonly inPage: number }>;
};

const READ_WITHIN_MS = 60_000;

export const createBrowsePage = (page: Page): BrowsePage => {
  const drawer = page.getByRole('dialog', { name: 'Record', exact: true });
  return {
    kinds: page.getByRole('navigation', { name: 'Record types' }),
    records: page.getByRole('list', { name: 'Records', exact: true }).getByRole('listitem'),
    differences: page.getByRole('list', { name: 'Differences', exact: true }).getByRole('listitem'),
    drawer,
    sideBySide: drawer.getByRole('table', { name: 'Side-by-side comparison' }),
    close: async () => {
      await drawer.getByRole('button', { name: 'Close' }).click();
      await drawer.waitFor({ state: 'detached' });
    },
    goTo: (address) => goTo(page, address),
    readToTheEnd: () =>
      page.getByRole('region', { name: 'Records, scrollable' }).evaluate(async (element, withinMs) => {
        const until = Date.now() + withinMs;
        while (element.textContent?.includes('Loading…') && Date.now() < until) {
          element.scrollTop = element.scrollHeight;
          await new Promise(requestAnimationFrame);
        }
        const items = element.querySelectorAll('li');
        return { rows: Number(items[0]?.getAttribute('aria-setsize') ?? 0), inPage: items.length };
      }, READ_WITHIN_MS),
  };
};
