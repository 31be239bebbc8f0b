import type { Role } from '@quorate/core/access/role';
/**
 * The table of all pages. `navigation.ts` arranges them in entries and tabs.
 * The overview's code is part of the main bundle. The other pages are preloaded after the first
 * render, so that they stay available if the replica fails.
 */
import {
  Archive,
  BadgeCheck,
  Bell,
  Boxes,
  Braces,
  Disc,
  File,
  FileDiff,
  FolderKanban,
  Gauge,
  HardDrive,
  History,
  LifeBuoy,
  ListChecks,
  ListTodo,
  type LucideIcon,
  Monitor,
  Network,
  PlugZap,
  Server,
  Settings,
  Siren,
  UserCog,
  Users,
} from 'lucide-react';
import { createEagerComponent, createLazyComponent, type LazyComponent } from '../lib/lazy-component';
import { MEMBER_PATHS, type PagePath } from '../lib/page-link';
import { OverviewRoute } from './overview-route';

export type Route = {
  readonly path: PagePath;
  readonly label: string;
  readonly icon: LucideIcon;
  /** The page's documentation, as a path below `/docs/`. */
  readonly help: string;
  readonly page: LazyComponent<object>;
};

export const routes: readonly Route[] = [
  {
    path: '/',
    label: 'Overview',
    icon: Gauge,
    help: 'guides/monitoring',
    page: createEagerComponent(OverviewRoute),
  },
  {
    path: '/vms',
    label: 'VMs',
    icon: Monitor,
    help: 'guides/virtual-machines',
    page: createLazyComponent(() => import('./vms/vms-route').then((file) => file.VmsRoute)),
  },
  {
    path: '/apply',
    label: 'Apply manifest',
    icon: FileDiff,
    help: 'guides/manifests',
    page: createLazyComponent(() => import('./apply/apply-route').then((file) => file.ApplyRoute)),
  },
  {
    path: '/images',
    label: 'Images',
    icon: Disc,
    help: 'guides/images',
    page: createLazyComponent(() => import('./images/images-route').then((file) => file.ImagesRoute)),
  },
  {
    path: '/projects',
    label: 'Projects',
    icon: FolderKanban,
    help: 'guides/projects',
    page: createLazyComponent(() => import('./projects/projects-route').then((file) => file.ProjectsRoute)),
  },
  {
    path: '/hosts',
    label: 'Hosts',
    icon: Server,
    help: 'guides/add-hosts',
    page: createLazyComponent(() => import('./hosts/hosts-route').then((file) => file.HostsRoute)),
  },
  {
    path: '/storage',
    label: 'Storage',
    icon: HardDrive,
    help: 'guides/storage-pools',
    page: createLazyComponent(() => import('./storage/storage-route').then((file) => file.StorageRoute)),
  },
  {
    path: '/networks',
    label: 'Networks',
    icon: Network,
    help: 'guides/vm-networking',
    page: createLazyComponent(() => import('./networks/networks-route').then((file) => file.NetworksRoute)),
  },
  {
    path: '/control-plane',
    label: 'Control plane',
    icon: Boxes,
    help: 'guides/control-plane',
    page: createLazyComponent(() =>
      import('./control-plane/control-plane-route').then((file) => file.ControlPlaneRoute),
    ),
  },
  {
    path: '/add-host',
    label: 'Add host',
    icon: PlugZap,
    help: 'guides/add-hosts',
    page: createLazyComponent(() => import('./add-host/add-host-route').then((file) => file.AddHostRoute)),
  },
  {
    path: '/backups',
    label: 'Backups',
    icon: Archive,
    help: 'guides/vm-backups',
    page: createLazyComponent(() => import('./backups/backups-route').then((file) => file.BackupsRoute)),
  },
  {
    path: '/recovery',
    label: 'Recovery',
    icon: LifeBuoy,
    help: 'troubleshooting/lost-quorum',
    page: createLazyComponent(() => import('./recovery/recovery-route').then((file) => file.RecoveryRoute)),
  },
  {
    path: '/certificates',
    label: 'Certificates',
    icon: BadgeCheck,
    help: 'guides/tls-certificates',
    page: createLazyComponent(() => import('./certificates/certificates-route').then((file) => file.CertificatesRoute)),
  },
  {
    path: '/jobs',
    label: 'Jobs',
    icon: ListTodo,
    help: 'guides/jobs',
    page: createLazyComponent(() => import('./jobs/jobs-route').then((file) => file.JobsRoute)),
  },
  {
    path: '/keys',
    label: 'Keys',
    icon: Braces,
    help: 'guides/key-value-store',
    page: createLazyComponent(() => import('./keys/keys-route').then((file) => file.KeysRoute)),
  },
  {
    path: '/files',
    label: 'Files',
    icon: File,
    help: 'guides/key-value-store#replicated-files',
    page: createLazyComponent(() => import('./files/files-route').then((file) => file.FilesRoute)),
  },
  {
    path: '/incidents',
    label: 'Incidents',
    icon: Siren,
    help: 'guides/alerts',
    page: createLazyComponent(() => import('./incidents/incidents-route').then((file) => file.IncidentsRoute)),
  },
  {
    path: '/alerts',
    label: 'Alerts',
    icon: Bell,
    help: 'guides/alerts',
    page: createLazyComponent(() => import('./alerts/alerts-route').then((file) => file.AlertsRoute)),
  },
  {
    path: '/tasks',
    label: 'Tasks',
    icon: ListChecks,
    help: 'guides/tasks',
    page: createLazyComponent(() => import('./tasks/tasks-route').then((file) => file.TasksRoute)),
  },
  {
    path: '/events',
    label: 'Log',
    icon: History,
    help: 'guides/monitoring',
    page: createLazyComponent(() => import('./events/events-route').then((file) => file.EventsRoute)),
  },
  {
    path: '/access',
    label: 'Users',
    icon: Users,
    help: 'guides/authentication',
    page: createLazyComponent(() => import('./access/access-route').then((file) => file.AccessRoute)),
  },
  {
    path: '/settings',
    label: 'Settings',
    icon: Settings,
    help: 'guides/configuration',
    page: createLazyComponent(() => import('./settings/settings-route').then((file) => file.SettingsRoute)),
  },
  {
    path: '/account',
    label: 'Account',
    icon: UserCog,
    help: 'guides/authentication',
    page: createLazyComponent(() => import('./account/account-route').then((file) => file.AccountRoute)),
  },
];

const loadMemberRoutes = () => import('./member-routes');

/** How the pages of a user with the member role differ from the pages of other users. */
const MEMBER_PAGES: Readonly<Partial<Record<PagePath, Partial<Route>>>> = {
  '/': {
    help: 'guides/projects',
    page: createLazyComponent(async () => (await loadMemberRoutes()).MemberOverviewRoute),
  },
  '/jobs': {
    label: 'Tasks',
    help: 'guides/virtual-machines',
    page: createLazyComponent(async () => (await loadMemberRoutes()).MemberTasksRoute),
  },
  '/access': {
    label: 'API access',
    page: createLazyComponent(async () => (await loadMemberRoutes()).MemberTokensRoute),
  },
};
const memberRoutes = routes
  .filter(({ path }) => MEMBER_PATHS.some((memberPath) => memberPath === path))
  .map((route) => ({ ...route, ...MEMBER_PAGES[route.path] }));

/** Lists the pages for a cluster role. */
export const listRoutes = (role: Role): readonly Route[] => (role === 'member' ? memberRoutes : routes);

/** Returns the route for a path, or null if there is none for this role. */
export const findRoute = (path: string, role: Role = 'admin'): Route | null =>
  listRoutes(role).find((route) => route.path === path) ?? null;
