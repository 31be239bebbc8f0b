'use client';

import type { StorageStatus } from '@quorate/core/storage/schemas';
import { useQuery } from '@tanstack/react-query';
import { type Trpc, useTRPC } from '../../lib/api-context';

const POLL_MS = { busy: 3_000, idle: 10_000 };

const isChanging = ({ state, health }: StorageStatus): boolean =>
  state === 'incomplete' || (state === 'enabled' && health !== 'healthy');

/** Polls the status of replicated storage, which only administrators may read. */
export const useStorageStatus = () =>
  useQuery(
    useTRPC().storage.status.queryOptions(undefined, {
      refetchInterval: ({ state }) => (state.data && isChanging(state.data) ? POLL_MS.busy : POLL_MS.idle),
    }),
  );

/** The queries to refetch after a change. The plan is not among them, because a user confirms the plan as shown. */
export const refreshStorage = (trpc: Trpc) => [trpc.storage.status.queryFilter(), trpc.pools.list.queryFilter()];
