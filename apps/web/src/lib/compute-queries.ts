'use client';

/** What the pages Machines and Hosts both read. State is asked of the nodes each time, so it is asked for again while it is shown. */
import type { Job } from '@quorate/core/api/jobs';
import { useQuery, useQueryClient } from '@tanstack/react-query';
import { useApi } from './api-context';
import { useChange } from './use-change';

export const COMPUTE = 'compute';
export const POLL_MS = 3_000;
/** While a job works on what is shown. */
export const POLL_BUSY_MS = 500;

export const useNodes = () => {
  const api = useApi();
  return useQuery({ queryKey: [COMPUTE, 'nodes'], queryFn: ({ signal }) => api.nodes.list.query({}, { signal }), refetchInterval: POLL_MS });
};

export const usePools = () => {
  const api = useApi();
  return useQuery({ queryKey: [COMPUTE, 'pools'], queryFn: ({ signal }) => api.pools.list.query(undefined, { signal }), refetchInterval: POLL_MS });
};

export const useImages = () => {
  const api = useApi();
  return useQuery({ queryKey: [COMPUTE, 'images'], queryFn: ({ signal }) => api.images.list.query(undefined, { signal }), refetchInterval: POLL_MS });
};

export const useNetworks = () => {
  const api = useApi();
  return useQuery({ queryKey: [COMPUTE, 'networks'], queryFn: ({ signal }) => api.networks.list.query(undefined, { signal }), refetchInterval: POLL_MS });
};

/** Of the machine of that name; without one, of all. */
export const useVmBackups = (vm?: string) => {
  const api = useApi();
  return useQuery({
    queryKey: [COMPUTE, 'backups', vm],
    queryFn: ({ signal }) => api.vmBackups.list.query(vm ? { vm } : {}, { signal }),
    refetchInterval: POLL_MS,
  });
};

export const isJobOver = ({ phase }: Pick<Job, 'phase'>): boolean => ['succeeded', 'failed', 'cancelled', 'quarantined'].includes(phase);

/** Followed until it is over. */
export const useJob = (id: string) => {
  const api = useApi();
  return useQuery({
    queryKey: ['jobs', 'job', id],
    queryFn: ({ signal }) => api.jobs.show.query({ id }, { signal }),
    refetchInterval: ({ state }) => (state.status === 'error' ? POLL_MS : state.data && isJobOver(state.data) ? false : POLL_BUSY_MS),
  });
};

/** Reads all of it anew. */
export const useRefresh = (): (() => void) => {
  const queryClient = useQueryClient();
  return () => void queryClient.invalidateQueries({ queryKey: [COMPUTE] });
};

/** A change after which all of it is read anew. */
export const useComputeChange: typeof useChange = (options) => useChange({ ...options, onSettled: useRefresh() });
