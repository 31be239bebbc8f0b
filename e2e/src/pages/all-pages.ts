/**
 * Lists every dashboard page that requires sign-in, and provides client-side navigation between pages.
 * `ui/pages.page.test.ts` runs the same checks on each entry of the list.
 */
import { expect, type Page } from '@playwright/test';

/** A dashboard page, and what tests expect to find on it. */
export type PageSpec = {
  /** The name of the page in test titles and screenshot file names. */
  readonly name: string;
  readonly path: string;
  /** The page's level-1 heading. */
  readonly heading: RegExp;
  /** The start of the browser tab's title. */
  readonly title: RegExp;
  /**
   * A button that starts a write, and the minimum role that may use it. Tests check that the button explains why it is
   * disabled for a viewer or without a quorum.
   */
  readonly writeAction?: { readonly button: RegExp; readonly role: 'operator' | 'admin' };
};

export const ALL_PAGES: readonly PageSpec[] = [
  {
    name: 'overview',
    path: '/',
    heading: /^Overview$/,
    title: /^Overview · /,
    writeAction: { button: /^Add host/, role: 'admin' },
  },
  {
    name: 'members',
    path: '/control-plane',
    heading: /^Hosts: Control plane$/,
    title: /^Control plane · /,
    writeAction: { button: /^Add host/, role: 'admin' },
  },
  {
    name: 'join',
    path: '/add-host',
    heading: /^Add host$/,
    title: /^Add host · /,
    writeAction: { button: /^(Create|Make).*(token|invitation)/, role: 'admin' },
  },
  { name: 'join-pull', path: '/add-host?way=pull', heading: /^Add host$/, title: /^Add host · / },
  { name: 'incidents', path: '/incidents', heading: /^Activity: Incidents$/, title: /^Incidents · / },
  {
    name: 'alerts',
    path: '/alerts',
    heading: /^Settings: Alerts$/,
    title: /^Alerts · /,
    writeAction: { button: /^Create channel/, role: 'admin' },
  },
  {
    name: 'diagnostics',
    path: '/control-plane?show=diagnostics',
    heading: /^Hosts: Control plane$/,
    title: /^Control plane · /,
  },
  {
    name: 'database',
    path: '/control-plane?show=database',
    heading: /^Hosts: Control plane$/,
    title: /^Control plane · /,
  },
  {
    name: 'trends',
    path: '/control-plane?show=history',
    heading: /^Hosts: Control plane$/,
    title: /^Control plane · /,
  },
  {
    name: 'keys',
    path: '/keys',
    heading: /^Jobs and data: Keys$/,
    title: /^Keys · /,
    writeAction: { button: /^Create key/, role: 'operator' },
  },
  {
    name: 'files',
    path: '/files',
    heading: /^Jobs and data: Files$/,
    title: /^Files · /,
    writeAction: { button: /^Upload file/, role: 'operator' },
  },
  {
    name: 'vms',
    path: '/vms',
    heading: /^VMs$/,
    title: /^VMs · /,
    writeAction: { button: /^Create VM/, role: 'operator' },
  },
  {
    name: 'vm-create',
    path: '/vms?new=1',
    heading: /^Create VM$/,
    title: /^Create VM · /,
  },
  {
    name: 'apply',
    path: '/apply',
    heading: /^Apply manifest$/,
    title: /^Apply manifest · /,
    writeAction: { button: /^Preview changes/, role: 'operator' },
  },
  {
    name: 'vm',
    path: '/vms?name=db1',
    heading: /^db1$/,
    title: /^db1 · /,
    writeAction: { button: /^Shut down…/, role: 'operator' },
  },
  {
    name: 'images',
    path: '/images',
    heading: /^Storage: Images$/,
    title: /^Images · /,
    writeAction: { button: /^Add image/, role: 'operator' },
  },
  {
    name: 'vm-backups-tab',
    path: '/vms?name=web1&tab=backups',
    heading: /^web1$/,
    title: /^web1 · /,
    writeAction: { button: /^Back up now/, role: 'operator' },
  },
  {
    name: 'vm-hardware',
    path: '/vms?name=db1&tab=hardware',
    heading: /^db1$/,
    title: /^db1 · /,
    writeAction: { button: /^Change CD drive 1/, role: 'operator' },
  },
  {
    name: 'backups',
    path: '/backups',
    heading: /^Backups$/,
    title: /^Backups · /,
    writeAction: { button: /^Scan storage/, role: 'operator' },
  },
  {
    name: 'vm-backup-policies',
    path: '/backups?tab=policies',
    heading: /^Backups: Policies$/,
    title: /^Backups · /,
    writeAction: { button: /^Create policy/, role: 'operator' },
  },
  {
    name: 'projects',
    path: '/projects',
    heading: /^Access: Projects$/,
    title: /^Projects · /,
    writeAction: { button: /^Create project/, role: 'admin' },
  },
  {
    name: 'hosts',
    path: '/hosts',
    heading: /^Hosts$/,
    title: /^Hosts · /,
    writeAction: { button: /^Add host/, role: 'admin' },
  },
  { name: 'host', path: '/hosts?name=host-0', heading: /^host-0$/, title: /^host-0 · / },
  { name: 'host-vms', path: '/hosts?name=host-0&tab=vms', heading: /^host-0$/, title: /^host-0 · / },
  { name: 'host-updates', path: '/hosts?name=host-0&tab=updates', heading: /^host-0$/, title: /^host-0 · / },
  { name: 'devices', path: '/hosts?tab=devices', heading: /^Hosts: Devices$/, title: /^Devices · / },
  { name: 'host-disks', path: '/hosts?name=host-0&tab=disks', heading: /^host-0$/, title: /^host-0 · / },
  {
    name: 'host-configuration',
    path: '/hosts?name=host-1&tab=configuration',
    heading: /^host-1$/,
    title: /^host-1 · /,
  },
  {
    name: 'pools',
    path: '/storage',
    heading: /^Storage: Pools$/,
    title: /^Storage · /,
    writeAction: { button: /^Create pool/, role: 'admin' },
  },
  {
    name: 'networks',
    path: '/networks',
    heading: /^Networks$/,
    title: /^Networks · /,
    writeAction: { button: /^Create network/, role: 'admin' },
  },
  {
    name: 'security-groups',
    path: '/networks?tab=security-groups',
    heading: /^Networks: Security groups$/,
    title: /^Networks · /,
    writeAction: { button: /^Create security group/, role: 'operator' },
  },
  {
    name: 'load-balancers',
    path: '/networks?tab=load-balancers',
    heading: /^Networks: Load balancers$/,
    title: /^Networks · /,
    writeAction: { button: /^Create load balancer/, role: 'operator' },
  },
  {
    name: 'jobs',
    path: '/jobs',
    heading: /^Jobs and data: Jobs$/,
    title: /^Jobs · /,
    writeAction: { button: /^Create job/, role: 'operator' },
  },
  {
    name: 'schedules',
    path: '/jobs?tab=schedules',
    heading: /^Jobs and data: Schedules$/,
    title: /^Schedules · /,
    writeAction: { button: /^Create schedule/, role: 'operator' },
  },
  {
    name: 'backup-destinations',
    path: '/backups?tab=destinations',
    heading: /^Backups: Destinations$/,
    title: /^Backups · /,
    writeAction: { button: /^Back up now on/, role: 'operator' },
  },
  { name: 'events', path: '/events', heading: /^Activity: Log$/, title: /^Log · / },
  { name: 'tasks', path: '/tasks', heading: /^Activity: Tasks$/, title: /^Tasks · / },
  { name: 'access', path: '/access', heading: /^Access: Users$/, title: /^Users · / },
  { name: 'certificates', path: '/certificates', heading: /^Settings: Certificates$/, title: /^Certificates · / },
  { name: 'recovery', path: '/recovery', heading: /^Backups: Recovery$/, title: /^Recovery · / },
  { name: 'settings', path: '/settings', heading: /^Settings$/, title: /^Settings · / },
  { name: 'account', path: '/account', heading: /^Account$/, title: /^Account · / },
];

