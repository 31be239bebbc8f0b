/** Writers that use the cluster as programs do: through the product's own client, which goes on at another replica when one stops. */
import { setTimeout as sleep } from 'node:timers/promises';
import { createQuorateClient } from '@quorate/client/quorate-client';
import type { AppRouter } from '@quorate/daemon/router';
import type { Cluster } from '../harness/cluster';
import { waitFor } from '../harness/wait-for';

export type ClientWrites = {
  /** Resolves when each writer has had an answer, and forgets those: a client's first call loads its code and makes its connection. */
  readonly warmUp: () => Promise<void>;
  /** Ends the writing. A stall is the time from sending a write to its acknowledgement, repeats at other replicas included: milliseconds, with when it ended. */
  readonly stop: () => Promise<{
    readonly acknowledged: number;
    readonly failed: readonly string[];
    readonly longestStalls: readonly Stall[];
  }>;
};
export type Stall = { readonly ms: number; readonly writer: string; readonly atMs: number };

/** Between an answer and the next write of the same writer. Of an outage no more than this can go unseen. */
const PAUSE_MS = 50;
const SHOWN = 8;

/** One writer for each replica, which begins there. */
export const startClientWrites = ({ replicas, adminToken }: Pick<Cluster, 'replicas' | 'adminToken'>): ClientWrites => {
  const ending = new AbortController();
  const failed: string[] = [];
  const stalls: Stall[] = [];
  let startedAt = performance.now();
  const urls = replicas.map(({ publicUrl }) => publicUrl);
  const writers = replicas.map(async ({ name, publicUrl }) => {
    const endpoints = [publicUrl, ...urls.filter((url) => url !== publicUrl)];
    const { api } = createQuorateClient<AppRouter>({ endpoints, credentials: adminToken() });
    while (!ending.signal.aborted) {
      const sentAt = performance.now();
      try {
        await api.joinTokens.create.mutate({ kind: 'cluster', ttl: '1m' });
        const now = performance.now();
        stalls.push({ ms: Math.round(now - sentAt), writer: name, atMs: Math.round(now - startedAt) });
      } catch (error) {
        failed.push(`${name}: ${String(error)}`);
      }
      await sleep(PAUSE_MS);
    }
  });
  return {
    warmUp: async () => {
      await waitFor(() => new Set(stalls.map(({ writer }) => writer)).size === replicas.length, {
        timeoutMs: 30_000,
        what: 'an answer to each writer',
      });
      stalls.length = 0;
      startedAt = performance.now();
    },
    stop: async () => {
      ending.abort();
      await Promise.all(writers);
      return {
        acknowledged: stalls.length,
        failed,
        longestStalls: [...stalls].sort((a, b) => b.ms - a.ms).slice(0, SHOWN),
      };
    },
  };
};
