import assert from 'node:assert/strict';
import { startCluster } from '../cluster/cluster';
import type { Server } from '../cluster/server';
import { atFailpoint, cutPower, fillDisk, freezeHost, hangDisk, isolate } from '../faults';
import { sleep, world } from '../kernel/world';
import { MINUTE, SECOND, scenario, until, untilEqual } from '../scenario';
import { approveRejoins, recover } from '../workloads/recovery';

scenario('the other replicas accept writes within five seconds of any failure of the leader', async () => {
  const cluster = await startCluster();
  for (const fail of [cutPower, freezeHost, isolate, hangDisk, fillDisk]) {
    const leader = await until('there is a leader', () => cluster.leader);
    const others = cluster.connect(cluster.replicas.filter((replica) => replica !== leader));
    const repair = fail(leader);
    await sleep(5 * SECOND);
    await others.kv.put.mutate({ key: fail.name, value: '' }, { signal: AbortSignal.timeout(5 * SECOND) });
    repair();
    await cluster.untilHealthy();
  }
});

scenario('a power cut of all hosts loses no acknowledged write', async () => {
  const cluster = await startCluster();
  await cluster.api.kv.put.mutate({ key: 'last', value: 'acknowledged' });
  const repair = cutPower(...cluster.hosts);
  await sleep(MINUTE).then(repair);
  await cluster.untilHealthy(30 * SECOND);
  assert.equal((await cluster.api.kv.get.query({ key: 'last' })).value, 'acknowledged');
});

scenario('a quorum recovery is possible after 20 seconds, and the old replicas wait for approval', async () => {
  const cluster = await startCluster();
  const survivor = await until('there is a leader', () => cluster.leader);
  await survivor.admin.kv.put.mutate({ key: 'last', value: 'acknowledged' });
  const lostAtMs = world.nowMs;
  const repair = cutPower(...cluster.hosts.filter((host) => host !== survivor));
  await until(
    'a recovery is allowed',
    async () => (await survivor.admin.recovery.status.query()).rejection === null,
    30 * SECOND,
  );
  assert.ok(world.nowMs - lostAtMs >= 20 * SECOND);
  await until('the cluster is recovered', () => recover(survivor));
  repair();
  await until('both ask to rejoin', async () => (await survivor.admin.cluster.rejoins.query()).rejoins.length === 2);
  assert.equal(cluster.hosts.filter(({ etcd }) => etcd !== undefined).length, 1);
  await until('both have rejoined', () => approveRejoins(cluster, survivor));
  assert.equal((await cluster.api.kv.get.query({ key: 'last' })).value, 'acknowledged');
});

const RECOVERY_STEPS = ['started', 'replayed', 'verified', 'clearing', 'cleared', 'installed', 'done'];

scenario(
  'a quorum recovery survives a crash at every step, and stops old replicas that have formed a quorum',
  async () => {
    const cluster = await startCluster();
    const survivor = await until('there is a leader', () => cluster.leader);
    const lost = cluster.hosts.filter((host) => host !== survivor);
    await survivor.admin.kv.put.mutate({ key: 'last', value: 'acknowledged' });
    const returnLost = cutPower(...lost);
    const crashes = RECOVERY_STEPS.map((step) => atFailpoint([survivor], `recover:${step}`));
    await until('the cluster is recovered', () => recover(survivor));
    assert.ok(crashes.every(({ hasFired }) => hasFired()));

    // While the survivor is off, the others cannot learn of the recovery. docs/troubleshooting/lost-quorum.md says so.
    const returnSurvivor = cutPower(survivor);
    returnLost();
    await until('the old replicas have a leader', () => cluster.leader);
    returnSurvivor();
    const runsEtcd = ({ etcdProcess }: Server) => etcdProcess !== undefined;
    await untilEqual(() => lost.map(runsEtcd), [false, false], MINUTE);
    const readKey = async () => (await survivor.admin.kv.get.query({ key: 'last' })).value;
    await untilEqual(readKey, 'acknowledged');
    assert.equal((await survivor.admin.cluster.status.query()).generation, 2);

    // From now on, they start no etcd even if the survivor is unreachable.
    cutPower(survivor);
    cutPower(...lost)();
    await assert.rejects(until('an old replica starts etcd', () => lost.some(runsEtcd), MINUTE));
  },
);
