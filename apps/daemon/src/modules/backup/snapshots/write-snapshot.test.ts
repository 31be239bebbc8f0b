import { createHash, randomBytes } from 'node:crypto';
import { mkdtemp, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { gunzipSync } from 'node:zlib';
import type { RunningSum } from '@quorate/etcd/footer-sum';
import { systemClock } from '@quorate/kit/clock';
import { createFileKey } from '@quorate/pki/snapshot-keys';
import { beforeEach, expect, it } from 'vitest';
import { TEST_KEY } from './testing/taking';
import { writeStored } from './write-snapshot';

let dir: string;
beforeEach(async () => {
  const made = await mkdtemp(join(tmpdir(), 'quorate-stored-'));
  dir = made;
  return () => rm(made, { recursive: true, force: true });
});

/** As etcd sends it: its last bytes are the hash of what precedes them; each piece is filled again for the next. */
const streamOf = (content: Buffer) => {
  const whole = Buffer.concat([content, createHash('sha256').update(content).digest()]);
  const piece = Buffer.alloc(60_000);
  return async function* (_signal: AbortSignal, sum: RunningSum) {
    for (let at = 0; at < whole.length; at += piece.length) {
      const part = piece.subarray(0, whole.copy(piece, 0, at, at + piece.length));
      sum.add(part);
      yield part;
    }
  };
};
const write = async (content: Buffer, isSealed = false) => {
  const temporary = join(dir, 'snapshot');
  const wish = {
    temporary,
    compression: 'gzip',
    key: isSealed ? createFileKey(TEST_KEY) : null,
    databaseBytes: content.length,
    bytesPerSecond: 0,
  } as const;
  const stored = await writeStored({ stream: streamOf(content), clock: systemClock }, wish, {
    onBytes: () => undefined,
    signal: new AbortController().signal,
  });
  return { stored, bytes: await readFile(temporary) };
};

it('a snapshot that does not shrink is stored as etcd wrote it, although gzip is asked for', async () => {
  const content = randomBytes(1_500_000);
  const { stored, bytes } = await write(content);
  expect(bytes.subarray(0, -32).equals(content)).toBe(true);
  expect(stored).toEqual({ sizeBytes: bytes.length, sha256: createHash('sha256').update(bytes).digest('hex') });
});

it('one that does not shrink and is encrypted is not compressed before', async () => {
  expect((await write(randomBytes(1_500_000), true)).stored.encoding).toMatchObject({
    compression: 'none',
    encryption: 'cluster-key',
  });
});

it('one that shrinks is compressed, also where it is shorter than what is tried', async () => {
  for (const size of [100_000, 1_500_000]) {
    const content = Buffer.alloc(size, 'the same again ');
    const { stored, bytes } = await write(content);
    expect(stored.encoding?.compression).toBe('gzip');
    expect(gunzipSync(bytes).subarray(0, -32).equals(content)).toBe(true);
    await rm(join(dir, 'snapshot'));
  }
});
