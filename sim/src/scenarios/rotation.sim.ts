import assert from 'node:assert/strict';
import { startCluster } from '../cluster/cluster';
import { atFailpoint, cutPower } from '../faults';
import { scenario, until } from '../scenario';
import { areRotationsDone, startCaRotation } from '../workloads/rotation';

scenario('a CA rotation finishes after a crash, and all replicas boot with the new CA', async () => {
  const cluster = await startCluster();
  const { hasFired } = atFailpoint([cluster.host(2)], 'ca-rotation:replaced');
  const { rotation } = await startCaRotation(cluster);
  await until('a replica has crashed', hasFired);
  await until('the rotation has finished', () => areRotationsDone(cluster));
  cutPower(...cluster.hosts)();
  await cluster.untilHealthy();
  for (const { admin } of cluster.replicas)
    assert.equal((await admin.cluster.status.query()).caFingerprint, rotation?.to);
});
