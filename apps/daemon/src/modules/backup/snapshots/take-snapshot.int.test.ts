import { execFileSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { mkdtempSync, rmSync } from 'node:fs';
import { chmod, mkdir, mkdtemp, readdir, readFile, rm, stat, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { ManifestSchema } from '@quorate/core/backup/manifest';
import { manifestNameOf, snapshotNameAt } from '@quorate/core/backup/snapshot-name';
import { AppError } from '@quorate/core/errors/app-error';
import { createFooterSum, type RunningSum } from '@quorate/etcd/footer-sum';
import { etcdctl } from '@quorate/etcd/testing/etcdctl';
import { startTestEtcd, type TestEtcd } from '@quorate/etcd/testing/start-test-etcd';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { isSignedBy } from './snapshot-dir';
import { takeSnapshot } from './take-snapshot';
import { streamOf, TEST_KEY, takingFrom, upstreamStatus } from './testing/taking';
import { publishSnapshot } from './write-snapshot';

const RECORDS = 400;
let etcd: TestEtcd;
let dir: string;
const never = new AbortController().signal;
const plain = () => ({ dir, origin: 'on-demand' as const, bytesPerSecond: 0, signal: never });

beforeAll(async () => {
  etcd = await startTestEtcd({ address: '127.0.81.3' });
  for (let i = 0; i < RECORDS; i += 1) {
    const value = new Uint8Array(10_000).fill(i);
    await etcd.client.txn({ compares: [], then: [{ kind: 'put', key: `/quorate/v1/things/${i}`, value }] });
  }
});
afterAll(() => etcd.stop());
beforeEach(async () => {
  const made = await mkdtemp(join(tmpdir(), 'quorate-backup-'));
  dir = made;
  return () => rm(made, { recursive: true, force: true });
});

describe('a snapshot that was taken', () => {
  it("holds exactly what etcd's own tool saves", async () => {
    const manifest = await takeSnapshot(takingFrom(etcd), plain());
    const upstream = join(dir, 'upstream.db');
    etcdctl(etcd.flags, 'snapshot', 'save', upstream);
    expect(upstreamStatus(join(dir, manifest.name))).toEqual(upstreamStatus(upstream));
    expect((await stat(join(dir, manifest.name))).size).toBe((await stat(upstream)).size);
  });

  it('lies there whole, for its owner alone, with a signed manifest that tells of it', async () => {
    const seen: number[] = [];
    const manifest = await takeSnapshot(takingFrom(etcd), {
      ...plain(),
      onProgress: ({ bytes, ofBytes }) => seen.push(bytes / ofBytes),
    });
    const bytes = await readFile(join(dir, manifest.name));
    expect((await readdir(dir)).sort()).toEqual([manifest.name, manifestNameOf(manifest.name)]);
    expect((await stat(join(dir, manifest.name))).mode & 0o777).toBe(0o600);
    expect(manifest).toMatchObject({
      sizeBytes: bytes.length,
      sha256: createHash('sha256').update(bytes).digest('hex'),
      keys: { things: RECORDS },
      revision: String((await etcd.client.status()).revision),
      cluster: { replica: 'n1', generation: 2, memberId: (await etcd.client.status()).memberId.toString(16) },
    });
    expect(bytes.subarray(-32)).toEqual(createHash('sha256').update(bytes.subarray(0, -32)).digest());
    expect(seen.at(-1)).toBe(1);
    expect(seen).toEqual(seen.toSorted((one, other) => one - other));

    const read = ManifestSchema.parse(JSON.parse(await readFile(join(dir, manifestNameOf(manifest.name)), 'utf8')));
    expect(read).toEqual(manifest);
    expect(isSignedBy(read, TEST_KEY)).toBe(true);
    expect(isSignedBy({ ...read, revision: '1' }, TEST_KEY)).toBe(false);
  });

  it('takes the next second that is free, and never the place of a file that is there', async () => {
    const nowMs = Date.UTC(2026, 5, 6, 3, 15);
    const taking = { ...takingFrom(etcd), clock: { ...takingFrom(etcd).clock, now: () => nowMs } };
    const { name, sha256 } = await takeSnapshot(taking, plain());
    expect(name).toBe(snapshotNameAt(nowMs, sha256));
    const occupied = join(dir, snapshotNameAt(nowMs + 1_000, sha256));
    await writeFile(occupied, 'somebody else');
    const temporary = join(dir, 'temporary');
    await writeFile(temporary, 'another backup');
    expect(await publishSnapshot(temporary, { dir, atMs: nowMs, sha256 })).toBe(snapshotNameAt(nowMs + 2_000, sha256));
    expect(await readFile(occupied, 'utf8')).toBe('somebody else');
  });

  it('has no signature where the cluster key is not at hand', async () => {
    expect((await takeSnapshot({ ...takingFrom(etcd), clusterKey: () => null }, plain())).signature).toBeNull();
  });
});

describe('a snapshot that cannot be taken', () => {
  const failing = async (taking: Promise<unknown>): Promise<AppError> => {
    const error = await taking.then(
      () => null,
      (thrown: unknown) => thrown,
    );
    expect(error).toBeInstanceOf(AppError);
    return error as AppError;
  };

  it('leaves nothing when it is cancelled in the middle', async () => {
    const stopping = new AbortController();
    const onProgress = ({ bytes }: { bytes: number }) =>
      bytes > 1_000_000 && stopping.abort(new AppError('CANCELLED', { message: 'enough' }));
    expect(
      (await failing(takeSnapshot(takingFrom(etcd), { ...plain(), onProgress, signal: stopping.signal }))).code,
    ).toBe('CANCELLED');
    expect(await readdir(dir)).toEqual([]);
  });

  it('leaves nothing when etcd goes away in the middle, or the stream lost a byte', async () => {
    const deps = takingFrom(etcd);
    const cut = async function* (signal: AbortSignal, sum: RunningSum) {
      let count = 0;
      for await (const chunk of streamOf(etcd)(signal, createFooterSum())) {
        const sent = count++ === 3 ? chunk.subarray(1) : chunk;
        sum.add(sent);
        yield sent;
      }
    };
    const gone = async function* (signal: AbortSignal, sum: RunningSum) {
      for await (const chunk of streamOf(etcd)(signal, sum)) {
        yield chunk;
        throw new AppError('ETCD_UNAVAILABLE', { message: 'gone' });
      }
    };
    expect((await failing(takeSnapshot({ ...deps, stream: cut }, plain()))).code).toBe('SNAPSHOT_CORRUPT');
    expect((await failing(takeSnapshot({ ...deps, stream: gone }, plain()))).code).toBe('ETCD_UNAVAILABLE');
    expect(await readdir(dir)).toEqual([]);
  });

  it('says so when the directory is gone or is a file, and never makes it', async () => {
    const missing = join(dir, 'unmounted');
    const error = await failing(takeSnapshot(takingFrom(etcd), { ...plain(), dir: missing }));
    expect(error).toMatchObject({
      code: 'BACKUP_DIR_UNUSABLE',
      message: `cannot write backups to ${missing}: the directory does not exist`,
    });
    expect(await readdir(dir)).toEqual([]);
    await writeFile(join(dir, 'file'), '');
    expect((await failing(takeSnapshot(takingFrom(etcd), { ...plain(), dir: join(dir, 'file', 'x') }))).code).toBe(
      'BACKUP_DIR_UNUSABLE',
    );
  });

  it('says so when the directory goes away in the middle', async () => {
    const inner = join(dir, 'inner');
    await mkdir(inner);
    const deps = takingFrom(etcd);
    const stream = async function* (signal: AbortSignal, sum: RunningSum) {
      for await (const chunk of streamOf(etcd)(signal, sum)) {
        await rm(inner, { recursive: true, force: true });
        yield chunk;
      }
    };
    expect((await failing(takeSnapshot({ ...deps, stream }, { ...plain(), dir: inner }))).code).toBe(
      'BACKUP_DIR_UNUSABLE',
    );
  });

  it.skipIf(process.getuid?.() !== 0)('says so when the user may not write there', async () => {
    const deps = takingFrom(etcd);
    await chmod(dir, 0o755);
    process.seteuid?.(65_534);
    try {
      const error = await failing(takeSnapshot(deps, plain()));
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

// Needs root, for a small disk of its own.
describe.skipIf(!canMount())('a small disk', () => {
  const MIB = 1_048_576;
  beforeEach(() => {
    const disk = dir;
    execFileSync('mount', ['-t', 'tmpfs', '-o', 'size=80m', 'tmpfs', disk]);
    return () => void execFileSync('umount', [disk]);
  });

  it('without room for the snapshot and the reserve is left as it is', async () => {
    await writeFile(join(dir, 'filler'), new Uint8Array(20 * MIB));
    await expect(takeSnapshot(takingFrom(etcd), plain())).rejects.toMatchObject({
      code: 'DISK_FULL',
      message: expect.stringContaining('not enough disk space for a backup'),
    });
    expect(await readdir(dir)).toEqual(['filler']);
  });

  it('that fills up in the middle is left as it is, and serves again when there is room', async () => {
    const deps = takingFrom(etcd);
    const stream = async function* (signal: AbortSignal, sum: RunningSum) {
      await writeFile(join(dir, 'filler'), new Uint8Array(78 * MIB));
      yield* streamOf(etcd)(signal, sum);
    };
    await expect(takeSnapshot({ ...deps, stream }, plain())).rejects.toMatchObject({
      code: 'DISK_FULL',
      message: `the disk that contains ${dir} is full`,
    });
    expect(await readdir(dir)).toEqual(['filler']);
    await rm(join(dir, 'filler'));
    const { name } = await takeSnapshot(deps, plain());
    expect(upstreamStatus(join(dir, name)).totalKey).toBeGreaterThan(0);
  });
});

describe('the bandwidth', () => {
  it('is kept within its limit by waiting between the pieces', async () => {
    const deps = takingFrom(etcd);
    let waitedMs = 0;
    // Time that only waiting moves.
    const sleep = async (ms: number) => {
      waitedMs += ms;
    };
    const clock = { ...deps.clock, monotonic: () => waitedMs, sleep };
    const manifest = await takeSnapshot({ ...deps, clock }, { ...plain(), bytesPerSecond: 1_000_000 });
    expect(waitedMs / 1_000).toBeCloseTo(manifest.sizeBytes / 1_000_000, 3);
  });
});
