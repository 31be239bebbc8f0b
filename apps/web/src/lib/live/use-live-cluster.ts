'use client';

import type { ClusterStatus } from '@quorate/core/api/cluster';
import { useQuery, useQueryClient } from '@tanstack/react-query';
import { useEffect, useReducer } from 'react';
import { useApi, useServing, useTRPC } from '../api-context';
import { type ApiFailure, readFailure } from '../api-failure';
import { clusterStatusQuery } from './cluster-status-query';
import { type Connection, initialConnection, nextConnection } from './connection';
import { fingerprintStatus } from './status-fingerprint';

/** Before another replica is looked for the first time: a moment in which the page says what is wrong with this one. */
const SEEK_AFTER_MS = 500;
/** How often another replica is looked for that has a quorum while the serving one has none: it may be the one that is cut off. */
const SEEK_EVERY_MS = 3_000;
/** Before a stream that was refused is opened again. */
const REOPEN_AFTER_MS = 5_000;

export type LiveCluster = {
  /** The last status that arrived; undefined before the first. */
  readonly status: ClusterStatus | undefined;
  /** Browser time at which it arrived, milliseconds. */
  readonly receivedAtMs: number;
  /** Why the last request failed; null when it did not, or when the stream has brought a status since. */
  readonly failure: ApiFailure | null;
  readonly connection: Connection;
  readonly retry: () => void;
};

/** The cluster, live: by the stream, or by polling while there is none. Mount it once. */
export const useLiveCluster = (onFailure: (failure: ApiFailure) => void): LiveCluster => {
  const api = useApi();
  const queryClient = useQueryClient();
  const trpc = useTRPC();
  const [connection, dispatch] = useReducer(nextConnection, initialConnection);
  const query = useQuery(clusterStatusQuery(trpc, connection));

  const [attempt, openAgain] = useReducer((count: number) => count + 1, 0);
  // biome-ignore lint/correctness/useExhaustiveDependencies: `attempt` opens it anew
  useEffect(() => {
    let timer: ReturnType<typeof setTimeout> | undefined;
    // It moves to another replica by itself; only what is refused for good ends it, such as a role without access or a proxy in between.
    const end = (): void => {
      dispatch('broken');
      timer = setTimeout(openAgain, REOPEN_AFTER_MS);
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
        onFailure(readFailure(error));
        end();
      },
      onComplete: end,
    });
    return () => {
      clearTimeout(timer);
      subscription.unsubscribe();
    };
  }, [api, trpc, queryClient, attempt, onFailure]);

  useSeekQuorum(query.data);

  // A broken stream does not say why: the status request does, at once.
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
    failure: query.isError ? readFailure(query.error) : null,
    connection,
    retry: () => void query.refetch(),
  };
};

/** Moves to a replica that has a quorum as long as the serving one has none. */
const useSeekQuorum = (status: ClusterStatus | undefined): void => {
  const { seekReady } = useServing();
  const isWithout = status?.quorum.hasQuorum === false;
  useEffect(() => {
    if (!isWithout) return;
    let isOver = false;
    const seek = async (): Promise<void> => {
      await seekReady('no quorum');
      if (!isOver) timer = setTimeout(() => void seek(), SEEK_EVERY_MS);
    };
    let timer = setTimeout(() => void seek(), SEEK_AFTER_MS);
    return () => {
      isOver = true;
      clearTimeout(timer);
    };
  }, [isWithout, seekReady]);
};
