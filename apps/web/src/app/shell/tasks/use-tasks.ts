'use client';

import { useQuery } from '@tanstack/react-query';
import { isRestoreFinished } from '../../../features/restore/describe-restore';
import { useTRPC } from '../../../lib/api-context';
import { useLive } from '../../../lib/live/live-context';
import { createTextPreference, usePreference } from '../../../lib/preference';
import { useIsMember, useProjectOptions } from '../../../lib/project-context';
import { useCurrentUser } from '../../../lib/session/session-context';
import {
  type TaskItem,
  toHostItems,
  toJobItem,
  toJoinItems,
  toRestoreItems,
  toRotationItems,
  toVmItem,
} from './task-items';

/** The list polls, because a second stream in every tab would soon exhaust a browser's six connections to a replica. */
const POLL_MS = { busy: 2_000, idle: 10_000, idleCluster: 30_000 } as const;
const MAX_DISMISSED = 300;
/** The keys of the dismissed failures, one on each line. */
const dismissedPreference = createTextPreference('quorate.dismissed-tasks');

/** Hides failures in this browser. */
export const dismissTasks = (items: readonly TaskItem[]): void => {
  const keys = [...dismissedPreference.read().split('\n'), ...items.map(({ key }) => key)];
  dismissedPreference.write(keys.slice(-MAX_DISMISSED).join('\n'));
};

/** Returns no data for a query that is disabled or has failed, because its old data may be wrong. */
const getCurrent = <Data>(query: { data: Data | undefined; isEnabled: boolean; isError: boolean }): Data | undefined =>
  query.isEnabled && !query.isError ? query.data : undefined;

/**
 * Polls the operations of the current project and, except for members, of the cluster. `isComplete` is false while
 * any of them is unknown, and `isPartial` is true if the server has omitted some.
 */
export const useTasks = (isOpen: boolean) => {
  const trpc = useTRPC();
  const hasQuorum = useLive().status?.quorum.hasQuorum === true;
  const options = { ...useProjectOptions(), enabled: hasQuorum };
  const getInterval = (isBusy?: boolean) => (isBusy || isOpen ? POLL_MS.busy : POLL_MS.idle);
  const jobsQuery = useQuery(
    trpc.jobs.tasks.queryOptions(undefined, {
      ...options,
      refetchInterval: ({ state }) => getInterval(Boolean(state.data?.active.length)),
    }),
  );
  const vmsQuery = useQuery(
    trpc.vms.summary.queryOptions(undefined, {
      ...options,
      refetchInterval: ({ state }) => getInterval(state.data?.tasks.some(({ isFailed }) => !isFailed)),
    }),
  );
  const cluster = useClusterTasks(hasQuorum);
  const dismissed = usePreference(dismissedPreference).split('\n');
  const jobs = getCurrent(jobsQuery);
  const vms = getCurrent(vmsQuery);
  const items = [
    ...cluster.items,
    ...[...(jobs?.active ?? []), ...(jobs?.failed ?? [])].map(toJobItem),
    ...(vms?.tasks ?? []).map(toVmItem),
  ];
  return {
    active: items.filter(({ isFailed }) => !isFailed),
    failed: items.filter(({ isFailed, key }) => isFailed && !dismissed.includes(key)),
    hasQuorum,
    isLoading: jobsQuery.isLoading || vmsQuery.isLoading || cluster.isLoading,
    isComplete: jobs !== undefined && vms !== undefined && cluster.isComplete,
    isPartial: jobs?.isPartial === true || (vms !== undefined && vms.taskCount > vms.tasks.length),
  };
};

/** Polls the cluster operations that are not jobs. Their pages share these queries, and keep them up to date. */
const useClusterTasks = (hasQuorum: boolean) => {
  const trpc = useTRPC();
  const { status } = useLive();
  const isMember = useIsMember();
  const isAdmin = useCurrentUser().role === 'admin';
  const enabled = hasQuorum && !isMember;
  const getInterval = (isBusy: unknown) => (isBusy ? POLL_MS.busy : POLL_MS.idleCluster);
  const ca = useQuery(
    trpc.ca.rotation.queryOptions(undefined, {
      enabled,
      refetchInterval: ({ state }) => getInterval(state.data?.rotation?.now),
    }),
  );
  const key = useQuery(
    trpc.clusterKey.rotation.queryOptions(undefined, {
      enabled,
      refetchInterval: ({ state }) => getInterval(state.data?.rotation?.now),
    }),
  );
  // A replica reports a restore without quorum.
  const restore = useQuery(
    trpc.restore.status.queryOptions(undefined, {
      enabled: status !== undefined && !isMember,
      refetchInterval: ({ state }) => getInterval(state.data?.restore && !isRestoreFinished(state.data.restore)),
    }),
  );
  const hosts = useQuery(
    trpc.hostOperations.get.queryOptions(undefined, {
      enabled: enabled && isAdmin,
      refetchInterval: ({ state }) => getInterval(state.data?.operation?.state === 'running'),
    }),
  );
  const queries = [ca, key, restore, ...(isAdmin ? [hosts] : [])];
  return {
    items: [
      ...toRestoreItems(getCurrent(restore)?.restore, restore.dataUpdatedAt),
      ...toHostItems(getCurrent(hosts)?.operation),
      ...toRotationItems('Rotating the CA', getCurrent(ca)?.rotation),
      ...toRotationItems('Rotating the cluster key', getCurrent(key)?.rotation),
      ...(status?.joins ?? []).flatMap(toJoinItems),
    ],
    isLoading: queries.some(({ isLoading }) => isLoading),
    isComplete: isMember || queries.every(({ isSuccess }) => isSuccess),
  };
};
