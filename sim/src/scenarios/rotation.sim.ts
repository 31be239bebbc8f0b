import assert from 'node:assert/strict';
import { startCluster } from '../cluster/cluster';
import { atFailpoint, cutPower, killProcess } from '../faults';
import { scenario, until } from '../scenario';
import { areRotationsDone, startCaRotation } from '../workloads/rotation';

scenario('a CA rotation finishes after a daemon and etcd crash, and all replicas boot with the new CA', async () => {
  const cluster = await startCluster();
  const { hasFired } = atFailpoint([cluster.host(2)], 'ca-rotation:replaced');
  // This etcd restarts with its old command line, which still names the file with both CAs.
  const etcdCrash = atFailpoint([cluster.host(1)], 'ca-rotation:drop-old', () =>
    killProcess(cluster.host(1).etcdProcess ?? assert.fail('etcd is not running')),
  );
  const { result } = await startCaRotation(cluster);
  await until('a replica has crashed', hasFired);
  await until('etcd has crashed', etcdCrash.hasFired);
  await until('the rotation has finished', () => areRotationsDone(cluster));
  cutPower(...cluster.hosts)();
  await cluster.untilHealthy();
  for (const { admin } of cluster.replicas) assert.equal((await admin.cluster.status.query()).caFingerprint, result.to);
});
