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
    change: { button: /^Add replica/, role: 'admin' },
  },
  {
    name: 'members',
    path: '/replicas',
    heading: /^Replicas$/,
    title: /^Replicas · /,
    change: { button: /^Evict quorate-3/, role: 'operator' },
  },
  {
    name: 'join',
    path: '/join',
    heading: /^Add replica$/,
    title: /^Add replica · /,
    change: { button: /^(Create|Make).*(token|invitation)/, role: 'admin' },
  },
  { name: 'join-pull', path: '/join?way=pull', heading: /^Add replica$/, title: /^Add replica · / },
  { name: 'simulator', path: '/simulator', heading: /^Failure simulator$/, title: /^Failure simulator · / },
  {
    name: 'alerts',
    path: '/alerts',
    heading: /^Alerts$/,
    title: /^Alerts · /,
    change: { button: /^Create channel/, role: 'admin' },
  },
  { name: 'diagnostics', path: '/diagnostics', heading: /^Diagnostics$/, title: /^Diagnostics · / },
  { name: 'trends', path: '/diagnostics?tab=trends', heading: /^Diagnostics$/, title: /^Diagnostics · / },
  {
    name: 'keys',
    path: '/keys',
    heading: /^Key-value store$/,
    title: /^Key-value store · /,
    change: { button: /^Create key/, role: 'operator' },
  },
  {
    name: 'files',
    path: '/files',
    heading: /^Files$/,
    title: /^Files · /,
    change: { button: /^Upload file/, role: 'operator' },
  },
  {
    name: 'machines',
    path: '/vms',
    heading: /^VMs$/,
    title: /^VMs · /,
    change: { button: /^Create VM/, role: 'operator' },
  },
  {
    name: 'machine',
    path: '/vms?name=db1',
    heading: /^db1$/,
    title: /^db1 · /,
    change: { button: /^Shut down…/, role: 'operator' },
  },
  {
    name: 'images',
    path: '/images',
    heading: /^Images$/,
    title: /^Images · /,
    change: { button: /^Add image/, role: 'operator' },
  },
  {
    name: 'machine-backups',
    path: '/vms?name=web1&tab=backups',
    heading: /^web1$/,
    title: /^web1 · /,
    change: { button: /^Back up now/, role: 'operator' },
  },
  {
    name: 'machine-hardware',
    path: '/vms?name=db1&tab=hardware',
    heading: /^db1$/,
    title: /^db1 · /,
    change: { button: /^Resize disk 0/, role: 'operator' },
  },
  {
    name: 'vm-backups',
    path: '/vm-backups',
    heading: /^VM backups$/,
    title: /^VM backups · /,
    change: { button: /^Scan storage/, role: 'operator' },
  },
  {
    name: 'hosts',
    path: '/nodes',
    heading: /^Nodes$/,
    title: /^Nodes · /,
    change: { button: /^Add node/, role: 'admin' },
  },
  {
    name: 'pools',
    path: '/storage',
    heading: /^Storage$/,
    title: /^Storage · /,
    change: { button: /^Create pool/, role: 'admin' },
  },
  {
    name: 'networks',
    path: '/networks',
    heading: /^Networks$/,
    title: /^Networks · /,
    change: { button: /^Create network/, role: 'admin' },
  },
  {
    name: 'jobs',
    path: '/jobs',
    heading: /^Jobs$/,
    title: /^Jobs · /,
    change: { button: /^Create job/, role: 'operator' },
  },
  { name: 'queues', path: '/jobs?tab=queues', heading: /^Jobs$/, title: /^Jobs · / },
  {
    name: 'schedules',
    path: '/jobs?tab=schedules',
    heading: /^Jobs$/,
    title: /^Jobs · /,
    change: { button: /^Create schedule/, role: 'operator' },
  },
  { name: 'workers', path: '/jobs?tab=workers', heading: /^Jobs$/, title: /^Jobs · / },
  {
    name: 'backups',
    path: '/backups',
    heading: /^Cluster backups$/,
    title: /^Cluster backups · /,
    change: { button: /^Create backup/, role: 'operator' },
  },
  { name: 'events', path: '/events', heading: /^Events$/, title: /^Events · / },
  { name: 'timeline', path: '/events?tab=timeline', heading: /^Events$/, title: /^Events · / },
  { name: 'audit', path: '/events?tab=audit', heading: /^Events$/, title: /^Events · / },
  { name: 'access', path: '/access', heading: /^Access control$/, title: /^Access control · / },
  { name: 'api-tokens', path: '/access?tab=tokens', heading: /^Access control$/, title: /^Access control · / },
  { name: 'sessions', path: '/access?tab=sessions', heading: /^Access control$/, title: /^Access control · / },
  { name: 'certificates', path: '/certificates', heading: /^Certificates$/, title: /^Certificates · / },
  { name: 'recovery', path: '/recovery', heading: /^Disaster recovery$/, title: /^Disaster recovery · / },
  { name: 'settings', path: '/settings', heading: /^Settings$/, title: /^Settings · / },
  { name: 'account', path: '/account', heading: /^Account$/, title: /^Account · / },
];

/** Shows another address as a link of the page does: nothing is loaded. */
export const goTo = (page: Page, address: string): Promise<void> =>
  page.evaluate((to) => history.pushState(null, '', to), address);

/**
 * The same by way of another page, with which all goes that was open. Whoever looks at many pages loads none of them anew: the browser would have to learn
 * again how to run their code, and that of axe, which takes longer than to run it.
 */
export const goAfresh = async (page: Page, address: string): Promise<void> => {
  await goTo(page, '/account');
  await expectPage(page.getByRole('heading', { level: 1, name: 'Account' })).toBeVisible();
  await goTo(page, address);
};
