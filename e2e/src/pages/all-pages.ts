/** Every page of the dashboard behind the door, by what a person reads on it. */
import type { Page } from '@playwright/test';
import { expectPage } from '../harness/expect-page';

export type PageRow = {
  /** Name of its pictures. */
  readonly name: string;
  readonly path: string;
  /** Its level-1 heading. */
  readonly heading: RegExp;
  /** Beginning of the browser tab's title. */
  readonly title: RegExp;
  /** A button that changes something, and whose role may: it must say why when it cannot be used. */
  readonly change?: { readonly button: RegExp; readonly role: 'operator' | 'admin' };
};

export const ALL_PAGES: readonly PageRow[] = [
  {
    name: 'overview',
    path: '/',
    heading: /Survives|Does not survive|Cannot write/,
    title: /^Overview · /,
    change: { button: /^Add a replica/, role: 'admin' },
  },
  { name: 'members', path: '/replicas', heading: /^Members$/, title: /^Members · /, change: { button: /^Remove quorate-1/, role: 'operator' } },
  { name: 'join', path: '/join', heading: /^Join$/, title: /^Join · /, change: { button: /^(Create|Make).*(token|invitation)/, role: 'admin' } },
  { name: 'join-pull', path: '/join?way=pull', heading: /^Join$/, title: /^Join · / },
  { name: 'simulator', path: '/simulator', heading: /^Simulator$/, title: /^Simulator · / },
  { name: 'alerts', path: '/alerts', heading: /^Alerts$/, title: /^Alerts · /, change: { button: /^Create channel/, role: 'admin' } },
  { name: 'diagnostics', path: '/diagnostics', heading: /^Diagnostics$/, title: /^Diagnostics · / },
  { name: 'trends', path: '/diagnostics?tab=trends', heading: /^Diagnostics$/, title: /^Diagnostics · / },
  { name: 'keys', path: '/keys', heading: /^Keys and values$/, title: /^Keys and values · /, change: { button: /^Create key/, role: 'operator' } },
  { name: 'files', path: '/files', heading: /^Files$/, title: /^Files · /, change: { button: /^Upload file/, role: 'operator' } },
  { name: 'machines', path: '/vms', heading: /^Machines$/, title: /^Machines · /, change: { button: /^New machine/, role: 'operator' } },
  { name: 'machine', path: '/vms?name=db1&tab=details', heading: /^db1$/, title: /^db1 · /, change: { button: /^Stop…/, role: 'operator' } },
  { name: 'images', path: '/images', heading: /^Machines$/, title: /^Machines · /, change: { button: /^Add an image/, role: 'operator' } },
  {
    name: 'machine-backups',
    path: '/vms?name=web1&tab=backups',
    heading: /^web1$/,
    title: /^web1 · /,
    change: { button: /^Back up now/, role: 'operator' },
  },
  { name: 'hosts', path: '/nodes', heading: /^Hosts$/, title: /^Hosts · /, change: { button: /^Add a host/, role: 'admin' } },
  { name: 'pools', path: '/storage', heading: /^Hosts$/, title: /^Hosts · /, change: { button: /^Add a pool/, role: 'admin' } },
  { name: 'networks', path: '/networks', heading: /^Hosts$/, title: /^Hosts · /, change: { button: /^Add a network/, role: 'admin' } },
  { name: 'jobs', path: '/jobs', heading: /^Jobs$/, title: /^Jobs · /, change: { button: /^Create job/, role: 'operator' } },
  { name: 'queues', path: '/jobs?tab=queues', heading: /^Jobs$/, title: /^Jobs · / },
  { name: 'schedules', path: '/jobs?tab=schedules', heading: /^Jobs$/, title: /^Jobs · /, change: { button: /^Create schedule/, role: 'operator' } },
  { name: 'workers', path: '/jobs?tab=workers', heading: /^Jobs$/, title: /^Jobs · / },
  { name: 'backups', path: '/backups', heading: /^Backups$/, title: /^Backups · /, change: { button: /^Create backup/, role: 'operator' } },
  { name: 'events', path: '/events', heading: /^Events and audit$/, title: /^Events and audit · / },
  { name: 'timeline', path: '/events?tab=timeline', heading: /^Events and audit$/, title: /^Events and audit · / },
  { name: 'audit', path: '/events?tab=audit', heading: /^Events and audit$/, title: /^Events and audit · / },
  { name: 'access', path: '/access', heading: /^Access$/, title: /^Access · / },
  { name: 'api-tokens', path: '/access?tab=tokens', heading: /^Access$/, title: /^Access · / },
  { name: 'sessions', path: '/access?tab=sessions', heading: /^Access$/, title: /^Access · / },
  { name: 'certificates', path: '/certificates', heading: /^Certificates$/, title: /^Certificates · / },
  { name: 'recovery', path: '/recovery', heading: /^Recovery$/, title: /^Recovery · / },
  { name: 'settings', path: '/settings', heading: /^Settings$/, title: /^Settings · / },
  { name: 'account', path: '/account', heading: /^Sign-in security$/, title: /^Sign-in security · / },
];

/** Shows another address as a link of the page does: nothing is loaded. */
export const goTo = (page: Page, address: string): Promise<void> => page.evaluate((to) => history.pushState(null, '', to), address);

/**
 * The same by way of another page, with which all goes that was open. Whoever looks at many pages loads none of them anew: the browser would have to learn
 * again how to run their code, and that of axe, which takes longer than to run it.
 */
export const goAfresh = async (page: Page, address: string): Promise<void> => {
  await goTo(page, '/account');
  await expectPage(page.getByRole('heading', { level: 1, name: 'Account' })).toBeVisible();
  await goTo(page, address);
};
