/**
 * Tests continuous backup by destroying all three replicas during writes. The recovery kit and the bucket must restore
 * every write that was acknowledged more than five seconds earlier.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { BackupStatusOutputSchema } from '@quorate/core/api/backups';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { type ObjectStore, startObjectStore } from '../harness/object-store';
import type { Replica } from '../harness/replica';
import { expectSuccess } from '../harness/run-command';
import { useCluster } from '../harness/test-cluster';

const MAX_DATA_LOSS_MS = 5_000;
const POLL = { timeout: 60_000, interval: 100 };

describe('continuous backup', () => {
  const getCluster = useCluster('continuous-backup', {
    count: 4,
    founders: 3,
    block: 142,
    story: true,
    config: { workers: { backup: { enabled: false, copies: false } } },
  });
  let objects: ObjectStore;
  beforeAll(async () => {
    objects = await startObjectStore('drill');
  });
  afterAll(() => objects.close());

  const voters = (): readonly Replica[] => getCluster().replicas.slice(0, 3);
  const testFile = (name: string): string => path.join(getCluster().dir, name);
  const getContinuousStatus = async (replica: Replica) =>
    BackupStatusOutputSchema.parse(await replica.query('backups.status')).status.continuous;
  const acknowledged: { readonly id: string; readonly atMs: number }[] = [];
  let isWriting = true;
  let destroyedAtMs = 0;
  let token = '';
  afterAll(() => {
    isWriting = false;
  });

  /** Enqueues jobs that no worker runs, and records the ones that are acknowledged. */
  const keepWriting = async (): Promise<void> => {
    for (let count = 0; isWriting; count += 1) {
      const request = {
        method: 'POST',
        path: '/v1/jobs',
        token,
        body: { kind: 'wait.for-nobody', payload: { count } },
      } as const;
      const response = await voters()
        [count % 3]?.call(request)
        .catch(() => null);
      const id = response && response.status < 300 ? /"(?:id|jobId)":"(\w+)"/.exec(response.text)?.[1] : undefined;
      if (id !== undefined) acknowledged.push({ id, atMs: Date.now() });
      await new Promise((resolve) => setTimeout(resolve, 25));
    }
  };

  it('is enabled through the backup policy and starts with its own base snapshot', { timeout: 120_000 }, async () => {
    const first = await getCluster().bootstrap();
    token = getCluster().adminToken();
    const command = `cluster backup policy set --s3-endpoint ${objects.config.endpoint} --s3-bucket drill --s3-access-key-id S3RVER --s3-secret-stdin --s3-continuous yes`;
    const setUpBucket = () => first.quorate(command.split(' '), { stdin: 'S3RVER\n' });
    expect((await setUpBucket()).stderr).toContain('RECOVERY_KIT_REQUIRED');
    writeFileSync(testFile('passphrase'), 'a passphrase that is long enough for a kit\n');
    expectSuccess(
      'quorate cluster recovery-kit create',
      await first.quorate([
        'cluster',
        'recovery-kit',
        'create',
        '--to',
        testFile('kit.age'),
        '--passphrase-file',
        testFile('passphrase'),
      ]),
    );
    expectSuccess('quorate cluster backup policy set', await setUpBucket());
    await expect
      .poll(() => getContinuousStatus(first), POLL)
      .toMatchObject({ base: expect.any(String), problem: null });
    expect((await first.quorate(['cluster', 'backup', 'status'])).stdout).toMatch(
      /continuous backup .* up to .* behind/,
    );
  });

  it('fails over when the uploading replica dies, and continues until all replicas are destroyed', {
    timeout: 120_000,
  }, async () => {
    const writing = keepWriting();
    await expect.poll(() => acknowledged.length, POLL).toBeGreaterThan(10);
    const { replica: name } = (await getContinuousStatus(getCluster().replica(0))) ?? {};
    const uploader = voters().find((replica) => replica.name === name);
    const otherVoter = voters().find((replica) => replica.name !== name);
    // Test the worst case, in which the uploading replica is also the leader.
    const transfer = await uploader?.quorate(['cluster', 'leader', '--transfer', uploader.name, '--yes']);
    expect(transfer).toMatchObject({ code: 0 });
    await uploader?.killAll();
    const killedAtMs = Date.now();
    await expect
      .poll(async () => (otherVoter && (await getContinuousStatus(otherVoter))?.replica) ?? name, POLL)
      .not.toBe(name);
    process.stderr.write(`continuous backup: taken over after ${Date.now() - killedAtMs} ms\n`);
    // Wait until some writes that only the new uploader can have uploaded are older than the guaranteed recovery point.
    const firstAfter = (): number =>
      acknowledged.filter(({ atMs }) => atMs > killedAtMs)[10]?.atMs ?? Number.POSITIVE_INFINITY;
    await expect.poll(() => (acknowledged.at(-1)?.atMs ?? 0) - firstAfter(), POLL).toBeGreaterThan(MAX_DATA_LOSS_MS);
    destroyedAtMs = Date.now();
    await Promise.all(voters().flatMap((replica) => (replica === uploader ? [] : [replica.killAll()])));
    isWriting = false;
    await writing;
    for (const replica of voters()) replica.wipe();
  });

  it('restores the writes on a new host and reports the recovery point', { timeout: 120_000 }, async () => {
    const segments = objects.keys().filter((key) => key.endsWith('.seg'));
    expect(segments.filter((key) => !/^qs1\.[\w.-]+$/.test(readFileSync(objects.objectPath(key), 'utf8')))).toEqual([]);
    const snapshots = objects.keys().filter((key) => key.endsWith('.db'));
    const heads = snapshots.map((key) => readFileSync(objects.objectPath(key)).toString('latin1', 0, 18));
    expect(new Set(heads)).toEqual(new Set(['age-encryption.org']));
    const fresh = getCluster().replica(3);
    fresh.ensureConfig();
    const bucket = Object.entries(objects.config).flatMap(([key, value]) => [
      '--set',
      `workers.backup.s3.${key}=${value}`,
    ]);
    const kit = ['--kit', testFile('kit.age'), '--passphrase-file', testFile('passphrase')];
    const restored = await fresh.quorated([
      'restore',
      '--from-bucket',
      ...kit,
      ...bucket,
      '--take-over',
      '--json',
      '--config',
      fresh.configFile,
    ]);
    const { changes, revision } = JSON.parse(expectSuccess('quorated restore', restored).stdout);
    expect([changes.stopped, BigInt(revision) > BigInt(changes.upToRevision) + 900_000_000n]).toEqual([null, true]);
    fresh.start();
    await fresh.waitReady();
    const lost: number[] = [];
    for (const { id, atMs } of acknowledged)
      if ((await fresh.call({ path: `/v1/jobs/${id}`, token })).status !== 200) lost.push(atMs);
    const [oldestLostMs = destroyedAtMs] = lost;
    process.stderr.write(
      `continuous backup: ${lost.length} of ${acknowledged.length} jobs lost, the oldest ${destroyedAtMs - oldestLostMs} ms before the end\n`,
    );
    expect(
      lost.filter((atMs) => atMs < Math.max(destroyedAtMs - MAX_DATA_LOSS_MS, Date.parse(changes.completeAt))),
    ).toEqual([]);
    expectSuccess('quorate cluster audit verify', await fresh.quorate(['cluster', 'audit', 'verify']));
    await expect
      .poll(() => getContinuousStatus(fresh), POLL)
      .toMatchObject({ place: expect.stringContaining('#g2-'), problem: null });
  });
});
