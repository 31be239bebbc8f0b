// Tests quorum recovery through the API with four in-process replicas. The tests run in order and share the cluster.

// @module-tag extended
import { mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import { ClusterStatusSchema } from '@quorate/core/api/cluster';
import { ListJoinTokensOutputSchema } from '@quorate/core/api/join-tokens';
import { RecoveryPlanSchema, RecoveryReportSchema, RecoveryStatusSchema } from '@quorate/core/api/recovery';
import { createClusterCa } from '@quorate/pki/ca';
import { writeClusterCa } from '@quorate/pki/ca-files';
import { createClusterKey, saveClusterKey } from '@quorate/pki/cluster-key';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { createLocalReplica, type LocalReplica, type Run } from './testing/local-replica';

/** The quorum of four voters is three. With two replicas stopped, two survivors still run and neither can write. */
const ADDRESSES = ['127.0.108.41', '127.0.108.42', '127.0.108.43', '127.0.108.44'];
const initial_cluster = ADDRESSES.map((address, index) => `n${index}=https://${address}:2380`).join(',');
const config = { etcd: { mode: 'bootstrap', initial_cluster }, membership: { promote_interval: '1h' } };
const options = { quorumLostMs: 2_000 };
const POLL_OPTIONS = { timeout: 60_000, interval: 100 };

const replicas: LocalReplica[] = [];
const runs = new Map<LocalReplica, Run>();
let recovering: LocalReplica;
let otherSurvivor: LocalReplica;

beforeAll(async () => {
  const ca = await createClusterCa({ now: Date.now });
  const clusterKey = createClusterKey();
  for (const [index, address] of ADDRESSES.entries()) {
    const replica = await createLocalReplica(address, `n${index}`);
    replicas.push(replica);
    await mkdir(join(replica.dataDir, 'ca'), { recursive: true });
    await writeClusterCa(
      {
        certFile: join(replica.dataDir, 'ca', 'cluster-ca.crt'),
        keyFile: join(replica.dataDir, 'ca', 'cluster-ca.key'),
      },
      ca,
    );
    await saveClusterKey(join(replica.dataDir, 'ca', 'cluster.key'), clusterKey);
  }
  await Promise.all(replicas.map(async (replica) => runs.set(replica, await replica.serve(config, options))));
}, 180_000);
afterAll(async () => {
  for (const replica of replicas.splice(0)) await replica.remove();
}, 60_000);

const replicaAt = (index: number): LocalReplica => {
  const replica = replicas[index];
  if (replica === undefined) throw new Error(`replica ${index} does not exist`);
  return replica;
};
const getName = (replica: LocalReplica): string => `n${replicas.indexOf(replica)}`;
const getRecoveryStatus = async (replica: LocalReplica) =>
  RecoveryStatusSchema.parse(await replica.call('query', 'recovery.status'));
const getPlan = async (replica: LocalReplica) => RecoveryPlanSchema.parse(await replica.call('query', 'recovery.plan'));
const getClusterStatus = async (replica: LocalReplica) =>
  ClusterStatusSchema.parse(await replica.call('query', 'cluster.status'));
const listTokenNames = async (replica: LocalReplica) =>
  ListJoinTokensOutputSchema.parse(await replica.call('query', 'joinTokens.list')).tokens.map(({ name }) => name);

/** Starts the next run after a run has ended with a restart, as `quorated serve` does. */
const serveAgain = async (replica: LocalReplica): Promise<void> => {
  expect(await runs.get(replica)?.end).toBe('restart');
  runs.set(replica, await replica.serve(config, options));
};

describe('quorum recovery with two running survivors out of four', () => {
  it('is rejected while the cluster has quorum', { timeout: 60_000 }, async () => {
    await replicaAt(0).call('mutation', 'joinTokens.create', { kind: 'cluster', name: 'kept' });
    await expect.poll(async () => (await getClusterStatus(replicaAt(0))).quorum.reachable, POLL_OPTIONS).toBe(4);
    expect(await getRecoveryStatus(replicaAt(0))).toMatchObject({
      lostForMs: null,
      rejection: expect.stringContaining('the cluster has quorum'),
    });
    await expect(replicaAt(0).call('mutation', 'recovery.start', { confirm: 'n0-g2' })).rejects.toThrow(
      'the cluster has quorum',
    );
  });

  it("compares the survivors' logs and finds that no data would be lost", { timeout: 120_000 }, async () => {
    // Stop the replicas one at a time, because a replica stops quickly while there is a quorum.
    for (const index of [2, 3]) await runs.get(replicaAt(index))?.stop();
    for (const index of [0, 1])
      await expect.poll(async () => (await getRecoveryStatus(replicaAt(index))).rejection, POLL_OPTIONS).toBeNull();
    await expect.poll(async () => (await getPlan(replicaAt(0))).survivors.length, POLL_OPTIONS).toBe(2);
    const { mostRecent } = await getPlan(replicaAt(0));
    [recovering, otherSurvivor] = mostRecent === 'n0' ? [replicaAt(0), replicaAt(1)] : [replicaAt(1), replicaAt(0)];
    const expectedPlan = {
      missing: ['n2', 'n3'],
      losses: [],
      blockers: [],
      replicasToStop: [getName(otherSurvivor)],
      confirmation: `${getName(recovering)}-g2`,
    };
    await expect.poll(() => getPlan(recovering), POLL_OPTIONS).toMatchObject(expectedPlan);
    const { members } = RecoveryReportSchema.parse(await recovering.call('query', 'recovery.report'));
    expect(members.map(({ name, isSelf, report }) => [name, isSelf, report !== null])).toEqual(
      expect.arrayContaining([
        [getName(recovering), true, true],
        [getName(otherSurvivor), false, true],
        ['n2', false, false],
        ['n3', false, false],
      ]),
    );
  });

  it('requires the correct confirmation text', { timeout: 60_000 }, async () => {
    const startWithWrongText = () =>
      recovering
        .call('mutation', 'recovery.start', { confirm: `${getName(recovering)}-g7` })
        .then(() => 'none', String);
    // The other survivor blocks the request if it does not respond in time, so poll until it does.
    await expect.poll(startWithWrongText, POLL_OPTIONS).toContain('is not the expected confirmation text');
    expect(await getRecoveryStatus(recovering)).toMatchObject({ recovery: null });
  });

  it('makes one survivor serve as a new generation, and fences the other', { timeout: 180_000 }, async () => {
    const start = () =>
      recovering.call('mutation', 'recovery.start', { confirm: `${getName(recovering)}-g2` }).catch(String);
    await expect.poll(start, POLL_OPTIONS).toMatchObject({ recovery: { outcome: 'open' } });
    await serveAgain(recovering);
    expect((await getRecoveryStatus(recovering)).recovery).toMatchObject({
      outcome: 'done',
      phase: 'done',
      fromGeneration: 1,
      toGeneration: 2,
    });
    expect((await getRecoveryStatus(recovering)).recovery?.steps.map(({ text }) => text)).toContain(
      `${getName(otherSurvivor)} has stopped its etcd for the recovery`,
    );
    expect(await runs.get(otherSurvivor)?.end).toMatchObject({
      code: 'GENERATION_FENCED',
      message: expect.stringContaining('is at generation 2'),
    });
    const status = await getClusterStatus(recovering);
    expect([status.generation, status.members.map(({ name, role }) => `${name} ${role}`)]).toEqual([
      2,
      [`${getName(recovering)} voter`],
    ]);
    expect(await listTokenNames(recovering)).toEqual(['kept']);
    await recovering.call('mutation', 'joinTokens.create', { kind: 'cluster', name: 'after' });
    await expect
      .poll(async () => (await getClusterStatus(recovering)).healthChecks.map(({ evidence }) => evidence), POLL_OPTIONS)
      .toContainEqual(expect.stringContaining('recovered from generation'));
  });

  it("is recorded in the new generation's audit log", { timeout: 60_000 }, async () => {
    const audit = await recovering.call('query', 'audit.list', { action: 'recovery' });
    expect(audit).toMatchObject({
      entries: [
        { action: 'recovery.start', target: getName(recovering), result: 'done', actor: { kind: 'admin-socket' } },
      ],
    });
    await expect
      .poll(async () => JSON.stringify(await recovering.call('query', 'events.list', {})), POLL_OPTIONS)
      .toContain('cluster.recovered');
  });
});
