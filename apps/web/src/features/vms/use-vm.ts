'use client';

import { DEFAULT_PROJECT } from '@quorate/core/resources/metadata';
import { toFullName } from '@quorate/core/resources/names';
import { useQuery, useQueryClient } from '@tanstack/react-query';
import { useApi, useTRPC } from '../../lib/api-context';
import { toApiFailure } from '../../lib/api-failure';
import { POLL_BUSY_MS, POLL_MS, vmKey } from '../../lib/compute-queries';
import { useDeadline, useVmStream } from './use-vm-stream';

/** The delay before a changed VM is requested again. All changes within this time share one request. */
const REFETCH_DELAY_MS = 50;

/**
 * Returns the query for one VM, whose data is null if the VM does not exist. The VM is requested again whenever
 * `vms.watch` reports a change. The query polls only while the stream is down.
 */
export const useVm = (name: string) => {
  const api = useApi();
  const queryClient = useQueryClient();
  const queryKey = vmKey(useTRPC(), name);
  const scheduleRefetch = useDeadline(() => {
    // A request in progress may have been answered before the change, so it cannot replace the new request.
    if (queryClient.isFetching({ queryKey }) > 0) scheduleRefetch(REFETCH_DELAY_MS);
    else void queryClient.invalidateQueries({ queryKey });
  });
  const isLive = useVmStream(({ isReset, changed, deleted }) => {
    if (isReset || changed.length + deleted.length > 0) scheduleRefetch(REFETCH_DELAY_MS);
  }, name);
  return useQuery({
    queryKey,
    queryFn: async ({ signal }) => {
      const vm = await api.vms.get.query({ name }, { signal }).catch(nullIfNotFound);
      // For a member of one project, the replica resolves a name of the project `default` in the member's project.
      return vm?.metadata.fullName === toFullName(name, DEFAULT_PROJECT) ? vm : null;
    },
    refetchInterval: ({ state }) => {
      if (state.status === 'error') return POLL_MS;
      if (isLive) return false;
      return state.data?.status.task ? POLL_BUSY_MS : POLL_MS;
    },
  });
};

/** Turns a "not found" error into null. React Query keeps data during a refetch, but it would clear an error. */
const nullIfNotFound = (error: unknown): null => {
  if (['NOT_FOUND', 'INVALID_INPUT'].includes(toApiFailure(error).code)) return null;
  throw error;
};
