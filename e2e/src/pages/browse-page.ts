/** The page object that browser tests use for the page that browses the records of a cluster backup. */
import type { Locator, Page } from '@playwright/test';
import { goTo } from './all-pages';

export type BrowsePage = {
  /** The navigation that lists the record types. */
  readonly kinds: Locator;
  readonly records: Locator;
  readonly differences: Locator;
  readonly drawer: Locator;
  readonly sideBySide: Locator;
  /** Closes the record drawer. */
  readonly close: () => Promise<void>;
  /** Navigates on the client side, as a link in the dashboard does. */
  readonly goTo: (path: string) => Promise<void>;
  /**
   * Scrolls until all records are loaded. Returns the total number of rows, and the number of rows that the virtualized
   * list has rendered in the DOM.
   */
  readonly scrollToEnd: () => Promise<{ readonly rows: number; readonly renderedRows: number }>;
};

const SCROLL_TIMEOUT_MS = 60_000;

/** Creates the locators and actions for browsing a cluster backup. */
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
    goTo: (url) => goTo(page, url),
    scrollToEnd: () =>
      page.getByRole('region', { name: 'Records, scrollable' }).evaluate(async (element, timeoutMs) => {
        const deadline = Date.now() + timeoutMs;
        while (element.textContent?.includes('Loading…') && Date.now() < deadline) {
          element.scrollTop = element.scrollHeight;
          await new Promise(requestAnimationFrame);
        }
        const items = element.querySelectorAll('li');
        return { rows: Number(items[0]?.getAttribute('aria-setsize') ?? 0), renderedRows: items.length };
      }, SCROLL_TIMEOUT_MS),
  };
};
