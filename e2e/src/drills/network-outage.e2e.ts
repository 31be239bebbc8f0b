/** Tests on a real kernel and a real etcd that the quorum does not wait for TCP's backoff after a network outage. */
import { setTimeout as delay } from 'node:timers/promises';
import { describe, expect, it } from 'vitest';
import { hasNamespaces } from '../harness/namespaces';
import type { Replica } from '../harness/replica';
import { useCluster } from '../harness/test-cluster';

const POLL = { timeout: 60_000, interval: 200 };
/** TCP retransmits after about 26 and 52 seconds. */
const OUTAGE_MS = 30_000;

describe.runIf(await hasNamespaces())('a network outage', { timeout: 180_000 }, () => {
  const getCluster = useCluster('network-outage', { count: 3, founders: 3, block: 241, isolated: true });
  const write = (replica: Replica) =>
    expect.poll(() => replica.mutate('kv.put', { key: replica.name, value: '' }), POLL).toBeDefined();
  const countRestarts = (replica: Replica): number =>
    replica.log().filter((line) => line['reason'] === 'connections-stalled').length;

  it('ends with one restart of each stalled etcd, and a late host restarts only its own', async () => {
    const cluster = getCluster();
    const { namespaces, replicas } = cluster;
    await cluster.bootstrap();
    for (const index of replicas.keys()) await namespaces?.partitionFromPeers(index);
    await delay(OUTAGE_MS);
    expect(replicas.map(countRestarts)).toEqual([0, 0, 0]);

    for (const index of [0, 1]) await namespaces?.healPeerPartition(index);
    await Promise.all(replicas.slice(0, 2).map(write));
    const restarts = replicas.slice(0, 2).map(countRestarts);
    expect(Math.max(...restarts)).toBe(1);

    await namespaces?.healPeerPartition(2);
    await write(cluster.replica(2));
    expect(replicas.map(countRestarts)).toEqual([...restarts, 1]);
  });
});
