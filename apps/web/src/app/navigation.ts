/** The entries of the navigation and their tabs. `routes.ts` maps the paths to the code of the pages. */

import type { Role } from '@quorate/core/access/role';
import {
  Archive,
  Disc,
  Gauge,
  HardDrive,
  History,
  KeyRound,
  ListTodo,
  type LucideIcon,
  Monitor,
  Network,
  Server,
  Settings,
  Users,
} from 'lucide-react';
import { pageLink } from '../lib/page-link';

/** One tab of an entry. */
export type View = {
  /** A path, optionally with `?tab=`. */
  readonly href: string;
  readonly label: string;
  /** True if the view shows only the selected project. Other views are marked as cluster-wide. */
  readonly followsProject?: true;
};

export type NavEntry = {
  readonly label: string;
  readonly icon: LucideIcon;
  /** The entry links to its first view. Tabs are shown if there are several views. */
  readonly views: readonly [View, ...View[]];
};

const projectView = (href: string, label: string): View => ({ href, label, followsProject: true });

const LOG = projectView(pageLink('/events'), 'Log');
const VMS: NavEntry = { label: 'VMs', icon: Monitor, views: [projectView(pageLink('/vms'), 'VMs')] };
const IMAGES = projectView(pageLink('/images'), 'Images');
const NETWORKS: NavEntry = {
  label: 'Networks',
  icon: Network,
  views: [
    projectView(pageLink('/networks'), 'Networks'),
    projectView(pageLink('/networks', { tab: 'security-groups' }), 'Security groups'),
    projectView(pageLink('/networks', { tab: 'load-balancers' }), 'Load balancers'),
  ],
};
const VM_BACKUPS: NavEntry['views'] = [
  projectView(pageLink('/backups'), 'Backups'),
  projectView(pageLink('/backups', { tab: 'policies' }), 'Policies'),
];

/** The groups of entries, from top to bottom. */
const GROUPS: readonly (readonly NavEntry[])[] = [
  [
    { label: 'Overview', icon: Gauge, views: [projectView(pageLink('/'), 'Overview')] },
    VMS,
    {
      label: 'Hosts',
      icon: Server,
      views: [
        { href: pageLink('/hosts'), label: 'Hosts' },
        { href: pageLink('/control-plane'), label: 'Control plane' },
        { href: pageLink('/hosts', { tab: 'devices' }), label: 'Devices' },
      ],
    },
    { label: 'Storage', icon: HardDrive, views: [{ href: pageLink('/storage'), label: 'Pools' }, IMAGES] },
    NETWORKS,
    {
      label: 'Backups',
      icon: Archive,
      views: [
        ...VM_BACKUPS,
        { href: pageLink('/backups', { tab: 'destinations' }), label: 'Destinations' },
        { href: pageLink('/recovery'), label: 'Recovery' },
      ],
    },
  ],
  [
    {
      label: 'Activity',
      icon: History,
      views: [{ href: pageLink('/incidents'), label: 'Incidents' }, projectView(pageLink('/tasks'), 'Tasks'), LOG],
    },
    {
      label: 'Jobs and data',
      icon: ListTodo,
      views: [
        projectView(pageLink('/jobs'), 'Jobs'),
        { href: pageLink('/jobs', { tab: 'schedules' }), label: 'Schedules' },
        { href: pageLink('/keys'), label: 'Keys' },
        { href: pageLink('/files'), label: 'Files' },
      ],
    },
    {
      label: 'Access',
      icon: Users,
      views: [
        { href: pageLink('/access'), label: 'Users' },
        { href: pageLink('/projects'), label: 'Projects' },
      ],
    },
    {
      label: 'Settings',
      icon: Settings,
      views: [
        { href: pageLink('/settings'), label: 'Settings' },
        { href: pageLink('/alerts'), label: 'Alerts' },
        { href: pageLink('/certificates'), label: 'Certificates' },
      ],
    },
  ],
];

/** The navigation of a user with the member role. */
const MEMBER_GROUPS: typeof GROUPS = [
  [
    { label: 'Overview', icon: Gauge, views: [projectView(pageLink('/'), 'Overview')] },
    VMS,
    { label: 'Images', icon: Disc, views: [IMAGES] },
    NETWORKS,
    { label: 'Backups', icon: Archive, views: VM_BACKUPS },
  ],
  [
    { label: 'Activity', icon: History, views: [projectView(pageLink('/jobs'), 'Tasks'), LOG] },
    { label: 'API access', icon: KeyRound, views: [{ href: pageLink('/access'), label: 'API access' }] },
  ],
];

/** Lists the entries for a cluster role, in the groups that the navigation separates. */
export const listNavGroups = (role: Role): typeof GROUPS => (role === 'member' ? MEMBER_GROUPS : GROUPS);

/**
 * Returns the entry and the view of a URL, or null for a page outside the navigation, such as Account.
 *
 * @param tab - The URL's `tab` parameter. An unknown tab selects the first view of the path.
 */
export const findView = (role: Role, path: string, tab: string | null = null) => {
  const all = listNavGroups(role)
    .flat()
    .flatMap((entry) => entry.views.map((view) => ({ entry, view })));
  const findHref = (href: string) => all.find(({ view }) => view.href === href);
  // The page that applies a manifest has no tab, and belongs to the VMs.
  if (path === '/apply') return findHref('/vms') ?? null;
  if (path === '/add-host') return findHref('/hosts') ?? null;
  return findHref(`${path}?tab=${tab}`) ?? findHref(path) ?? null;
};
