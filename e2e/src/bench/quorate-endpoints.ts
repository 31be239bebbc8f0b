import type { Cluster } from '../harness/cluster';
import type { WriteEndpoint } from './write-endpoint';

/**
 * Returns a benchmark endpoint for each replica. A write creates a join token over REST, and status 201 acknowledges
 * it.
 */
export const quorateEndpoints = (cluster: Cluster): readonly WriteEndpoint[] =>
  cluster.replicas.map((replica) => ({
    name: replica.name,
    write: async (timeoutMs) => {
      const call = {
        method: 'POST',
        path: '/v1/nodes/join-tokens',
        token: cluster.adminToken(),
        body: { kind: 'cluster', ttl: '1m' },
        timeoutMs,
      } as const;
      return (await replica.call(call).catch(() => null))?.status === 201;
    },
    isLeader: async () =>
      (await replica.call({ path: '/api/leader-check', timeoutMs: 1_000 }).catch(() => null))?.status === 200,
    kill: () => replica.killAll(),
    restart: async () => {
      replica.start();
      await replica.waitReady({ timeoutMs: 120_000 });
    },
  }));
