/**
 * Runs concurrent key-value operations through three real replicas while one after another is killed, frozen and
 * partitioned, and checks that the recorded history is linearizable.
 */
import { describe, expect, it, onTestFinished } from 'vitest';
import { findViolations } from '../checks/linearizability';
import { hasNamespaces } from '../harness/namespaces';
import type { Replica } from '../harness/replica';
import { useCluster } from '../harness/test-cluster';
import { waitFor } from '../harness/wait-for';
import { startKvOperations } from '../traffic/kv-operations';

type Fault = { readonly inject: (victim: Replica) => unknown; readonly heal: (victim: Replica) => unknown };

const isolated = await hasNamespaces();
const ROUNDS = 8;
/** The number of puts that must be acknowledged during each fault, and again after it. */
const PUTS_PER_PHASE = 20;

describe(`the key-value store under faults (${isolated ? 'network partition' : 'frozen process'})`, () => {
  const getCluster = useCluster('kv-linearizability', { count: 3, founders: 3, block: 133, isolated });

  it('has a linearizable history', { timeout: 180_000 * ROUNDS }, async () => {
    const cluster = getCluster();
    const { namespaces, replicas } = cluster;
    const freeze: Fault = { inject: (victim) => victim.pause(), heal: (victim) => victim.resume() };
    const faults: readonly Fault[] = [
      { inject: (victim) => victim.killAll(), heal: (victim) => victim.start() },
      freeze,
      // Callers still reach the partitioned replica, which must not serve stale reads or acknowledge writes.
      namespaces === null
        ? freeze
        : {
            inject: (victim) => namespaces.partitionFromPeers(replicas.indexOf(victim)),
            heal: (victim) => namespaces.healPeerPartition(replicas.indexOf(victim)),
          },
    ];
    await cluster.bootstrap();
    const traffic = startKvOperations(cluster);
    onTestFinished(async () => void (await traffic.stop()));
    const waitForPuts = () => {
      const sinceMs = performance.now();
      const description = `${PUTS_PER_PHASE} acknowledged puts`;
      return waitFor(() => traffic.countPutsSince(sinceMs) >= PUTS_PER_PHASE, { timeoutMs: 40_000, description });
    };

    await waitForPuts();
    for (let round = 0; round < ROUNDS; round += 1)
      for (const { inject, heal } of faults) {
        traffic.useNewKeys();
        const leader = await cluster.leader(replicas);
        const victim = round % 2 === 0 ? leader : cluster.replica((replicas.indexOf(leader) + 1) % replicas.length);
        await inject(victim);
        await waitForPuts();
        await heal(victim);
        await waitFor(async () => (await victim.call({ path: '/readyz' })).status === 200, {
          timeoutMs: 40_000,
          description: `${victim.name} to be ready again`,
        });
        await waitForPuts();
      }

    const history = await traffic.stop();
    expect(history.map(({ result }) => result.kind)).toEqual(
      expect.arrayContaining(['read', 'written', 'deleted', 'rejected', 'unknown']),
    );
    expect(traffic.countLibraryPuts()).toBeGreaterThan(0);
    expect(findViolations(history)).toEqual([]);
  });
});
