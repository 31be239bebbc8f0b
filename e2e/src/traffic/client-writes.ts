/**
 * Generates writes through the Quorate client library, which fails over to another replica when one stops. Tests use it
 * to measure how long applications stall during a fault.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { createQuorateClient } from '@quorate/client/quorate-client';
import type { AppRouter } from '@quorate/daemon/router';
import type { Cluster } from '../harness/cluster';
import { waitFor } from '../harness/wait-for';

export type ClientWrites = {
  /**
   * Waits until each writer has completed a write, then discards the results so far. A client's first call is slow
   * because it loads code and connects.
   */
  readonly warmUp: () => Promise<void>;
  /**
   * Stops the writers. A stall is the time from sending a write to its acknowledgment, including retries on other
   * replicas. `atMs` is the time at which the stall ended.
   */
  readonly stop: () => Promise<{
    readonly acknowledged: number;
    readonly failed: readonly string[];
    readonly longestStalls: readonly Stall[];
  }>;
};
export type Stall = { readonly ms: number; readonly writer: string; readonly atMs: number };

/** The delay between a response and the same writer's next write. At most this much of an outage goes unmeasured. */
const WRITE_DELAY_MS = 50;
const MAX_REPORTED_STALLS = 8;

/** Starts one writer per replica. Each writer uses that replica as its first endpoint. */
export const startClientWrites = ({ replicas, adminToken }: Pick<Cluster, 'replicas' | 'adminToken'>): ClientWrites => {
  const stopping = new AbortController();
  const failed: string[] = [];
  const stalls: Stall[] = [];
  let startedAt = performance.now();
  const urls = replicas.map(({ publicUrl }) => publicUrl);
  const writers = replicas.map(async ({ name, publicUrl }) => {
    const endpoints = [publicUrl, ...urls.filter((url) => url !== publicUrl)];
    const { api } = createQuorateClient<AppRouter>({ endpoints, credentials: adminToken() });
    while (!stopping.signal.aborted) {
      const sentAt = performance.now();
      try {
        await api.joinTokens.create.mutate({ kind: 'cluster', ttl: '1m' });
        const now = performance.now();
        stalls.push({ ms: Math.round(now - sentAt), writer: name, atMs: Math.round(now - startedAt) });
      } catch (error) {
        failed.push(`${name}: ${String(error)}`);
      }
      await sleep(WRITE_DELAY_MS);
    }
  });
  return {
    warmUp: async () => {
      await waitFor(() => new Set(stalls.map(({ writer }) => writer)).size === replicas.length, {
        timeoutMs: 30_000,
        description: 'each writer to receive a response',
      });
      stalls.length = 0;
      startedAt = performance.now();
    },
    stop: async () => {
      stopping.abort();
      await Promise.all(writers);
      return {
        acknowledged: stalls.length,
        failed,
        longestStalls: [...stalls].sort((a, b) => b.ms - a.ms).slice(0, MAX_REPORTED_STALLS),
      };
    },
  };
};
