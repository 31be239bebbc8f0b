'use client';

/** What the pages Machines and Hosts both read. State is asked of the nodes each time, so it is asked for again while it is shown. */
import { isJobSettled } from '@quorate/core/jobs/phase';
import { useQuery, useQueryClient } from '@tanstack/react-query';
import { type Trpc, useTRPC } from './api-context';
import { derivedQueryKey } from './query-options';
import { useChange } from './use-change';

export const POLL_MS = 3_000;
/** While a job works on what is shown. */
export const POLL_BUSY_MS = 500;

export const useNodes = () => {
  const trpc = useTRPC();
  return useQuery(trpc.nodes.list.queryOptions({}, { refetchInterval: POLL_MS }));
};

export const usePools = () => {
  const trpc = useTRPC();
  return useQuery(trpc.pools.list.queryOptions(undefined, { refetchInterval: POLL_MS }));
};

export const useImages = () => {
  const trpc = useTRPC();
  return useQuery(trpc.images.list.queryOptions(undefined, { refetchInterval: POLL_MS }));
};

export const useNetworks = () => {
  const trpc = useTRPC();
  return useQuery(trpc.networks.list.queryOptions(undefined, { refetchInterval: POLL_MS }));
};

/** Of the machine of that name; without one, of all. */
export const useVmBackups = (vm?: string) => {
  const trpc = useTRPC();
  return useQuery(trpc.vmBackups.list.queryOptions(vm ? { vm } : {}, { refetchInterval: POLL_MS }));
};

/** Followed until it is over. */
export const useJob = (id: string) => {
  const trpc = useTRPC();
  return useQuery(
    trpc.jobs.show.queryOptions(
      { id },
      {
        refetchInterval: ({ state }) =>
          state.status === 'error' ? POLL_MS : state.data && isJobSettled(state.data.phase) ? false : POLL_BUSY_MS,
      },
    ),
  );
};

/** The query key of one VM's page. The cached value is the VM, or null if the VM does not exist. */
export const vmKey = (trpc: Trpc, name: string) => derivedQueryKey(trpc.vms.get.pathKey(), { name });

/** Reads all of it anew. */
export const useRefresh = (): (() => void) => {
  const queryClient = useQueryClient();
  const trpc = useTRPC();
  return () => {
    const filters = [
      trpc.vms.pathFilter(),
      trpc.vmBackups.pathFilter(),
      trpc.nodes.pathFilter(),
      trpc.pools.pathFilter(),
      trpc.images.pathFilter(),
      trpc.networks.pathFilter(),
      trpc.schedules.pathFilter(),
      trpc.backups.status.pathFilter(),
      trpc.events.list.infiniteQueryFilter({ type: 'vm' }),
    ];
    for (const filter of filters) void queryClient.invalidateQueries(filter);
  };
};

/** A change after which all of it is read anew. */
export const useComputeChange: typeof useChange = (options) => useChange({ ...options, onSettled: useRefresh() });
