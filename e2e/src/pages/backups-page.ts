/** The page "Backups" by what a person reads on it. */
import type { Locator, Page } from '@playwright/test';
import { goTo } from './all-pages';

export type BackupsPage = {
  readonly list: Locator;
  readonly rows: Locator;
  readonly tile: (name: string) => Locator;
  readonly operations: Locator;
  readonly drawer: Locator;
  /** The dialog that asks before something happens. */
  readonly question: Locator;
  readonly calendar: Locator;
  readonly policy: (replica: string) => Locator;
  readonly close: () => Promise<void>;
  readonly goTo: (path: string) => Promise<void>;
};

export const createBackupsPage = (page: Page): BackupsPage => {
  const list = page.getByRole('list', { name: 'Backups', exact: true });
  const drawer = page.getByRole('dialog', { name: 'Backup', exact: true });
  return {
    list,
    rows: list.getByRole('listitem'),
    tile: (name) =>
      page
        .getByRole('region', { name: 'Backup summary' })
        .locator('div', { has: page.getByText(name, { exact: true }) })
        .last(),
    operations: page.getByRole('list', { name: 'Operations' }),
    drawer,
    question: page.getByRole('alertdialog'),
    calendar: page.getByRole('table', { name: 'Backups by day' }),
    policy: (replica) => page.getByRole('list', { name: 'Status by replica' }).getByRole('listitem', { name: replica }),
    close: async () => {
      await drawer.getByRole('button', { name: 'Close' }).click();
      await drawer.waitFor({ state: 'detached' });
    },
    goTo: (address) => goTo(page, address),
  };
};
