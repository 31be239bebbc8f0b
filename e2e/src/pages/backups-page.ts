/** The page object that browser tests use for cluster backups. */
import type { Locator, Page } from '@playwright/test';
import { goTo } from './all-pages';

export type BackupsPage = {
  readonly list: Locator;
  readonly rows: Locator;
  /** Returns the tile with this label in the backup summary. */
  readonly tile: (name: string) => Locator;
  readonly operations: Locator;
  /** The drawer that shows the details of one backup. */
  readonly drawer: Locator;
  /** The confirmation dialog. */
  readonly confirmation: Locator;
  readonly calendar: Locator;
  /** Returns the row of a host on the Destinations tab. */
  readonly policy: (replica: string) => Locator;
  /** Closes the drawer. */
  readonly close: () => Promise<void>;
  readonly goTo: (path: string) => Promise<void>;
};

export const createBackupsPage = (page: Page): BackupsPage => {
  const list = page.getByRole('list', { name: 'Cluster backups', exact: true });
  const drawer = page.getByRole('dialog', { name: 'Backup', exact: true });
  return {
    list,
    rows: list.getByRole('listitem'),
    tile: (name) =>
      page
        .getByRole('region', { name: 'Cluster backup summary' })
        .locator('div', { has: page.getByText(name) })
        .last(),
    operations: page.getByRole('list', { name: 'Operations' }),
    drawer,
    confirmation: page.getByRole('alertdialog'),
    calendar: page.getByRole('table', { name: 'Backups by day' }),
    policy: (replica) =>
      page.getByRole('table', { name: 'Cluster backups by host' }).getByRole('row', { name: replica }),
    close: async () => {
      await drawer.getByRole('button', { name: 'Close' }).click();
      await drawer.waitFor({ state: 'detached' });
    },
    goTo: (url) => goTo(page, url),
  };
};
