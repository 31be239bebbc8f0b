import type { Trpc } from '../api-context';
import { type Connection, isStreaming } from './connection';

/** The polling interval while the live stream is down. */
const POLL_MS = 5_000;

/**
 * Returns the query options for the cluster status, as seen by the serving replica. The live stream keeps the cached
 * value current. While the stream is down, the query polls.
 */
export const clusterStatusQuery = (trpc: Trpc, connection: Connection) =>
  trpc.cluster.status.queryOptions(undefined, {
    staleTime: Number.POSITIVE_INFINITY,
    refetchInterval: isStreaming(connection) ? false : POLL_MS,
    refetchIntervalInBackground: true,
  });
