'use client';

/**
 * Every page: address, name, icon and code. The code of the first page comes with the shell; that of the others is fetched once the first stands, so that
 * it is there when the replica is not.
 */
import {
  Activity,
  Archive,
  BadgeCheck,
  Bell,
  Braces,
  File,
  Gauge,
  History,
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

export type RouteGroup = 'Cluster' | 'Work' | 'History' | 'Administration';
export type Route = {
  readonly path: string;
  readonly label: string;
  readonly icon: LucideIcon;
  /** Where it stands in the navigation; null: elsewhere. */
  readonly group: RouteGroup | null;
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
    group: 'Cluster',
    key: 'o',
    help: 'guides/monitoring',
    part: createReadyPart(OverviewRoute),
  },
  {
    path: '/members',
    label: 'Members',
    icon: Network,
    group: 'Cluster',
    key: 'm',
    help: 'guides/replace-a-replica',
    part: createLazyPart(() => import('./members/members-route').then((file) => file.MembersRoute)),
  },
  {
    path: '/join',
    label: 'Join',
    icon: PlugZap,
    group: 'Cluster',
    key: 'j',
    help: 'getting-started/add-replicas',
    part: createLazyPart(() => import('./join/join-route').then((file) => file.JoinRoute)),
  },
  {
    path: '/simulator',
    label: 'Simulator',
    icon: SlidersHorizontal,
    group: 'Cluster',
    key: 's',
    help: 'getting-started/requirements#how-many-replicas',
    part: createLazyPart(() => import('./simulator/simulator-route').then((file) => file.SimulatorRoute)),
  },
  {
    path: '/alerts',
    label: 'Alerts',
    icon: Bell,
    group: 'Cluster',
    key: 'l',
    help: 'guides/alerts',
    part: createLazyPart(() => import('./alerts/alerts-route').then((file) => file.AlertsRoute)),
  },
  {
    path: '/diagnostics',
    label: 'Diagnostics',
    icon: Activity,
    group: 'Cluster',
    key: 'd',
    help: 'guides/logs-and-diagnostics',
    part: createLazyPart(() => import('./diagnostics/diagnostics-route').then((file) => file.DiagnosticsRoute)),
  },
  {
    path: '/machines',
    label: 'Machines',
    icon: Monitor,
    group: 'Work',
    key: 'v',
    help: 'guides/virtual-machines',
    part: createLazyPart(() => import('./machines/machines-route').then((file) => file.MachinesRoute)),
  },
  {
    path: '/hosts',
    label: 'Hosts',
    icon: Server,
    group: 'Work',
    key: 'h',
    help: 'guides/nodes',
    part: createLazyPart(() => import('./hosts/hosts-route').then((file) => file.HostsRoute)),
  },
  {
    path: '/jobs',
    label: 'Jobs',
    icon: ListTodo,
    group: 'Work',
    key: 'w',
    help: 'guides/jobs',
    part: createLazyPart(() => import('./jobs/jobs-route').then((file) => file.JobsRoute)),
  },
  {
    path: '/keys',
    label: 'Keys and values',
    icon: Braces,
    group: 'Work',
    key: 'k',
    help: 'guides/key-value-store',
    part: createLazyPart(() => import('./keys/keys-route').then((file) => file.KeysRoute)),
  },
  {
    path: '/files',
    label: 'Files',
    icon: File,
    group: 'Work',
    key: 'f',
    help: 'guides/replicated-files',
    part: createLazyPart(() => import('./files/files-route').then((file) => file.FilesRoute)),
  },
  {
    path: '/backups',
    label: 'Backups',
    icon: Archive,
    group: 'Work',
    key: 'b',
    help: 'guides/cluster-backups',
    part: createLazyPart(() => import('./backups/backups-route').then((file) => file.BackupsRoute)),
  },
  {
    path: '/events',
    label: 'Events and audit',
    icon: History,
    group: 'History',
    key: 'e',
    help: 'guides/monitoring',
    part: createLazyPart(() => import('./events/events-route').then((file) => file.EventsRoute)),
  },
  {
    path: '/access',
    label: 'Access',
    icon: Users,
    group: 'Administration',
    key: 'a',
    help: 'guides/authentication',
    part: createLazyPart(() => import('./access/access-route').then((file) => file.AccessRoute)),
  },
  {
    path: '/certificates',
    label: 'Certificates',
    icon: BadgeCheck,
    group: 'Administration',
    key: 'c',
    help: 'guides/tls-certificates',
    part: createLazyPart(() => import('./certificates/certificates-route').then((file) => file.CertificatesRoute)),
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
    path: '/recovery',
    label: 'Recovery',
    icon: History,
    group: null,
    key: 'r',
    help: 'troubleshooting/lost-quorum',
    part: createLazyPart(() => import('./recovery/recovery-route').then((file) => file.RecoveryRoute)),
  },
  {
    path: '/account',
    label: 'Sign-in security',
    icon: UserCog,
    group: null,
    key: 'y',
    help: 'guides/authentication',
    part: createLazyPart(() => import('./account/account-route').then((file) => file.AccountRoute)),
  },
];

/** The page at a path; null when there is none. */
export const findRoute = (path: string): Route | null => routes.find((route) => route.path === path) ?? null;
