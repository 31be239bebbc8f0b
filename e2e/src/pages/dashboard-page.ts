/**
 * The page object that browser tests use for the Overview page. Like all page objects, it finds elements by ARIA role
 * and label instead of by CSS class.
 */
import type { Locator, Page } from '@playwright/test';

export type DashboardPage = {
  /** Opens a replica's dashboard and signs in with a token in the URL, like the link that `npm start` prints. */
  readonly open: (publicUrl: string, adminToken: string) => Promise<void>;
  /** The headline about problems and the protection of VMs, such as "2 VMs are not protected". */
  readonly verdict: Locator;
  /** The heading that states the control plane's failure tolerance, such as "Survives 1 more failure". */
  readonly tolerance: Locator;
  /** Returns a replica's table row, or its card on a narrow screen. */
  readonly replicaRow: (name: string) => Locator;
  /** Returns a replica's entry in the list of joins in progress. */
  readonly join: (name: string) => Locator;
  /** The indicator for live updates, which reads "Live" while the event stream is connected. */
  readonly streamStatus: Locator;
  readonly dialog: Locator;
  /**
   * Waits until the code of the dialogs is loaded, by opening and closing a dialog. The dashboard fetches that code
   * from its origin replica shortly after the page loads, so tests call this before they disconnect that replica.
   */
  readonly waitForDialogCode: () => Promise<void>;
  /** Creates a join token, and returns the values that the dialog shows only once. The dialog stays open. */
  readonly createToken: (options: {
    readonly note: string;
    readonly uses: number;
  }) => Promise<{ readonly invitation: string; readonly command: string }>;
};

export const createDashboardPage = (page: Page): DashboardPage => {
  const dialog = page.getByRole('dialog').or(page.getByRole('alertdialog'));
  const readCodeBlock = async (label: string) =>
    (await dialog.getByRole('group', { name: label, exact: true }).locator('code').textContent()) ?? '';
  return {
    open: async (publicUrl, adminToken) => {
      await page.goto(`${publicUrl}/#token=${adminToken}`);
    },
    verdict: page.getByRole('region', { name: 'Safety', exact: true }).getByRole('heading'),
    tolerance: page.getByRole('region', { name: 'Failure tolerance' }).getByRole('heading'),
    replicaRow: (name) =>
      page
        .getByRole('region', { name: 'Replicas' })
        .getByRole('row', { name })
        .or(page.getByRole('list', { name: 'Replicas' }).getByRole('listitem', { name, exact: true })),
    join: (name) => page.getByRole('list', { name: 'Joins in progress' }).getByRole('listitem', { name, exact: true }),
    streamStatus: page.getByRole('status', { name: 'Live updates' }),
    dialog,
    waitForDialogCode: async () => {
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
      return { invitation: await readCodeBlock('Invitation'), command: await readCodeBlock('Join command') };
    },
  };
};
