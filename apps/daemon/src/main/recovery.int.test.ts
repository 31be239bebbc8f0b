// @module-tag extended
import { mkdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { ClusterStatusSchema } from '@quorate/core/api/cluster';
import { ListJoinTokensOutputSchema } from '@quorate/core/api/join-tokens';
import { RecoveryPlanSchema, RecoveryReportSchema, RecoveryStatusSchema } from '@quorate/core/api/recovery';
import { createClusterCa } from '@quorate/pki/ca';
import { writeClusterCa } from '@quorate/pki/ca-files';
import { createClusterKey, saveClusterKey } from '@quorate/pki/cluster-key';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { createLocalReplica, type LocalReplica, type Run } from './testing/local-replica';

/** Three of four are a quorum: with two gone, two survivors still run, and neither can write. */
const ADDRESSES = ['127.0.108.41', '127.0.108.42', '127.0.108.43', '127.0.108.44'];
const initial_cluster = ADDRESSES.map((address, index) => `n${index}=https://${address}:2380`).join(',');
const part = { etcd: { mode: 'bootstrap', initial_cluster }, membership: { promote_interval: '1h' } };
const options = { quorumLostMs: 2_000 };
const WAIT = { timeout: 60_000, interval: 100 };

const replicas: LocalReplica[] = [];
const runs = new Map<LocalReplica, Run>();
let one: LocalReplica;
let other: LocalReplica;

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
  await Promise.all(replicas.map(async (replica) => runs.set(replica, await replica.serve(part, options))));
}, 180_000);
afterAll(async () => {
  for (const replica of replicas.splice(0)) await replica.remove();
}, 60_000);

const at = (index: number): LocalReplica => {
  const replica = replicas[index];
  if (replica === undefined) throw new Error('there are four replicas');
  return replica;
};
const nameOf = (replica: LocalReplica): string => `n${replicas.indexOf(replica)}`;
const recovery = async (replica: LocalReplica) =>
  RecoveryStatusSchema.parse(await replica.call('query', 'recovery.status'));
const plan = async (replica: LocalReplica) => RecoveryPlanSchema.parse(await replica.call('query', 'recovery.plan'));
const cluster = async (replica: LocalReplica) =>
  ClusterStatusSchema.parse(await replica.call('query', 'cluster.status'));
const tokens = async (replica: LocalReplica) =>
  ListJoinTokensOutputSchema.parse(await replica.call('query', 'joinTokens.list')).tokens.map(({ name }) => name);

/** What `quorated serve` does with a run that ends to begin anew. */
const serveAgain = async (replica: LocalReplica): Promise<void> => {
  expect(await runs.get(replica)?.end).toBe('restart');
  runs.set(replica, await replica.serve(part, options));
};

