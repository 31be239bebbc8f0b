/** Bounds the requests that an idle cluster sends to etcd. See the daemon's `modules/cluster/status/DESIGN.md`. */
import assert from 'node:assert/strict';
import { createVm, startVmCluster } from '../cluster/vms';
import { sleep } from '../kernel/world';
import { MINUTE, scenario } from '../scenario';
import { note } from '../timeline';

/** This is the longest pause of a loop, so every loop is counted. */
const MEASURED_MINUTES = 5;
/** The limits are per replica and minute. Other requests than reads detect faults: lease renewals and status requests. */
const MAX_READS = 70;
const CASES = [
  { replicas: 1, maxRequests: 155 },
  { replicas: 3, maxRequests: 245 },
];

const toRate = (counts: readonly (readonly [string, number])[]): number =>
  counts.reduce((total, [, count]) => total + count, 0) / MEASURED_MINUTES;

for (const { replicas, maxRequests } of CASES)
  scenario(`an idle cluster of ${replicas} with a running VM sends few requests to etcd`, async () => {
    const cluster = await startVmCluster({ replicas });
    await createVm(cluster, 'vm');
    await sleep(3 * MINUTE);
    for (const { etcd } of cluster.replicas) etcd?.requestCounts.clear();
    await sleep(MEASURED_MINUTES * MINUTE);
    for (const { etcd, name } of cluster.replicas) {
      const counts = [...(etcd?.requestCounts ?? [])].sort((a, b) => b[1] - a[1]);
      const requests = toRate(counts);
      const reads = toRate(counts.filter(([request]) => request.startsWith('Range')));
      note(`sends ${requests} requests per minute to etcd, of which ${reads} are reads`, name);
      const table = counts.map(([request, count]) => `${count / MEASURED_MINUTES} ${request}`).join('\n');
      assert.ok(requests > 0 && requests <= maxRequests && reads <= MAX_READS, `${name} sends per minute:\n${table}`);
    }
  });
