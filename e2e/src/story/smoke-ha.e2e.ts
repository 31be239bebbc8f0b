/**
 * The high availability smoke test, on real replicas. A single replica with data grows to three voters. Writes continue
 * when the leader is partitioned or killed. When two replicas are lost, writes are rejected within a time limit and
 * with a clear reason. At the end, no acknowledged write is missing, and two replicas never claimed leadership at once.
 */
import { readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { describe, expect, it } from 'vitest';
import { type LeaderWatch, watchLeaders } from '../checks/single-leader';
import type { Cluster } from '../harness/cluster';
import { hasNamespaces } from '../harness/namespaces';
import type { Replica } from '../harness/replica';
import { useCluster } from '../harness/test-cluster';
import { waitFor } from '../harness/wait-for';
import { createWriteLog, type WriteLog } from '../traffic/token-writes';

/** The replica must reject a write before the client gives up. `txn.test.ts` asserts how long the replica tries. */
const CLIENT_TIMEOUT_MS = 13_000;
/**
 * The delays at which writes are sent while quorum is being lost, so that the loss hits each write at a different
 * stage.
 */
const IN_FLIGHT_MS = [0, 5, 20, 50, 200, 600, 1_200, 2_000];
/** The time limit for the majority to elect a new leader and accept writes. */
const FAILOVER_WITHIN_MS = 8_000;
/** The time limit for the cluster status to report the loss of quorum. */
const REPORTED_WITHIN_MS = 15_000;

const isolated = await hasNamespaces();
const REPLICA_NAMES = ['quorate-0', 'quorate-1', 'quorate-2'];

describe(`one replica grows to three and survives the loss of one (${isolated ? 'network partition' : 'frozen process'})`, () => {
  const getCluster = useCluster('smoke-ha', { count: 3, block: 31, isolated, story: true });
  let writes: WriteLog;
  let leaders: LeaderWatch;

  it('starts as a single replica without input and accepts writes', { timeout: 40_000 }, async () => {
    const cluster = getCluster();
    const first = await cluster.bootstrap();
    writes = createWriteLog(cluster.adminToken);
    for (let count = 0; count < 5; count += 1)
      expect(await writes.write(first)).toMatchObject({ kind: 'acknowledged' });
    expect(await cluster.status(first)).toMatchObject({
      quorum: { voters: 1, hasQuorum: true, toleranceNow: 0 },
      servedBy: { name: 'quorate-0', role: 'voter' },
    });
  });

  it('grows to three voters without restarting or reconfiguring the first replica', {
    timeout: 90_000,
  }, async () => {
    const cluster = getCluster();
    const first = cluster.replica(0);
    const configBefore = readFileSync(first.configFile);
    const pidBefore = first.pid();
    leaders = watchLeaders(cluster.replicas);
    await cluster.addReplica(cluster.replica(1));
    await cluster.addReplica(cluster.replica(2), { via: cluster.replica(1) });
    for (const replica of cluster.replicas) await cluster.waitVoters(replica, REPLICA_NAMES);
    expect(readFileSync(first.configFile).equals(configBefore)).toBe(true);
    expect(first.pid()).toBe(pidBefore);
    expect(writes.missingFrom(await cluster.tokens(first))).toEqual([]);
    expect(await cluster.status(first)).toMatchObject({ quorum: { voters: 3, toleranceNominal: 1, toleranceNow: 1 } });
  });

  it('serves a write from one replica on all other replicas', { timeout: 30_000 }, async () => {
    const cluster = getCluster();
    for (const replica of cluster.replicas) expect(await writes.write(replica)).toMatchObject({ kind: 'acknowledged' });
    for (const replica of cluster.replicas) expect(writes.missingFrom(await cluster.tokens(replica))).toEqual([]);
  });

  it('keeps accepting writes while the leader is partitioned, and the old leader steps down', {
    timeout: 90_000,
  }, async () => {
    const cluster = getCluster();
    const leader = await cluster.leader(cluster.replicas);
    const others = cluster.replicas.filter((replica) => replica !== leader);
    await partition(cluster, leader);
    await expectWritesSucceed(writes, others);
    if (cluster.namespaces) {
      await expectWriteRejected(writes, leader);
      expect((await leader.call({ path: '/api/leader-check' })).status).not.toBe(200);
    }
    await heal(cluster, leader);
    await cluster.waitVoters(leader, REPLICA_NAMES, 30_000);
    await expectWritesSucceed(writes, cluster.replicas);
  });

  it('keeps accepting writes when the leader is killed, and readmits it after a restart', {
    timeout: 90_000,
  }, async () => {
    const cluster = getCluster();
    const leader = await cluster.leader(cluster.replicas);
    const others = cluster.replicas.filter((replica) => replica !== leader);
    await leader.killAll();
    await expectWritesSucceed(writes, others);
    const survivor = others[0] ?? leader;
    await waitFor(async () => (await cluster.status(survivor)).quorum.toleranceNow === 0, {
      timeoutMs: 15_000,
      description: 'the survivors to report a failure tolerance of 0',
    });
    leader.start();
    await leader.waitReady();
    await cluster.waitVoters(survivor, REPLICA_NAMES, 30_000);
  });

  it('rejects writes promptly without quorum, reports the outage, and recovers after a restart', {
    timeout: 120_000,
  }, async () => {
    const cluster = getCluster();
    const [survivor, ...lost] = cluster.replicas;
    if (!survivor) throw new Error('there is no replica');
    await expectInFlightWritesSettle(writes, survivor, () => Promise.all(lost.map((replica) => replica.killAll())));
    await waitFor(async () => (await survivor.call({ path: '/v1/health/quorum' })).status === 503, {
      timeoutMs: 15_000,
      description: 'the survivor to notice that quorum is lost',
    });
    await expectWriteRejected(writes, survivor);
    expect((await survivor.call({ path: '/readyz' })).status).toBe(503);
    expect((await survivor.call({ path: '/healthz' })).status).toBe(200);
    expect((await survivor.call({ path: '/api/leader-check' })).status).not.toBe(200);
    const status = await waitFor(
      async () => ((current) => (current.quorum.hasQuorum ? null : current))(await cluster.status(survivor)),
      {
        timeoutMs: REPORTED_WITHIN_MS,
        description: 'the status to report that quorum is lost',
      },
    );
    expect(status.quorum.voters).toBe(3);
    expect(status.quorum.summary).toContain('cannot write');
    expect((await survivor.quorate(['cluster', 'status'])).stdout).toContain('cannot write');
    for (const replica of lost) replica.start();
    await Promise.all(lost.map((replica) => replica.waitReady()));
    await cluster.waitVoters(survivor, REPLICA_NAMES, 30_000);
    await expectWritesSucceed(writes, cluster.replicas);
  });

  it('has lost no acknowledged write and never had two leaders', { timeout: 30_000 }, async () => {
    const cluster = getCluster();
    const watched = await leaders.stop();
    expect(watched.rounds).toBeGreaterThan(50);
    expect(watched.violations).toEqual([]);
    for (const replica of cluster.replicas) expect(writes.missingFrom(await cluster.tokens(replica))).toEqual([]);
  });

  it('stops gracefully with exit status 0 and closes its listener', { timeout: 60_000 }, async () => {
    const cluster = getCluster();
    for (const replica of cluster.replicas) expect(await replica.stop()).toEqual({ code: 0, signal: null });
    for (const replica of cluster.replicas)
      await expect(replica.call({ path: '/healthz', timeoutMs: 1_000 })).rejects.toThrow();
  });
});

const partition = async (cluster: Cluster, replica: Replica): Promise<void> => {
  if (cluster.namespaces) return cluster.namespaces.partition(cluster.replicas.indexOf(replica));
  replica.pause();
};

const heal = async (cluster: Cluster, replica: Replica): Promise<void> => {
  if (cluster.namespaces) return cluster.namespaces.heal(cluster.replicas.indexOf(replica));
  replica.resume();
};

/** Asserts that every replica acknowledges a write within the failover time limit. */
const expectWritesSucceed = async (writes: WriteLog, replicas: readonly Replica[]): Promise<void> => {
  for (const replica of replicas) {
    const acknowledged = async () => {
      const outcome = await writes.write(replica, { timeoutMs: 3_000 });
      if (outcome.kind !== 'acknowledged') throw new Error(JSON.stringify(outcome));
      return outcome;
    };
    await waitFor(acknowledged, {
      timeoutMs: FAILOVER_WITHIN_MS,
      description: `${replica.name} to acknowledge a write`,
    });
  }
};

/** Asserts that a write is rejected with status 503 and a code that names the reason. */
const expectWriteRejected = async (writes: WriteLog, replica: Replica): Promise<void> => {
  const outcome = await writes.write(replica, { timeoutMs: CLIENT_TIMEOUT_MS });
  expect(outcome).toMatchObject(REJECTED);
};

const REJECTED = { kind: 'refused', status: 503, code: expect.stringMatching(/^(NO_QUORUM|NO_LEADER)$/) };

/**
 * Asserts that writes in flight during the loss of quorum are either acknowledged or rejected with NO_QUORUM or
 * NO_LEADER. A generic timeout error fails the test.
 */
const expectInFlightWritesSettle = async (
  writes: WriteLog,
  replica: Replica,
  loseQuorum: () => Promise<unknown>,
): Promise<void> => {
  const inFlight = IN_FLIGHT_MS.map(async (afterMs) => {
    await sleep(afterMs);
    return writes.write(replica, { timeoutMs: CLIENT_TIMEOUT_MS });
  });
  await loseQuorum();
  const outcomes = await Promise.all(inFlight);
  for (const outcome of outcomes) if (outcome.kind !== 'acknowledged') expect(outcome).toMatchObject(REJECTED);
  expect(outcomes.at(-1)).toMatchObject(REJECTED);
};
