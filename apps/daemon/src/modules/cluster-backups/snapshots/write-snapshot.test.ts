import { createHash, randomBytes } from 'node:crypto';
import { mkdtemp, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { gunzipSync } from 'node:zlib';
import type { SnapshotHasher } from '@quorate/etcd/snapshot-hasher';
import { systemClock } from '@quorate/kit/clock';
import { deriveSnapshotKey } from '@quorate/pki/snapshot-keys';
import { beforeEach, expect, it } from 'vitest';
import { TEST_KEY } from './testing/snapshot-helpers';
import { writeSnapshotFile, writeSnapshotFromEtcd } from './write-snapshot';

let dir: string;
beforeEach(async () => {
  const tempDir = await mkdtemp(join(tmpdir(), 'quorate-stored-'));
  dir = tempDir;
  return () => rm(tempDir, { recursive: true, force: true });
});

/** Fakes etcd's snapshot stream: appends the SHA-256 footer and reuses one buffer for all chunks. */
const fakeSnapshotStream = (content: Buffer) => {
  const snapshot = Buffer.concat([content, createHash('sha256').update(content).digest()]);
  const buffer = Buffer.alloc(60_000);
  return async function* (_signal: AbortSignal, sum: SnapshotHasher) {
    for (let offset = 0; offset < snapshot.length; offset += buffer.length) {
      const part = buffer.subarray(0, snapshot.copy(buffer, 0, offset, offset + buffer.length));
      sum.add(part);
      yield part;
    }
  };
};
const write = async (content: Buffer, isEncrypted = false) => {
  const temporary = join(dir, 'snapshot');
  const request = {
    temporary,
    compression: 'gzip',
    key: isEncrypted ? deriveSnapshotKey(TEST_KEY) : null,
    databaseBytes: content.length,
    bytesPerSecond: 0,
  } as const;
  const stored = await writeSnapshotFromEtcd({ stream: fakeSnapshotStream(content), clock: systemClock }, request, {
    onBytes: () => undefined,
    signal: new AbortController().signal,
  });
  return { stored, bytes: await readFile(temporary) };
};

it('has copied a large chunk when it requests the next one', async () => {
  const database = Buffer.concat([Buffer.alloc(512), randomBytes(8 * 2 ** 20)]);
  const content = Buffer.concat([database, createHash('sha256').update(database).digest()]);
  const overwriteAfterUse = async function* () {
    const buffer = Buffer.alloc(2 * 2 ** 20);
    for (let offset = 0; offset < content.length; offset += buffer.length) {
      yield buffer.subarray(0, content.copy(buffer, 0, offset));
      buffer.fill(0);
    }
  };
  await writeSnapshotFile(join(dir, 'copy'), overwriteAfterUse(), async () => undefined);
  expect((await readFile(join(dir, 'copy'))).equals(content)).toBe(true);
});

it('stores an incompressible snapshot as a plain file even if gzip is requested', async () => {
  const content = randomBytes(1_500_000);
  const { stored, bytes } = await write(content);
  expect(bytes.subarray(0, -32).equals(content)).toBe(true);
  expect(stored).toEqual({ sizeBytes: bytes.length, sha256: createHash('sha256').update(bytes).digest('hex') });
});

it('encrypts an incompressible snapshot without compressing it', async () => {
  expect((await write(randomBytes(1_500_000), true)).stored.encoding).toMatchObject({
    compression: 'none',
    encryption: 'cluster-key',
  });
});

it('compresses a compressible snapshot, even if it is smaller than the sample', async () => {
  for (const size of [100_000, 1_500_000]) {
    const content = Buffer.alloc(size, 'the same again ');
    const { stored, bytes } = await write(content);
    expect(stored.encoding?.compression).toBe('gzip');
    expect(gunzipSync(bytes).subarray(0, -32).equals(content)).toBe(true);
    await rm(join(dir, 'snapshot'));
  }
});
