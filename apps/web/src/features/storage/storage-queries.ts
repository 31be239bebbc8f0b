import { useQuery } from '@tanstack/react-query';
import { type Trpc, useTRPC } from '../../lib/api-context';
import { LIVE } from '../../lib/query-options';

/** Follows the status of replicated storage, which only administrators may read. */
export const useStorageStatus = () => useQuery(useTRPC().storage.status.queryOptions(undefined, LIVE));

/** The queries to refetch after a change. The plan is not among them, because a user confirms the plan as shown. */
export const refreshStorage = (trpc: Trpc) => [trpc.storage.status.queryFilter(), trpc.pools.list.queryFilter()];
