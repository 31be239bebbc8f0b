'use client';

/**
 * Every page: address, name, icon and code. The code of the first page comes with the shell; that of the others is fetched once the first stands, so that
 * it is there when the replica is not.
 */
import {
  Activity,
  Archive,
  ArchiveRestore,
  BadgeCheck,
  Bell,
  Boxes,
  Braces,
  Disc,
  File,
  Gauge,
  HardDrive,
  History,
  LifeBuoy,
  ListTodo,
  type LucideIcon,
  Monitor,
  Network,
  PlugZap,
  Server,
  Settings,
  SlidersHorizontal,
  UserCog,
  Users,
} from 'lucide-react';
import { createLazyPart, createReadyPart, type LazyPart } from '../lib/lazy-part';
import { OverviewRoute } from './overview-route';

/** The sections of the navigation, from top to bottom. */
export const ROUTE_GROUPS = ['Compute', 'Cluster', 'Jobs and data', 'Monitoring', 'Administration'] as const;
export type Route = {
  readonly path: string;
  readonly label: string;
  readonly icon: LucideIcon;
  /** The section of the navigation. A page without a section is listed above all sections. */
  readonly group: (typeof ROUTE_GROUPS)[number] | null;
  /** Second key of the shortcut "g …". */
  readonly key: string;
  /** The document that tells more. */
  readonly help: string;
  readonly part: LazyPart<object>;
};

export const routes: readonly Route[] = [
  {
    path: '/',
    label: 'Overview',
    icon: Gauge,
    group: null,
    key: 'o',
    help: 'guides/monitoring',
    part: createReadyPart(OverviewRoute),
  },
  {
    path: '/vms',
    label: 'VMs',
    icon: Monitor,
    group: 'Compute',
    key: 'v',
    help: 'guides/virtual-machines',
    part: createLazyPart(() => import('./vms/vms-route').then((file) => file.VmsRoute)),
  },
  {
    path: '/images',
    label: 'Images',
    icon: Disc,
    group: 'Compute',
    key: 'i',
    help: 'guides/storage-and-images',
    part: createLazyPart(() => import('./images/images-route').then((file) => file.ImagesRoute)),
  },
  {
    path: '/nodes',
    label: 'Nodes',
    icon: Server,
    group: 'Compute',
    key: 'n',
    help: 'guides/nodes',
    part: createLazyPart(() => import('./nodes/nodes-route').then((file) => file.NodesRoute)),
  },
  {
    path: '/storage',
    label: 'Storage',
    icon: HardDrive,
    group: 'Compute',
    key: 'p',
    help: 'guides/storage-and-images',
    part: createLazyPart(() => import('./storage/storage-route').then((file) => file.StorageRoute)),
  },
  {
    path: '/networks',
    label: 'Networks',
    icon: Network,
    group: 'Compute',
    key: 'x',
    help: 'guides/vm-networking',
    part: createLazyPart(() => import('./networks/networks-route').then((file) => file.NetworksRoute)),
  },
  {
    path: '/vm-backups',
    label: 'VM backups',
    icon: ArchiveRestore,
    group: 'Compute',
    key: 'u',
    help: 'guides/vm-backups',
    part: createLazyPart(() => import('./vm-backups/vm-backups-route').then((file) => file.VmBackupsRoute)),
  },
  {
    path: '/replicas',
    label: 'Replicas',
    icon: Boxes,
    group: 'Cluster',
    key: 'm',
    help: 'guides/replace-a-replica',
    part: createLazyPart(() => import('./replicas/replicas-route').then((file) => file.ReplicasRoute)),
  },
  {
    path: '/join',
    label: 'Add replica',
    icon: PlugZap,
    group: 'Cluster',
    key: 'j',
    help: 'getting-started/add-replicas',
    part: createLazyPart(() => import('./join/join-route').then((file) => file.JoinRoute)),
  },
  {
    path: '/backups',
    label: 'Cluster backups',
    icon: Archive,
    group: 'Cluster',
    key: 'b',
    help: 'guides/cluster-backups',
    part: createLazyPart(() => import('./backups/backups-route').then((file) => file.BackupsRoute)),
  },
  {
    path: '/recovery',
    label: 'Disaster recovery',
    icon: LifeBuoy,
    group: 'Cluster',
    key: 'r',
    help: 'troubleshooting/lost-quorum',
    part: createLazyPart(() => import('./recovery/recovery-route').then((file) => file.RecoveryRoute)),
  },
  {
    path: '/certificates',
    label: 'Certificates',
    icon: BadgeCheck,
    group: 'Cluster',
    key: 'c',
    help: 'guides/tls-certificates',
    part: createLazyPart(() => import('./certificates/certificates-route').then((file) => file.CertificatesRoute)),
  },
  {
    path: '/simulator',
    label: 'Failure simulator',
    icon: SlidersHorizontal,
    group: 'Cluster',
    key: 's',
    help: 'getting-started/requirements#number-of-replicas',
    part: createLazyPart(() => import('./simulator/simulator-route').then((file) => file.SimulatorRoute)),
  },
  {
    path: '/jobs',
    label: 'Jobs',
    icon: ListTodo,
    group: 'Jobs and data',
    key: 'w',
    help: 'guides/jobs',
    part: createLazyPart(() => import('./jobs/jobs-route').then((file) => file.JobsRoute)),
  },
  {
    path: '/keys',
    label: 'Key-value store',
    icon: Braces,
    group: 'Jobs and data',
    key: 'k',
    help: 'guides/key-value-store',
    part: createLazyPart(() => import('./keys/keys-route').then((file) => file.KeysRoute)),
  },
  {
    path: '/files',
    label: 'Files',
    icon: File,
    group: 'Jobs and data',
    key: 'f',
    help: 'guides/replicated-files',
    part: createLazyPart(() => import('./files/files-route').then((file) => file.FilesRoute)),
  },
  {
    path: '/alerts',
    label: 'Alerts',
    icon: Bell,
    group: 'Monitoring',
    key: 'l',
    help: 'guides/alerts',
    part: createLazyPart(() => import('./alerts/alerts-route').then((file) => file.AlertsRoute)),
  },
  {
    path: '/events',
    label: 'Events',
    icon: History,
    group: 'Monitoring',
    key: 'e',
    help: 'guides/monitoring',
    part: createLazyPart(() => import('./events/events-route').then((file) => file.EventsRoute)),
  },
  {
    path: '/diagnostics',
    label: 'Diagnostics',
    icon: Activity,
    group: 'Monitoring',
    key: 'd',
    help: 'guides/logs-and-diagnostics',
    part: createLazyPart(() => import('./diagnostics/diagnostics-route').then((file) => file.DiagnosticsRoute)),
  },
  {
    path: '/access',
    label: 'Access control',
    icon: Users,
    group: 'Administration',
    key: 'a',
    help: 'guides/authentication',
    part: createLazyPart(() => import('./access/access-route').then((file) => file.AccessRoute)),
  },
  {
    path: '/settings',
    label: 'Settings',
    icon: Settings,
    group: 'Administration',
    key: 't',
    help: 'guides/configuration',
    part: createLazyPart(() => import('./settings/settings-route').then((file) => file.SettingsRoute)),
  },
  {
    path: '/account',
    label: 'Account',
    icon: UserCog,
    group: 'Administration',
    key: 'y',
    help: 'guides/authentication',
    part: createLazyPart(() => import('./account/account-route').then((file) => file.AccountRoute)),
  },
];

/** The page at a path; null when there is none. */
export const findRoute = (path: string): Route | null => routes.find((route) => route.path === path) ?? null;