describe('two survivors of four, whose daemons run', () => {
  it('do not go on alone while the cluster has quorum', { timeout: 60_000 }, async () => {
    await at(0).call('mutation', 'joinTokens.create', { kind: 'cluster', name: 'kept' });
    await expect.poll(async () => (await cluster(at(0))).quorum.reachable, WAIT).toBe(4);
    expect(await recovery(at(0))).toMatchObject({
      lostForMs: null,
      refusal: expect.stringContaining('the cluster has quorum'),
    });
    await expect(at(0).call('mutation', 'recovery.start', { confirm: 'n0-g2' })).rejects.toThrow(
      'the cluster has quorum',
    );
  });

  it('compare their logs, and know that nothing is lost', { timeout: 120_000 }, async () => {
    // One after the other: while there is a quorum each ends at once.
    for (const index of [2, 3]) await runs.get(at(index))?.stop();
    for (const index of [0, 1]) await expect.poll(async () => (await recovery(at(index))).refusal, WAIT).toBeNull();
    await expect.poll(async () => (await plan(at(0))).survivors.length, WAIT).toBe(2);
    const { freshest } = await plan(at(0));
    [one, other] = freshest === 'n0' ? [at(0), at(1)] : [at(1), at(0)];
    const wanted = {
      missing: ['n2', 'n3'],
      losses: [],
      blockers: [],
      replicasToStop: [nameOf(other)],
      confirmation: `${nameOf(one)}-g2`,
    };
    await expect.poll(() => plan(one), WAIT).toMatchObject(wanted);
    const { members } = RecoveryReportSchema.parse(await one.call('query', 'recovery.report'));
    expect(members.map(({ name, isSelf, report }) => [name, isSelf, report !== null])).toEqual(
      expect.arrayContaining([
        [nameOf(one), true, true],
        [nameOf(other), false, true],
        ['n2', false, false],
        ['n3', false, false],
      ]),
    );
  });

  it('do what is asked only for the right word', { timeout: 60_000 }, async () => {
    const refusal = () =>
      one.call('mutation', 'recovery.start', { confirm: `${nameOf(one)}-g7` }).then(() => 'none', String);
    // Another survivor that does not answer in time is in the way, until it does.
    await expect.poll(refusal, WAIT).toContain('is not the expected confirmation text');
    expect(await recovery(one)).toMatchObject({ recovery: null });
  });

  it('become one that serves, and one that stops and says how it comes back', { timeout: 180_000 }, async () => {
    const start = () => one.call('mutation', 'recovery.start', { confirm: `${nameOf(one)}-g2` }).catch(String);
    await expect.poll(start, WAIT).toMatchObject({ recovery: { outcome: 'open' } });
    await serveAgain(one);
    expect((await recovery(one)).recovery).toMatchObject({
      outcome: 'done',
      phase: 'done',
      fromGeneration: 1,
      toGeneration: 2,
    });
    expect((await recovery(one)).recovery?.steps.map(({ text }) => text)).toContain(
      `${nameOf(other)} has stopped its etcd for the recovery`,
    );
    expect(await runs.get(other)?.end).toMatchObject({
      code: 'GENERATION_FENCED',
      message: expect.stringContaining('is at generation 2'),
    });
    const status = await cluster(one);
    expect([status.generation, status.members.map(({ name, role }) => `${name} ${role}`)]).toEqual([
      2,
      [`${nameOf(one)} voter`],
    ]);
    expect(await tokens(one)).toEqual(['kept']);
    await one.call('mutation', 'joinTokens.create', { kind: 'cluster', name: 'after' });
    await expect
      .poll(async () => (await cluster(one)).healthChecks.map(({ code }) => code), WAIT)
      .toContain('RECOVERED_SINGLE_REPLICA');
  });

  it('have it in the audit log of the next generation, and can take it back', { timeout: 60_000 }, async () => {
    const audit = await one.call('query', 'audit.list', { action: 'recovery' });
    expect(audit).toMatchObject({
      entries: [{ action: 'recovery.start', target: nameOf(one), result: 'done', actor: { kind: 'admin-socket' } }],
    });
    await expect
      .poll(async () => JSON.stringify(await one.call('query', 'events.list', {})), WAIT)
      .toContain('cluster.recovered');
    expect(await recovery(one)).toMatchObject({ undoRefusal: null, undoConfirmation: `${nameOf(one)}-g2` });
    await one.call('mutation', 'recovery.undo', { confirm: `${nameOf(one)}-g2` });
    expect(await runs.get(one)?.end).toBe('restart');
    runs.set(one, one.start(part, options));
    await expect
      .poll(async () => (await recovery(one).catch(() => null))?.recovery, WAIT)
      .toMatchObject({ kind: 'undo', outcome: 'done' });
    expect(JSON.parse(await readFile(join(one.dataDir, 'identity.json'), 'utf8'))).toMatchObject({ generation: 1 });
    // It remembers who else belonged to it, and never gives generation 2 out again.
    expect(await plan(one)).toMatchObject({
      fromGeneration: 1,
      toGeneration: 3,
      missing: expect.arrayContaining(['n2', 'n3']),
    });
  });
});
