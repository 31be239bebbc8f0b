// Searches the cluster's resources (VMs, users, backups, jobs and others) for the command palette.

import type { AccessRule, Role } from '@quorate/core/access/role';
import { roleAllows } from '@quorate/core/access/role-allows';
import { RESOURCE_KINDS, type ResourceRouterName } from '@quorate/core/api/resource-kinds';
import { parseJobId } from '@quorate/core/jobs/job-id';
import { type QueryKey, useQueries } from '@tanstack/react-query';
import {
  Archive,
  Braces,
  CalendarClock,
  File,
  HardDrive,
  KeyRound,
  ListTodo,
  type LucideIcon,
  Monitor,
  Network,
  PlugZap,
  Server,
  Shield,
  Split,
  UserRound,
} from 'lucide-react';
import { useEffect, useState } from 'react';
import { vmPagePath } from '../../components/compute-components';
import { hostPagePath } from '../../components/host-link';
import { describePayload } from '../../components/jobs/describe-payload';
import { loadBalancerPath, networkPath, securityGroupPath } from '../../components/network-display';
import { type ApiClient, type Trpc, useApi, useTRPC } from '../../lib/api-context';
import { capitalize, formatList } from '../../lib/format';
import { followLink } from '../../lib/leave-guard';
import { pageLink } from '../../lib/page-link';
import { useProject, useRoles } from '../../lib/project-context';
import { derivedQueryKey } from '../../lib/query-options';
import type { PaletteCommand } from './command-palette';
import { splitVmAction } from './palette-search';

/** The delay between the last keystroke and the search requests. */
const DEBOUNCE_MS = 200;
const MIN_SEARCH_LENGTH = 2;
/** The maximum number of results per resource type. If there are more, a link leads to the full list. */
const MAX_RESULTS_PER_TYPE = 4;

type SearchResult = {
  readonly resources: readonly (readonly [label: string, address: string])[];
  readonly nextCursor: string | null;
};
type ResourceType = {
  readonly group: string;
  readonly icon: LucideIcon;
  readonly rule?: AccessRule;
  /** The search covers only the selected project, and a project role is enough for it. */
  readonly isInProject?: boolean;
  /** Returns the link to the resource's list page with all results of a search. */
  readonly toList: (search: string) => string;
  /** The procedure that `find` calls. Search results are cached under its key. */
  readonly procedure: (trpc: Trpc) => { readonly pathKey: () => QueryKey };
  readonly find: (
    api: ApiClient,
    input: { readonly search: string; readonly limit: number },
    options: { readonly signal: AbortSignal; readonly context: { readonly project?: string | undefined } },
  ) => Promise<SearchResult>;
};

type KindPage = Pick<ResourceType, 'icon' | 'toList'> & { readonly toPath: (fullName: string) => string };

/** Searches one of the `RESOURCE_KINDS`. The palette lists only the kinds for which it has a link. */
const searchKind = (router: ResourceRouterName, { toPath, ...page }: KindPage): ResourceType => ({
  ...page,
  group: capitalize(RESOURCE_KINDS[router].nouns),
  isInProject: RESOURCE_KINDS[router].scope === 'project',
  procedure: (trpc) => trpc[router].list,
  find: async (api, ...args) => {
    const { items, nextCursor } = await api[router].list.query(...args);
    return { nextCursor, resources: items.map(({ metadata: { fullName } }) => [fullName, toPath(fullName)]) };
  },
});

const VM_SEARCH = searchKind('vms', {
  icon: Monitor,
  toList: (search) => pageLink('/vms', { search }),
  toPath: vmPagePath,
});

/** For a text such as "wiki console", finds the VMs by the other words, and lists the matching actions of each. */
const findVms: ResourceType['find'] = async (api, input, options) => {
  const { search, actions } = splitVmAction(input.search);
  const result = await VM_SEARCH.find(api, { ...input, search }, options);
  if (actions.length === 0) return result;
  const resources = result.resources.flatMap(([name, address]) =>
    actions.map(({ label, query }) => [`${name}: ${label}`, `${address}&${query}`] as const),
  );
  return { resources: resources.slice(0, MAX_RESULTS_PER_TYPE), nextCursor: null };
};

