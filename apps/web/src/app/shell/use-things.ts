'use client';

import type { AccessRule, Role } from '@quorate/core/access/role';
import { roleAllows } from '@quorate/core/access/role-allows';
import { parseJobId } from '@quorate/core/jobs/job-id';
import { type QueryKey, useQueries } from '@tanstack/react-query';
import {
  Archive,
  Braces,
  CalendarClock,
  File,
  KeyRound,
  ListTodo,
  type LucideIcon,
  Monitor,
  PlugZap,
  UserRound,
} from 'lucide-react';
import { useEffect, useState } from 'react';
import { describePayload } from '../../components/jobs/describe-payload';
import { type ApiClient, type Trpc, useApi, useTRPC } from '../../lib/api-context';
import { formatList } from '../../lib/format';
import { navigate } from '../../lib/navigate';
import { derivedQueryKey } from '../../lib/query-options';
import type { PaletteCommand } from './command-palette';

/** After the last key, before the replica is asked. */
const SETTLE_MS = 200;
const LEAST_LETTERS = 2;
/** Of each kind; who wants more is led to its list. */
const SHOWN = 4;

type Found = {
  readonly things: readonly (readonly [label: string, address: string])[];
  readonly nextCursor: string | null;
};
type Kind = {
  readonly group: string;
  readonly icon: LucideIcon;
  readonly rule?: AccessRule;
  /** Its list; the search is put behind it. */
  readonly list: string;
  /** The procedure that `find` calls. Search results are cached under its key. */
  readonly procedure: (trpc: Trpc) => { readonly pathKey: () => QueryKey };
  readonly find: (
    api: ApiClient,
    wish: { readonly search: string; readonly limit: number },
    at: { readonly signal: AbortSignal },
  ) => Promise<Found>;
};

const word = encodeURIComponent;

const KINDS: readonly Kind[] = [
  {
    group: 'VMs',
    icon: Monitor,
    list: '/vms?',
    procedure: (trpc) => trpc.vms.list,
    find: (api, ...ask) =>
      api.vms.list
        .query(...ask)
        .then((page) => ({ ...page, things: page.vms.map(({ name }) => [name, `/vms?name=${name}`]) })),
  },
  {
    group: 'Users',
    icon: UserRound,
    rule: 'admin',
    list: '/access?',
    procedure: (trpc) => trpc.access.users.list,
    find: (api, ...ask) =>
      api.access.users.list
        .query(...ask)
        .then((page) => ({
          ...page,
          things: page.users.map(({ userName, id }) => [userName, `/access?user=${word(id)}`]),
        })),
  },
  {
    group: 'Cluster backups',
    icon: Archive,
    list: '/backups?',
    procedure: (trpc) => trpc.backups.list,
    find: (api, ...ask) =>
      api.backups.list
        .query(...ask)
        .then((page) => ({ ...page, things: page.snapshots.map(({ name }) => [name, `/backups?name=${word(name)}`]) })),
  },
  {
    group: 'Keys',
    icon: Braces,
    list: '/keys?',
    procedure: (trpc) => trpc.kv.list,
    find: (api, ...ask) =>
      api.kv.list
        .query(...ask)
        .then((page) => ({ ...page, things: page.entries.map(({ key }) => [key, `/keys?prefix=${word(key)}`]) })),
  },
  {
    group: 'Files',
    icon: File,
    list: '/files?',
    procedure: (trpc) => trpc.files.list,
    find: async (api, { search }, at) => {
      const files = (await api.files.list.query(undefined, at)).files.filter(({ name }) =>
        name.toLowerCase().includes(search.toLowerCase()),
      );
      return { nextCursor: null, things: files.map(({ name }) => [name, `/files?search=${word(name)}`]) };
    },
  },
  {
    group: 'Schedules',
    icon: CalendarClock,
    list: '/jobs?tab=schedules&',
    procedure: (trpc) => trpc.schedules.list,
    find: (api, ...ask) =>
      api.schedules.list
        .query(...ask)
        .then((page) => ({
          ...page,
          things: page.schedules.map(({ name }) => [name, `/jobs?tab=schedules&search=${word(name)}`]),
        })),
  },
  {
    group: 'API tokens',
    icon: KeyRound,
    list: '/access?tab=tokens&',
    procedure: (trpc) => trpc.access.tokens.list,
    find: (api, ...ask) =>
      api.access.tokens.list
        .query(...ask)
        .then((page) => ({
          ...page,
          things: page.tokens.map(({ name, id }) => [name, `/access?tab=tokens&search=${id}`]),
        })),
  },
  {
    group: 'Join tokens',
    icon: PlugZap,
    list: '/?show=tokens&',
    procedure: (trpc) => trpc.joinTokens.list,
    find: (api, ...ask) =>
      api.joinTokens.list
        .query(...ask)
        .then((page) => ({
          ...page,
          things: page.tokens.map(({ name, id }) => [name ?? id, `/?show=tokens&search=${id}`]),
        })),
  },
  {
    group: 'Jobs',
    icon: ListTodo,
    list: '/jobs?',
    procedure: (trpc) => trpc.jobs.list,
    find: async (api, { search }, at) => {
      // By its id a job is found however far back it is.
      const own = parseJobId(search) === null ? null : await api.jobs.show.query({ id: search }, at).catch(() => null);
      const { jobs, nextCursor } = own
        ? { jobs: [own], nextCursor: null }
        : await api.jobs.list.query({ search, limit: 100 }, at);
      return {
        nextCursor,
        things: jobs.map(({ kind, payload, id }) => [`${kind} ${describePayload(kind, payload)}`, `/jobs?id=${id}`]),
      };
    },
  },
];