/** Navigates on the client side, as a link in the dashboard does. The document is not reloaded. */
export const goTo = (page: Page, url: string): Promise<void> =>
  page.evaluate((target) => history.pushState(null, '', target), url);

/**
 * Navigates on the client side via the Account page, which resets any open dialogs and page state.
 *
 * This is faster than a reload, after which the browser would have to compile the dashboard and axe again. Compiling
 * that code takes longer than running it.
 */
export const resetAndGoTo = async (page: Page, url: string): Promise<void> => {
  await goTo(page, '/account');
  // If a dialog of the Account page is still open, the heading is hidden from the accessibility tree.
  await expect(page.getByRole('heading', { level: 1, name: 'Account', includeHidden: true })).toBeVisible();
  // pushState keeps the scroll position, and axe cannot check the contrast of text under the sticky header.
  await page.evaluate(() => scrollTo(0, 0));
  await goTo(page, url);
};

/** Opens an entry of the navigation, and then one of its tabs, by clicking. */
export const clickThrough = async (page: Page, entry: string, tab?: string): Promise<void> => {
  const click = (navigation: string, name: string) =>
    page.getByRole('navigation', { name: navigation, exact: true }).getByRole('link', { name, exact: true }).click();
  await click('Pages', entry);
  if (tab !== undefined) await click(`${entry} sections`, tab);
};
