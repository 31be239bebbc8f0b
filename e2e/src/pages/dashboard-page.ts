/** The overview page by what a person reads on it: roles and labels, never classes. */
import type { Locator, Page } from '@playwright/test';

export type DashboardPage = {
  /** Opens the page of a replica, signed in by the link that `npm start` prints. */
  readonly open: (publicUrl: string, adminToken: string) => Promise<void>;
  /** What the cluster survives, in words: the heading of the page. */
  readonly tolerance: Locator;
  /** The row (or, on a narrow screen, the card) of a member. */
  readonly member: (name: string) => Locator;
  readonly join: (name: string) => Locator;
  readonly stream: Locator;
  readonly dialog: Locator;
  /** Code comes from the page's own replica alone, the dialogs' a moment after the page: from then on the page can do without that replica. */
  readonly expectFetchedAhead: () => Promise<void>;
  /** Creates a join token in the dialog and reads what it shows once. The dialog stays open. */
  readonly createToken: (options: {
    readonly note: string;
    readonly uses: number;
  }) => Promise<{ readonly invitation: string; readonly command: string }>;
};

export const createDashboardPage = (page: Page): DashboardPage => {
  const dialog = page.getByRole('dialog').or(page.getByRole('alertdialog'));
  const shown = async (label: string) =>
    (await dialog.getByRole('group', { name: label, exact: true }).locator('code').textContent()) ?? '';
  return {
    open: async (publicUrl, adminToken) => {
      await page.goto(`${publicUrl}/#token=${adminToken}`);
    },
    tolerance: page.getByRole('region', { name: 'Failure tolerance' }).getByRole('heading', { level: 1 }),
    member: (name) =>
      page
        .getByRole('region', { name: 'Replicas' })
        .getByRole('row', { name })
        .or(page.getByRole('list', { name: 'Replicas' }).getByRole('listitem', { name, exact: true })),
    join: (name) => page.getByRole('list', { name: 'Joins in progress' }).getByRole('listitem', { name, exact: true }),
    stream: page.getByRole('status', { name: 'Live updates' }),
    dialog,
    expectFetchedAhead: async () => {
      await page.getByRole('button', { name: 'Add replica' }).first().click();
      await dialog.getByLabel('Description').waitFor();
      await page.keyboard.press('Escape');
      await dialog.waitFor({ state: 'hidden' });
    },
    createToken: async ({ note, uses }) => {
      await page.getByRole('button', { name: 'Add replica' }).first().click();
      await dialog.getByLabel('Description').fill(note);
      await dialog.getByLabel('Maximum uses').fill(String(uses));
      await dialog.getByRole('button', { name: 'Create token' }).click();
      await dialog.getByRole('group', { name: 'Invitation' }).waitFor();
      return { invitation: await shown('Invitation'), command: await shown('Join command') };
    },
  };
};