/** What the replica knows by this name, and a word about what is missing from it. */
export const useThings = (
  text: string,
  role: Role,
): { readonly things: readonly PaletteCommand[]; readonly note: string | null } => {
  const api = useApi();
  const trpc = useTRPC();
  const typed = text.trim();
  const [search, setSearch] = useState('');
  useEffect(() => {
    const timer = setTimeout(() => setSearch(typed), SETTLE_MS);
    return () => clearTimeout(timer);
  }, [typed]);
  const kinds = KINDS.filter(({ rule = 'viewer' }) => roleAllows(role, rule));
  const answers = useQueries({
    queries: kinds.map(({ procedure, find }) => ({
      queryKey: derivedQueryKey(procedure(trpc).pathKey(), { view: 'palette', search }),
      queryFn: ({ signal }: { readonly signal: AbortSignal }) => find(api, { search, limit: SHOWN }, { signal }),
      enabled: search.length >= LEAST_LETTERS,
      retry: false,
      gcTime: 0,
    })),
  });
  if (typed.length < LEAST_LETTERS) return { things: [], note: null };
  if (search !== typed) return { things: [], note: 'Searching…' };
  // In their order, also when a later one answers sooner.
  const pending = answers.findIndex(({ isPending }) => isPending);
  const things = kinds.slice(0, pending === -1 ? undefined : pending).flatMap(({ group, icon, list }, at) => {
    const { things: all = [], nextCursor = null } = answers[at]?.data ?? {};
    const more =
      nextCursor !== null || all.length > SHOWN
        ? [[`Show all results for “${search}”`, `${list}search=${word(search)}`] as const]
        : [];
    return [...all.slice(0, SHOWN), ...more].map(([label, address], place) => ({
      id: `${group} ${place}`,
      group,
      icon,
      label,
      run: () => navigate(address),
    }));
  });
  const failed = kinds.filter((_, at) => answers[at]?.isError).map(({ group }) => group);
  return {
    things,
    note:
      pending !== -1
        ? 'Searching…'
        : failed.length > 0
          ? `Search is currently unavailable for: ${formatList(failed)}.`
          : null,
  };
};
