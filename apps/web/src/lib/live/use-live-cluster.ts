import type { ClusterStatus } from '@quorate/core/api/cluster';
import { useQuery, useQueryClient } from '@tanstack/react-query';
import { useEffect, useReducer } from 'react';
import { type Trpc, useApi, useServing, useTRPC } from '../api-context';
import { type ApiFailure, toApiFailure } from '../api-failure';
import { type Connection, initialConnection, isStreaming, nextConnection } from './connection';
import { fingerprintStatus } from './status-fingerprint';

/** The polling interval while the live stream is down. */
const POLL_MS = 5_000;

/** The delay before the first search for another replica. It lets the page show what is wrong with the current one. */
const SEEK_AFTER_MS = 500;
/**
 * The interval between searches for a replica with quorum while the serving replica has none. The serving replica may
 * be on the minority side of a network partition.
 */
const SEEK_EVERY_MS = 3_000;
/** The delay before a rejected stream is reopened. */
const REOPEN_AFTER_MS = 5_000;

/** The latest cluster status and the state of the connection that delivers it. */
export type LiveCluster = {
  /** The latest status, or undefined before the first one arrives. */
  readonly status: ClusterStatus | undefined;
  /** The time at which the status arrived, in Unix milliseconds on the browser's clock. */
  readonly receivedAtMs: number;
  /** The error of the last request, or null if it succeeded or the stream has delivered a status since. */
  readonly failure: ApiFailure | null;
  readonly connection: Connection;
  readonly retry: () => void;
};

/**
 * Keeps the cluster status current through the live stream, or by polling while the stream is down. Mount this hook
 * only once.
 */
export const useLiveCluster = (onFailure: (failure: ApiFailure) => void): LiveCluster => {
  const api = useApi();
  const queryClient = useQueryClient();
  const trpc = useTRPC();
  const [connection, dispatch] = useReducer(nextConnection, initialConnection);
  const query = useQuery(clusterStatusQuery(trpc, connection));

  const [attempt, reopen] = useReducer((count: number) => count + 1, 0);
  // biome-ignore lint/correctness/useExhaustiveDependencies: incrementing `attempt` reopens the stream
  useEffect(() => {
    let timer: ReturnType<typeof setTimeout> | undefined;
    // The subscription fails over to another replica automatically. It ends only on a permanent error, such as a role
    // without access or a rejection by a proxy.
    const scheduleReopen = (): void => {
      dispatch('broken');
      timer = setTimeout(reopen, REOPEN_AFTER_MS);
    };
    const subscription = api.cluster.watch.subscribe(undefined, {
      onData: ({ data }) => {
        queryClient.setQueryData(trpc.cluster.status.queryKey(), data);
        dispatch('received');
      },
      onConnectionStateChange: ({ state, error }) => {
        if (state === 'connecting' && error) dispatch('broken');
      },
      onError: (error) => {
        onFailure(toApiFailure(error));
        scheduleReopen();
      },
      onComplete: scheduleReopen,
    });
    return () => {
      clearTimeout(timer);
      subscription.unsubscribe();
    };
  }, [api, trpc, queryClient, attempt, onFailure]);

  useFailoverOnQuorumLoss(query.data);

  // A broken stream reports no cause, so request the status immediately to get the actual error.
  const isBroken = 'failures' in connection;
  useEffect(() => {
    if (isBroken) void queryClient.invalidateQueries(trpc.cluster.status.queryFilter());
  }, [isBroken, queryClient, trpc]);

  const fingerprint = query.data ? fingerprintStatus(query.data) : null;
  useEffect(() => {
    if (fingerprint === null) return;
    const filters = [
      trpc.joinTokens.pathFilter(),
      trpc.events.list.queryFilter(),
      trpc.cluster.addReplicaStatus.pathFilter(),
      trpc.cluster.previewRemoval.pathFilter(),
      trpc.cluster.previewLeadership.pathFilter(),
      trpc.cluster.rebootSafe.pathFilter(),
    ];
    for (const filter of filters) void queryClient.invalidateQueries(filter);
  }, [fingerprint, queryClient, trpc]);

  return {
    status: query.data,
    receivedAtMs: query.dataUpdatedAt,
    failure: query.isError ? toApiFailure(query.error) : null,
    connection,
    retry: () => void query.refetch(),
  };
};

/** Repeatedly tries to switch to a replica with quorum while the serving replica has none. */
const useFailoverOnQuorumLoss = (status: ClusterStatus | undefined): void => {
  const { seekReady } = useServing();
  const hasLostQuorum = status?.quorum.hasQuorum === false;
  useEffect(() => {
    if (!hasLostQuorum) return;
    let isStopped = false;
    const seek = async (): Promise<void> => {
      await seekReady('no quorum');
      if (!isStopped) timer = setTimeout(() => void seek(), SEEK_EVERY_MS);
    };
    let timer = setTimeout(() => void seek(), SEEK_AFTER_MS);
    return () => {
      isStopped = true;
      clearTimeout(timer);
    };
  }, [hasLostQuorum, seekReady]);
};

/**
 * Returns the query options for the cluster status, as seen by the serving replica. The live stream keeps the cached
 * value current. While the stream is down, the query polls.
 */
const clusterStatusQuery = (trpc: Trpc, connection: Connection) =>
  trpc.cluster.status.queryOptions(undefined, {
    staleTime: Number.POSITIVE_INFINITY,
    refetchInterval: isStreaming(connection) ? false : POLL_MS,
    refetchIntervalInBackground: true,
  });