const RESOURCE_TYPES: readonly ResourceType[] = [
  { ...VM_SEARCH, find: findVms },
  {
    group: 'Users',
    icon: UserRound,
    rule: 'admin',
    toList: (search) => pageLink('/access', { search }),
    procedure: (trpc) => trpc.access.users.list,
    find: (api, ...args) =>
      api.access.users.list.query(...args).then((page) => ({
        ...page,
        resources: page.users.map(({ userName, id }) => [userName, pageLink('/access', { user: id })]),
      })),
  },
  {
    group: 'Cluster backups',
    icon: Archive,
    toList: (search) => pageLink('/backups', { search }),
    procedure: (trpc) => trpc.backups.list,
    find: (api, ...args) =>
      api.backups.list.query(...args).then((page) => ({
        ...page,
        resources: page.snapshots.map(({ name }) => [name, pageLink('/backups', { name })]),
      })),
  },
  {
    group: 'Keys',
    icon: Braces,
    toList: (search) => pageLink('/keys', { search }),
    procedure: (trpc) => trpc.kv.list,
    find: (api, ...args) =>
      api.kv.list.query(...args).then((page) => ({
        ...page,
        resources: page.entries.map(({ key }) => [key, pageLink('/keys', { prefix: key })]),
      })),
  },
  {
    group: 'Files',
    icon: File,
    toList: (search) => pageLink('/files', { search }),
    procedure: (trpc) => trpc.files.list,
    find: async (api, { search }, options) => {
      const { files } = await api.files.list.query(undefined, options);
      const found = files.filter(({ name }) => name.toLowerCase().includes(search.toLowerCase()));
      return { nextCursor: null, resources: found.map(({ name }) => [name, pageLink('/files', { search: name })]) };
    },
  },
  {
    group: 'Schedules',
    icon: CalendarClock,
    toList: (search) => pageLink('/jobs', { tab: 'schedules', search }),
    procedure: (trpc) => trpc.schedules.list,
    find: (api, ...args) =>
      api.schedules.list.query(...args).then((page) => ({
        ...page,
        resources: page.schedules.map(({ name }) => [name, pageLink('/jobs', { tab: 'schedules', search: name })]),
      })),
  },
  {
    group: 'API tokens',
    icon: KeyRound,
    toList: (search) => pageLink('/access', { tab: 'tokens', search }),
    procedure: (trpc) => trpc.access.tokens.list,
    find: (api, ...args) =>
      api.access.tokens.list.query(...args).then((page) => ({
        ...page,
        resources: page.tokens.map(({ name, id }) => [name, pageLink('/access', { tab: 'tokens', search: id })]),
      })),
  },
  {
    group: 'Join tokens',
    icon: PlugZap,
    toList: (search) => pageLink('/control-plane', { search }),
    procedure: (trpc) => trpc.joinTokens.list,
    find: (api, ...args) =>
      api.joinTokens.list.query(...args).then((page) => ({
        ...page,
        resources: page.tokens.map(({ name, id }) => [name ?? id, pageLink('/control-plane', { search: id })]),
      })),
  },
  searchKind('pools', {
    icon: HardDrive,
    toList: (search) => pageLink('/storage', { search }),
    toPath: (name) => pageLink('/storage', { name }),
  }),
  {
    ...searchKind('nodes', { icon: Server, toList: (search) => pageLink('/hosts', { search }), toPath: hostPagePath }),
    group: 'Hosts',
  },
  searchKind('securityGroups', {
    icon: Shield,
    toList: (search) => pageLink('/networks', { tab: 'security-groups', search }),
    toPath: securityGroupPath,
  }),
  searchKind('loadBalancers', {
    icon: Split,
    toList: (search) => pageLink('/networks', { tab: 'load-balancers', search }),
    toPath: loadBalancerPath,
  }),
  searchKind('networks', { icon: Network, toList: (search) => pageLink('/networks', { search }), toPath: networkPath }),
  {
    group: 'Jobs',
    isInProject: true,
    icon: ListTodo,
    toList: (search) => pageLink('/jobs', { search }),
    procedure: (trpc) => trpc.jobs.list,
    find: async (api, { search }, options) => {
      // Look up a job ID directly, so that the job is found regardless of its age.
      const exactMatch =
        parseJobId(search) === null ? null : await api.jobs.show.query({ id: search }, options).catch(() => null);
      const { jobs, nextCursor } = exactMatch
        ? { jobs: [exactMatch], nextCursor: null }
        : await api.jobs.list.query({ search, limit: 100 }, options);
      return {
        nextCursor,
        resources: jobs.map(({ kind, payload, id }) => [
          `${kind} ${describePayload(kind, payload)}`,
          pageLink('/jobs', { id }),
        ]),
      };
    },
  },
];

/**
 * Returns the resources that match the text, and a status message if the search is still running or has partly failed.
 */
export const useResourceSearch = (
  text: string,
  role: Role,
): { readonly resources: readonly PaletteCommand[]; readonly note: string | null } => {
  const api = useApi();
  const trpc = useTRPC();
  const typed = text.trim();
  const [search, setSearch] = useState('');
  useEffect(() => {
    const timer = setTimeout(() => setSearch(typed), DEBOUNCE_MS);
    return () => clearTimeout(timer);
  }, [typed]);
  const project = useProject() ?? undefined;
  const hasProjects = Object.keys(useRoles().projectRoles ?? {}).length > 0;
  const types = RESOURCE_TYPES.filter(
    ({ rule = 'viewer', isInProject }) => roleAllows(role, rule) || (isInProject && hasProjects),
  );
  const results = useQueries({
    queries: types.map(({ procedure, find, isInProject }) => ({
      queryKey: derivedQueryKey(procedure(trpc).pathKey(), { view: 'palette', search, project }),
      queryFn: ({ signal }: { readonly signal: AbortSignal }) =>
        find(api, { search, limit: MAX_RESULTS_PER_TYPE }, { signal, context: isInProject ? { project } : {} }),
      enabled: search.length >= MIN_SEARCH_LENGTH,
      retry: false,
      gcTime: 0,
    })),
  });
  if (typed.length < MIN_SEARCH_LENGTH) return { resources: [], note: null };
  if (search !== typed) return { resources: [], note: 'Searching…' };
  // Show results only up to the first pending type, so that their order is stable.
  const pending = results.findIndex(({ isPending }) => isPending);
  const resources = types
    .slice(0, pending === -1 ? undefined : pending)
    .flatMap(({ group, icon, toList }, typeIndex) => {
      const { resources: all = [], nextCursor = null } = results[typeIndex]?.data ?? {};
      const more =
        nextCursor !== null || all.length > MAX_RESULTS_PER_TYPE
          ? [[`Show all results for “${search}”`, toList(search)] as const]
          : [];
      return [...all.slice(0, MAX_RESULTS_PER_TYPE), ...more].map(([label, address], index) => ({
        id: `${group} ${index}`,
        group,
        icon,
        label,
        run: () => followLink(address),
      }));
    });
  const failed = types.filter((_, typeIndex) => results[typeIndex]?.isError).map(({ group }) => group);
  if (pending !== -1) return { resources, note: 'Searching…' };
  return { resources, note: failed.length > 0 ? `Search is currently unavailable for: ${formatList(failed)}.` : null };
};
