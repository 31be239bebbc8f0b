/**
 * A cluster that began with RSA keys. CA and cluster key are replaced under constant writes, and a replica dies, as by kill -9, at the worst moment:
 * with the new CA on disk and certificates of the old one. No acknowledged write is missing, and afterwards nobody knows the old CA any more, and every
 * key is on a curve.
 */
import { execFileSync } from 'node:child_process';
import { createPublicKey } from 'node:crypto';
import { existsSync, readFileSync, rmSync } from 'node:fs';
import path from 'node:path';
import { CaRotationOutputSchema, type CaRotationStatus } from '@quorate/core/api/ca-rotation';
import { KeyRotationOutputSchema } from '@quorate/core/api/key-rotation';
import { afterAll, describe, expect, it } from 'vitest';
import type { Replica } from '../harness/replica';
import { expectSuccess } from '../harness/run-command';
import { useCluster } from '../harness/test-cluster';
import { waitFor } from '../harness/wait-for';
import { createWriteLog, keepWriting, type WriteLog } from '../traffic/token-writes';
import { dieAt, keepRestarting } from './crash-and-repeat';
import { backupDirOf, restoreStatus, saveSnapshot, waitOver } from './restore-story';

const dir = backupDirOf('ca-rotation');
const three = ['quorate-0', 'quorate-1', 'quorate-2'];
const POINT = 'ca-rotation:replaced';

const rotationAt = async (replica: Replica): Promise<CaRotationStatus | null> =>
  CaRotationOutputSchema.parse(await replica.ask('ca.rotation')).rotation;
const caFile = (replica: Replica, name: string): string => path.join(replica.dataDir, 'ca', name);

/** The CA that a new cluster was given by Quorate 0.1.0, beside a cluster key. */
const layRsaCa = async (replica: Replica): Promise<void> => {
  replica.ensureConfig();
  expectSuccess('quorated ca init', await replica.quorated(['ca', 'init', '--config', replica.configFile]));
  const files = ['-keyout', caFile(replica, 'cluster-ca.key'), '-out', caFile(replica, 'cluster-ca.crt')];
  const uses = ['basicConstraints=critical,CA:TRUE,pathlen:0', 'keyUsage=critical,keyCertSign,cRLSign'].flatMap(
    (use) => ['-addext', use],
  );
  const subject = '/CN=Quorate cluster CA/O=quorate-00000000000106ca';
  execFileSync(
    'openssl',
    ['req', '-x509', '-newkey', 'rsa:3072', '-nodes', '-days', '3650', '-subj', subject, ...uses, ...files],
    { stdio: 'pipe' },
  );
};

/** Types of the keys by which a replica is known to others. */
const keyTypes = (replica: Replica) =>
  ['peer', 'replica', 'server'].map(
    (kind) => createPublicKey(readFileSync(path.join(replica.dataDir, 'pki', `${kind}.key`))).asymmetricKeyType,
  );

