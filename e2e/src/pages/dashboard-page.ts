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
  /** Returns a replica's table row on the Overview or the Control plane page. */
  readonly replicaRow: (name: string) => Locator;
  /** The rows of the Hosts page for the hosts that are online and can run VMs. */
  readonly onlineVmHosts: Locator;
  /** Returns a replica's entry in the list of joins in progress. */
  readonly join: (name: string) => Locator;
  /** The indicator for live updates, which reads "Live" while the event stream is connected. */
  readonly streamStatus: Locator;
  readonly dialog: Locator;
  /**
   * Waits until the code of the Add host page is loaded, by opening and leaving it. The dashboard fetches that code
   * from its origin replica shortly after the page loads, so tests call this before they disconnect that replica.
   */
  readonly waitForDialogCode: () => Promise<void>;
  /** Creates a join token, and returns the values that are shown only once. Returns to the current page. */
  readonly createToken: (options: {
    readonly note: string;
    readonly uses: number;
  }) => Promise<{ readonly invitation: string; readonly command: string }>;
};

export const createDashboardPage = (page: Page): DashboardPage => {
  const dialog = page.getByRole('dialog').or(page.getByRole('alertdialog'));
  const readCodeBlock = async (label: string) =>
    (await page.getByRole('group', { name: label, exact: true }).locator('code').textContent()) ?? '';
  const openAddHost = async () => {
    await page.evaluate(() => history.pushState(null, '', '/add-host'));
    await page.getByLabel('Number of hosts').waitFor();
  };
  return {
    open: async (publicUrl, adminToken) => {
      await page.goto(`${publicUrl}/#token=${adminToken}`);
    },
    verdict: page.getByRole('region', { name: 'Safety', exact: true }).getByRole('heading'),
    tolerance: page.getByRole('region', { name: 'Failure tolerance' }).getByRole('heading'),
    replicaRow: (name) => page.getByRole('region', { name: /^(Replicas|Hosts)$/ }).getByRole('row', { name }),
    onlineVmHosts: page
      .getByRole('table', { name: 'Hosts', exact: true })
      .getByRole('row')
      .filter({ has: page.getByText('Online', { exact: true }) })
      .filter({ has: page.getByRole('link', { name: /^\d+ VMs?$/ }) }),
    join: (name) => page.getByRole('list', { name: 'Joins in progress' }).getByRole('listitem', { name, exact: true }),
    streamStatus: page.getByRole('status', { name: 'Live updates' }),
    dialog,
    waitForDialogCode: async () => {
      await openAddHost();
      await page.goBack();
    },
    createToken: async ({ note, uses }) => {
      await openAddHost();
      await page.getByLabel('Role').selectOption('Control plane and VMs');
      await page.getByLabel('Description').fill(note);
      await page.getByLabel('Number of hosts').fill(String(uses));
      await page.getByRole('button', { name: 'Create invitation' }).click();
      const issued = { invitation: await readCodeBlock('Invitation'), command: await readCodeBlock('Join command') };
      await page.goBack();
      return issued;
    },
  };
};
