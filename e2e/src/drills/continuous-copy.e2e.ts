/** All three replicas are destroyed under writes: recovery kit and bucket bring back everything that was acknowledged more than five seconds before. */
import { readFileSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { BackupStatusOutputSchema } from '@quorate/core/api/backups';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { type ObjectStore, startObjectStore } from '../harness/object-store';
import type { Replica } from '../harness/replica';
import { expectSuccess } from '../harness/run-command';
import { useCluster } from '../harness/test-cluster';

const PROMISED_MS = 5_000;
const SOON = { timeout: 60_000, interval: 100 };

describe('the continuous copy', () => {
  const present = useCluster('continuous-copy', {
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

  const three = (): readonly Replica[] => present().replicas.slice(0, 3);
  const fileOf = (name: string): string => path.join(present().dir, name);
  const copyAt = async (replica: Replica) =>
    BackupStatusOutputSchema.parse(await replica.ask('backups.status')).status.continuous;
  const acknowledged: { readonly id: string; readonly atMs: number }[] = [];
  let isWriting = true;
  let destroyedAtMs = 0;
  let token = '';
  afterAll(() => {
    isWriting = false;
  });

  /** Jobs that nobody runs. What is not answered was not acknowledged. */
  const keepWriting = async (): Promise<void> => {
    for (let count = 0; isWriting; count += 1) {
      const asked = {
        method: 'POST',
        path: '/v1/jobs',
        token,
        body: { kind: 'wait.for-nobody', payload: { count } },
      } as const;
      const answer = await three()
        [count % 3]?.call(asked)
        .catch(() => null);
      const id = answer && answer.status < 300 ? /"(?:id|jobId)":"(\w+)"/.exec(answer.text)?.[1] : undefined;
      if (id !== undefined) acknowledged.push({ id, atMs: Date.now() });
      await new Promise((resolve) => setTimeout(resolve, 25));
    }
  };

  it('is switched on in the policy, and begins with a snapshot of its own', { timeout: 120_000 }, async () => {
    const first = await present().found();
    token = present().adminToken();
    const set = `backup policy set --s3-endpoint ${objects.config.endpoint} --s3-bucket drill --s3-access-key-id S3RVER --s3-secret-stdin --s3-continuous yes`;
    expectSuccess('backup policy', await first.quorate(set.split(' '), { stdin: 'S3RVER\n' }));
    writeFileSync(fileOf('passphrase'), 'a passphrase that is long enough for a kit\n');
    expectSuccess(
      'the kit',
      await first.quorate([
        'recovery-kit',
        'create',
        '--to',
        fileOf('kit.json'),
        '--passphrase-file',
        fileOf('passphrase'),
      ]),
    );
    await expect.poll(() => copyAt(first), SOON).toMatchObject({ base: expect.any(String), problem: null });
    expect((await first.quorate(['backup', 'status'])).stdout).toMatch(/continuous backup .* up to .* behind/);
  });

  it('goes on at another replica when the one that brings it dies, until all are destroyed', {
    timeout: 120_000,
  }, async () => {
    const writing = keepWriting();
    await expect.poll(() => acknowledged.length, SOON).toBeGreaterThan(10);
    const { replica: name } = (await copyAt(present().replica(0))) ?? {};
    const bringer = three().find((one) => one.name === name);
    const other = three().find((one) => one.name !== name);
    // The worst moment: it leads as well.
    await bringer?.quorate(['cluster', 'leader', 'transfer', bringer.name, '--yes']);
    await bringer?.killAll();
    const killedAtMs = Date.now();
    await expect.poll(async () => (other && (await copyAt(other))?.replica) ?? name, SOON).not.toBe(name);
    process.stderr.write(`continuous copy: taken over after ${Date.now() - killedAtMs} ms\n`);
    // Until some of what only the next one can have brought is older than the promise.
    const firstAfter = (): number =>
      acknowledged.filter(({ atMs }) => atMs > killedAtMs)[10]?.atMs ?? Number.POSITIVE_INFINITY;
    await expect.poll(() => (acknowledged.at(-1)?.atMs ?? 0) - firstAfter(), SOON).toBeGreaterThan(PROMISED_MS);
    destroyedAtMs = Date.now();
    await Promise.all(three().flatMap((one) => (one === bringer ? [] : [one.killAll()])));
    isWriting = false;
    await writing;
    for (const one of three()) one.wipe();
  });

  it('brings all of that back on a fresh host, and says up to when', { timeout: 120_000 }, async () => {
    const segments = objects.keys().filter((key) => key.endsWith('.seg'));
    expect(segments.filter((key) => !/^qs1\.[\w.-]+$/.test(readFileSync(objects.fileOf(key), 'utf8')))).toEqual([]);
    const fresh = present().replica(3);
    fresh.ensureConfig();
    const bucket = Object.entries(objects.config).flatMap(([key, value]) => [
      '--set',
      `workers.backup.s3.${key}=${value}`,
    ]);
    const kit = ['--kit', fileOf('kit.json'), '--passphrase-file', fileOf('passphrase')];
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
    const { changes, revision } = JSON.parse(expectSuccess('the restore', restored).stdout);
    expect([changes.stopped, BigInt(revision) > BigInt(changes.upToRevision) + 900_000_000n]).toEqual([null, true]);
    fresh.start();
    await fresh.waitReady();
    const lost: number[] = [];
    for (const { id, atMs } of acknowledged)
      if ((await fresh.call({ path: `/v1/jobs/${id}`, token })).status !== 200) lost.push(atMs);
    const [oldestLostMs = destroyedAtMs] = lost;
    process.stderr.write(
      `continuous copy: ${lost.length} of ${acknowledged.length} jobs lost, the oldest ${destroyedAtMs - oldestLostMs} ms before the end\n`,
    );
    expect(lost.filter((atMs) => atMs < Math.max(destroyedAtMs - PROMISED_MS, Date.parse(changes.completeAt)))).toEqual(
      [],
    );
    expectSuccess('verifying the audit log', await fresh.quorate(['audit', 'verify']));
    await expect
      .poll(() => copyAt(fresh), SOON)
      .toMatchObject({ place: expect.stringContaining('#g2-'), problem: null });
  });
});