describe('replacing the CA of three replicas', () => {
  // First, therefore last: the replicas write there until they are stopped.
  afterAll(() => rmSync(dir, { recursive: true, force: true }));
  const present = useCluster('ca-rotation', {
    count: 3,
    founders: 3,
    block: 106,
    first: 21,
    story: true,
    config: { workers: { backup: { dir } } },
  });
  let writes: WriteLog;
  let early: WriteLog;
  let snapshot: string;

  it('goes to its end although one is killed in the middle, and loses no acknowledged write', {
    timeout: 240_000,
  }, async () => {
    const cluster = present();
    await layRsaCa(cluster.replica(0));
    await cluster.found();
    expect(cluster.replicas.flatMap(keyTypes)).toEqual(Array(9).fill('rsa'));
    const victim = cluster.replica(2);
    await victim.stop();
    victim.start(dieAt(POINT));
    await victim.waitReady();
    await cluster.waitVoters(cluster.replica(0), three);
    early = createWriteLog(cluster.adminToken);
    for (let count = 0; count < 3; count += 1)
      expect((await early.write(cluster.replica(count))).kind).toBe('acknowledged');
    snapshot = await saveSnapshot(cluster, dir);
    writes = createWriteLog(cluster.adminToken);
    const stop = keepWriting(writes, cluster.replicas);
    const startedAt = performance.now();
    const begun = expectSuccess(
      'start',
      await cluster.replica(1).quorate(['ca', 'rotate', 'start', '--yes', '--no-wait', '--json']),
    );
    const { rotation } = CaRotationOutputSchema.parse(JSON.parse(begun.stdout));
    await waitFor(() => !victim.isRunning(), { timeoutMs: 90_000, what: `${victim.name} to die at ${POINT}` });
    await keepRestarting(victim);
    await waitFor(async () => (await rotationAt(cluster.replica(0)))?.phase === 'done', {
      timeoutMs: 120_000,
      what: 'the rotation to be done',
    });
    const tookMs = Math.round(performance.now() - startedAt);
    for (const replica of cluster.replicas) await cluster.waitVoters(replica, three);
    const stoodMs = await stop();
    const acknowledged = writes.outcomes.filter(({ kind }) => kind === 'acknowledged').length;
    process.stderr.write(
      `CA rotation drill: ${tookMs} ms with one killed; ${acknowledged} writes, longest time between two ${stoodMs} ms\n`,
    );
    for (const replica of cluster.replicas) expect(writes.missingFrom(await cluster.tokens(replica))).toEqual([]);
    const { caFingerprint } = await cluster.status(cluster.replica(2));
    expect([rotation?.to, rotation?.from === caFingerprint]).toEqual([caFingerprint, false]);
  });

  it('leaves nothing of the old CA: all come back from a cold start with the new one alone', {
    timeout: 120_000,
  }, async () => {
    const cluster = present();
    await waitFor(
      () =>
        cluster.replicas.every(
          (one) => !existsSync(caFile(one, 'trusted-cas.crt')) && !existsSync(caFile(one, 'next-ca.key')),
        ),
      {
        timeoutMs: 20_000,
        what: 'the files of the rotation to go',
      },
    );
    await Promise.all(cluster.replicas.map((replica) => replica.killAll()));
    for (const replica of cluster.replicas) replica.start();
    await Promise.all(cluster.replicas.map((replica) => replica.waitReady()));
    await cluster.waitVoters(cluster.replica(1), three);
    expect(writes.missingFrom(await cluster.tokens(cluster.replica(1)))).toEqual([]);
    const [one, ...others] = cluster.replicas.map((replica) => readFileSync(caFile(replica, 'cluster-ca.key'), 'utf8'));
    expect(others).toEqual([one, one]);
    expect(cluster.replicas.flatMap(keyTypes)).toEqual(Array(9).fill('ec'));
  });

  it('replaces the cluster key without a restart, and every voter holds both', { timeout: 60_000 }, async () => {
    const cluster = present();
    const pids = cluster.replicas.map((replica) => replica.pid());
    const done = expectSuccess(
      'rotate',
      await cluster.replica(2).quorate(['cluster-key', 'rotate', '--yes', '--json'], { timeoutMs: 50_000 }),
    );
    const { rotation } = KeyRotationOutputSchema.parse(JSON.parse(done.stdout));
    expect(rotation).toMatchObject({ phase: 'done', now: null });
    const texts = cluster.replicas.map((replica) =>
      readFileSync(caFile(replica, 'cluster.key'), 'utf8').trim().split('\n'),
    );
    expect(texts.map((lines) => lines.map((line) => line.split('.').at(-1)))).toEqual(
      three.map(() => [rotation?.to, rotation?.from]),
    );
    expect(cluster.replicas.map((replica) => replica.pid())).toEqual(pids);
  });

  it('restores a snapshot of the time before both, and serves it with the keys of now', {
    timeout: 120_000,
  }, async () => {
    const cluster = present();
    const { caFingerprint } = await cluster.status(cluster.replica(0));
    expectSuccess(
      'restore',
      await cluster.replica(0).quorate(['restore', 'apply', snapshot, '--yes'], { timeoutMs: 100_000 }),
    );
    const id = (await restoreStatus(cluster.replica(0)))?.id ?? '';
    expect(new Set(await waitOver(cluster.replicas, id))).toEqual(new Set(['done']));
    for (const replica of cluster.replicas) {
      await cluster.waitVoters(replica, three);
      expect((await cluster.status(replica)).caFingerprint).toBe(caFingerprint);
      expect(early.missingFrom(await cluster.tokens(replica))).toEqual([]);
    }
  });
});
