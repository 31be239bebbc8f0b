// Tests `takeSnapshot` against a real etcd and a temporary backup directory.

import { execFileSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { mkdtempSync, rmSync } from 'node:fs';
import { chmod, mkdir, mkdtemp, readdir, readFile, rm, stat, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { ManifestSchema } from '@quorate/core/cluster-backups/snapshots/manifest';
import { formatSnapshotName, manifestFileName } from '@quorate/core/cluster-backups/snapshots/snapshot-name';
import { AppError } from '@quorate/core/errors/app-error';
import { createSnapshotHasher, type SnapshotHasher } from '@quorate/etcd/snapshot-hasher';
import { etcdctl } from '@quorate/etcd/testing/etcdctl';
import { startTestEtcd, type TestEtcd } from '@quorate/etcd/testing/start-test-etcd';
import { afterAll, beforeAll, beforeEach, describe, expect, it, vi } from 'vitest';
import { isSignedBy } from './snapshot-dir';
import { takeSnapshot } from './take-snapshot';
import { createTestSnapshotStream, createTestTakeDeps, readEtcdutlStatus, TEST_KEY } from './testing/snapshot-helpers';
import { publishSnapshot } from './write-snapshot';

const RECORDS = 400;
let etcd: TestEtcd;
let dir: string;
const neverAborted = new AbortController().signal;
const defaultOptions = () => ({ dir, origin: 'on-demand' as const, bytesPerSecond: 0, signal: neverAborted });

beforeAll(async () => {
  etcd = await startTestEtcd({ address: '127.0.81.3' });
  for (let i = 0; i < RECORDS; i += 1) {
    const value = new Uint8Array(10_000).fill(i);
    await etcd.client.txn({ compares: [], then: [{ kind: 'put', key: `/quorate/v1/things/${i}`, value }] });
  }
});
afterAll(() => etcd.stop());
beforeEach(async () => {
  const tempDir = await mkdtemp(join(tmpdir(), 'quorate-backup-'));
  dir = tempDir;
  return () => rm(tempDir, { recursive: true, force: true });
});

describe('a successful snapshot', () => {
  it('has the same contents as a snapshot saved by etcdctl', async () => {
    const compare = async (): Promise<void> => {
      const manifest = await takeSnapshot(createTestTakeDeps(etcd), defaultOptions());
      const upstream = join(dir, 'upstream.db');
      etcdctl(etcd.flags, 'snapshot', 'save', upstream);
      expect(readEtcdutlStatus(join(dir, manifest.name))).toEqual(readEtcdutlStatus(upstream));
      expect((await stat(join(dir, manifest.name))).size).toBe((await stat(upstream)).size);
    };
    // A new etcd 3.6 writes its storage version some time after its start, which can be between the two snapshots.
    await vi.waitFor(compare, { timeout: 30_000, interval: 1_000 });
  });

  it('is complete, has mode 0600 and has a matching signed manifest', async () => {
    const progressValues: number[] = [];
    const manifest = await takeSnapshot(createTestTakeDeps(etcd), {
      ...defaultOptions(),
      onProgress: ({ bytes, ofBytes }) => progressValues.push(bytes / ofBytes),
    });
    const bytes = await readFile(join(dir, manifest.name));
    expect((await readdir(dir)).sort()).toEqual([manifest.name, manifestFileName(manifest.name)]);
    expect((await stat(join(dir, manifest.name))).mode & 0o777).toBe(0o600);
    expect(manifest).toMatchObject({
      sizeBytes: bytes.length,
      sha256: createHash('sha256').update(bytes).digest('hex'),
      keys: { things: RECORDS },
      revision: String((await etcd.client.status()).revision),
      cluster: { replica: 'n1', generation: 2, memberId: (await etcd.client.status()).memberId.toString(16) },
    });
    expect(bytes.subarray(-32)).toEqual(createHash('sha256').update(bytes.subarray(0, -32)).digest());
    expect(progressValues.at(-1)).toBe(1);
    expect(progressValues).toEqual(progressValues.toSorted((a, b) => a - b));

    const read = ManifestSchema.parse(JSON.parse(await readFile(join(dir, manifestFileName(manifest.name)), 'utf8')));
    expect(read).toEqual(manifest);
    expect(isSignedBy(read, TEST_KEY)).toBe(true);
    expect(isSignedBy({ ...read, revision: '1' }, TEST_KEY)).toBe(false);
  });

  it('uses the next free second for its name instead of replacing a file', async () => {
    const nowMs = Date.UTC(2026, 5, 6, 3, 15);
    const taking = { ...createTestTakeDeps(etcd), clock: { ...createTestTakeDeps(etcd).clock, now: () => nowMs } };
    const { name, sha256 } = await takeSnapshot(taking, defaultOptions());
    expect(name).toBe(formatSnapshotName(nowMs, sha256));
    const occupied = join(dir, formatSnapshotName(nowMs + 1_000, sha256));
    await writeFile(occupied, 'somebody else');
    const temporary = join(dir, 'temporary');
    await writeFile(temporary, 'another backup');
    expect(await publishSnapshot(temporary, { dir, atMs: nowMs, sha256 })).toBe(
      formatSnapshotName(nowMs + 2_000, sha256),
    );
    expect(await readFile(occupied, 'utf8')).toBe('somebody else');
  });

  it('is unsigned if the cluster key is unavailable', async () => {
    expect(
      (await takeSnapshot({ ...createTestTakeDeps(etcd), clusterKey: () => null }, defaultOptions())).signature,
    ).toBeNull();
  });
});

describe('a failed snapshot', () => {
  const expectAppError = async (taking: Promise<unknown>): Promise<AppError> => {
    const error = await taking.then(
      () => null,
      (thrown: unknown) => thrown,
    );
    expect(error).toBeInstanceOf(AppError);
    return error as AppError;
  };

  it('leaves no files when it is canceled', async () => {
    const stopping = new AbortController();
    const onProgress = ({ bytes }: { bytes: number }) =>
      bytes > 1_000_000 && stopping.abort(new AppError('CANCELLED', { message: 'enough' }));
    expect(
      (
        await expectAppError(
          takeSnapshot(createTestTakeDeps(etcd), { ...defaultOptions(), onProgress, signal: stopping.signal }),
        )
      ).code,
    ).toBe('CANCELLED');
    expect(await readdir(dir)).toEqual([]);
  });

  it('leaves no files when etcd fails or the stream loses a byte', async () => {
    const deps = createTestTakeDeps(etcd);
    const lossyStream = async function* (signal: AbortSignal, sum: SnapshotHasher) {
      let count = 0;
      for await (const chunk of createTestSnapshotStream(etcd)(signal, createSnapshotHasher())) {
        const sent = count++ === 3 ? chunk.subarray(1) : chunk;
        sum.add(sent);
        yield sent;
      }
    };
    const failingStream = async function* (signal: AbortSignal, sum: SnapshotHasher) {
      for await (const chunk of createTestSnapshotStream(etcd)(signal, sum)) {
        yield chunk;
        throw new AppError('ETCD_UNAVAILABLE', { message: 'gone' });
      }
    };
    expect((await expectAppError(takeSnapshot({ ...deps, stream: lossyStream }, defaultOptions()))).code).toBe(
      'SNAPSHOT_CORRUPT',
    );
    expect((await expectAppError(takeSnapshot({ ...deps, stream: failingStream }, defaultOptions()))).code).toBe(
      'ETCD_UNAVAILABLE',
    );
    expect(await readdir(dir)).toEqual([]);
  });

  it('reports a missing or invalid directory and does not create it', async () => {
    const missing = join(dir, 'unmounted');
    const error = await expectAppError(takeSnapshot(createTestTakeDeps(etcd), { ...defaultOptions(), dir: missing }));
    expect(error).toMatchObject({
      code: 'BACKUP_DIR_UNUSABLE',
      message: `cannot write backups to ${missing}: the directory does not exist`,
    });
    expect(await readdir(dir)).toEqual([]);
    await writeFile(join(dir, 'file'), '');
    expect(
      (
        await expectAppError(
          takeSnapshot(createTestTakeDeps(etcd), { ...defaultOptions(), dir: join(dir, 'file', 'x') }),
        )
      ).code,
    ).toBe('BACKUP_DIR_UNUSABLE');
  });

  it('reports a directory that is deleted during the write', async () => {
    const inner = join(dir, 'inner');
    await mkdir(inner);
    const deps = createTestTakeDeps(etcd);
    const stream = async function* (signal: AbortSignal, sum: SnapshotHasher) {
      for await (const chunk of createTestSnapshotStream(etcd)(signal, sum)) {
        await rm(inner, { recursive: true, force: true });
        yield chunk;
      }
    };
    expect((await expectAppError(takeSnapshot({ ...deps, stream }, { ...defaultOptions(), dir: inner }))).code).toBe(
      'BACKUP_DIR_UNUSABLE',
    );
  });

  it.skipIf(process.getuid?.() !== 0)('reports a directory without write permission', async () => {
    const deps = createTestTakeDeps(etcd);
    await chmod(dir, 0o755);
    process.seteuid?.(65_534);
    try {
      const error = await expectAppError(takeSnapshot(deps, defaultOptions()));
      expect(error).toMatchObject({
        code: 'BACKUP_DIR_UNUSABLE',
        message: expect.stringContaining('permission denied'),
      });
    } finally {
      process.seteuid?.(0);
    }
    expect(await readdir(dir)).toEqual([]);
  });
});

const canMount = (): boolean => {
  if (process.getuid?.() !== 0) return false;
  const probe = mkdtempSync(join(tmpdir(), 'quorate-mount-'));
  try {
    execFileSync('mount', ['-t', 'tmpfs', '-o', 'size=1m', 'tmpfs', probe], { stdio: 'ignore' });
    execFileSync('umount', [probe]);
    return true;
  } catch {
    return false;
  } finally {
    rmSync(probe, { recursive: true, force: true });
  }
};

// These tests need root to mount a small tmpfs.
describe.skipIf(!canMount())('on a small disk', () => {
  const MIB = 1_048_576;
  beforeEach(() => {
    const disk = dir;
    execFileSync('mount', ['-t', 'tmpfs', '-o', 'size=80m', 'tmpfs', disk]);
    return () => void execFileSync('umount', [disk]);
  });

  it('writes nothing if the snapshot and the reserved space do not fit', async () => {
    await writeFile(join(dir, 'filler'), new Uint8Array(20 * MIB));
    await expect(takeSnapshot(createTestTakeDeps(etcd), defaultOptions())).rejects.toMatchObject({
      code: 'DISK_FULL',
      message: expect.stringContaining('not enough disk space for a backup'),
    });
    expect(await readdir(dir)).toEqual(['filler']);
  });

  it('cleans up if the disk fills during the write, and succeeds once space is freed', async () => {
    const deps = createTestTakeDeps(etcd);
    const stream = async function* (signal: AbortSignal, sum: SnapshotHasher) {
      await writeFile(join(dir, 'filler'), new Uint8Array(78 * MIB));
      yield* createTestSnapshotStream(etcd)(signal, sum);
    };
    await expect(takeSnapshot({ ...deps, stream }, defaultOptions())).rejects.toMatchObject({
      code: 'DISK_FULL',
      message: `the disk that contains ${dir} is full`,
    });
    expect(await readdir(dir)).toEqual(['filler']);
    await rm(join(dir, 'filler'));
    const { name } = await takeSnapshot(deps, defaultOptions());
    expect(readEtcdutlStatus(join(dir, name)).totalKey).toBeGreaterThan(0);
  });
});

describe('the rate limit', () => {
  it('is enforced by sleeping between chunks', async () => {
    const deps = createTestTakeDeps(etcd);
    let waitedMs = 0;
    // A fake clock that advances only while sleeping.
    const sleep = async (ms: number) => {
      waitedMs += ms;
    };
    const clock = { ...deps.clock, monotonic: () => waitedMs, sleep };
    const manifest = await takeSnapshot({ ...deps, clock }, { ...defaultOptions(), bytesPerSecond: 1_000_000 });
    expect(waitedMs / 1_000).toBeCloseTo(manifest.sizeBytes / 1_000_000, 3);
  });
});
