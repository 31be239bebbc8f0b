import assert from 'node:assert/strict';
import { startCluster } from '../cluster/cluster';
import { atFailpoint, cutPower, killProcess } from '../faults';
import { MINUTE, scenario, until, untilEqual } from '../scenario';
import { recover } from '../workloads/recovery';
import { endHold } from '../workloads/restore';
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

for (const step of ['trust-both', 'replaced', 'drop-old'])
  scenario(`a quorum recovery interrupts a CA rotation at ${step}, and a new rotation finishes`, async () => {
    const cluster = await startCluster();
    const survivor = cluster.host(2);
    const lost = cluster.replicas.filter((replica) => replica !== survivor);
    const { hasFired } = atFailpoint([survivor], `ca-rotation:${step}`, () => cutPower(...lost));
    await startCaRotation(cluster);
    await until('the other replicas are lost', hasFired);
    await until('the cluster is recovered', () => recover(survivor), 5 * MINUTE);
    await until('the hold has ended', () => endHold(survivor.admin));
    const { caFingerprint } = await survivor.admin.cluster.status.query();
    const { id } = await until('a rotation has started', () =>
      survivor.admin.ca.start.mutate({ confirm: caFingerprint }),
    );
    await untilEqual(async () => (await survivor.admin.tasks.get.query({ id })).state, 'succeeded', 5 * MINUTE);
    cutPower(survivor)();
    await until('the replica has booted', () => survivor.admin.kv.put.mutate({ key: 'a', value: '' }));
  });
