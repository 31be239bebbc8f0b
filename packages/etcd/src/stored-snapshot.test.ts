import { randomBytes } from 'node:crypto';
import { mkdtemp, readdir, readFile, rm, stat, truncate, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { AppError } from '@quorate/core/errors/app-error';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { decodeSnapshotFile } from './decode-snapshot';
import type { OpenFileKey } from './snapshot-codec';
import { describeStored, inspectSnapshotFile, inspectStored, withPlainSnapshot } from './stored-snapshot';
import { encoded, fileKey, keys, sha256, storedDeps, WAYS, wholeSnapshot } from './testing/stored';

const signal = new AbortController().signal;
const plain = wholeSnapshot();
const SEALED = { compression: 'gzip', key: fileKey } as const;
const hex = (bytes: Buffer): string => sha256(bytes).toString('hex');
const otherKeys: OpenFileKey = {
  open: async ({ keyId }) => {
    throw new AppError('SNAPSHOT_KEY_UNKNOWN', { message: `there is no cluster key ${keyId} here` });
  },
};
const noKeys: OpenFileKey = {
  open: async () => {
    throw new AppError('CLUSTER_KEY_MISSING', { message: 'there is none' });
  },
};

let directory: string;
let file: string;
let at: string;
beforeEach(async () => {
  directory = await mkdtemp(join(tmpdir(), 'quorate-stored-'));
  file = join(directory, 'a.db');
  at = join(directory, 'etcd.plain.db');
});
afterEach(() => rm(directory, { recursive: true, force: true }));
const flip = async (place: number): Promise<void> => {
  const bytes = await readFile(file);
  const index = place < 0 ? bytes.length + place : place;
  bytes[index] = (bytes[index] ?? 0) ^ 1;
  await writeFile(file, bytes);
};

describe('looking at a stored snapshot', () => {
  it.each(WAYS)('tells what lies there and what it holds: $name', async ({ compression, key }) => {
    const stored = await encoded(plain, { compression, key });
    await writeFile(file, stored);
    const encoding =
      compression === 'none' && key === null
        ? null
        : {
            compression,
            encryption: key === null ? 'none' : 'cluster-key',
            keyId: key?.keyId ?? null,
            plainSizeBytes: plain.length,
            plainSha256: hex(plain),
          };
    expect(await inspectStored(file, keys, signal)).toEqual({
      sizeBytes: stored.length,
      sha256: hex(stored),
      problem: null,
      encoding,
      undecodable: null,
    });
    expect(await readdir(directory)).toEqual(['a.db']);
  });

  it('says why one cannot be decoded, and still which file it is', async () => {
    for (const place of [2, 60, 100_000, -1]) {
      await writeFile(file, await encoded(plain, SEALED));
      await flip(place);
      const found = await inspectStored(file, keys, signal);
      expect(found.problem, `byte ${place}`).not.toBeNull();
      expect(found.sha256).toBe(hex(await readFile(file)));
    }
    await writeFile(file, await encoded(plain, SEALED));
    expect(await inspectStored(file, otherKeys, signal)).toMatchObject({
      encoding: null,
      undecodable: { code: 'SNAPSHOT_KEY_UNKNOWN' },
    });
  });

  it('sees that what it holds is no whole snapshot', async () => {
    await writeFile(file, await encoded(plain.subarray(0, -100), SEALED));
    expect(await inspectStored(file, keys, signal)).toMatchObject({
      undecodable: null,
      problem: expect.stringContaining('not a complete etcd snapshot'),
    });
  });

  it('tells what lies there also where there is no key at all', async () => {
    const stored = await encoded(plain, SEALED);
    await writeFile(file, stored);
    expect(await describeStored(file, noKeys, signal)).toMatchObject({
      sizeBytes: stored.length,
      sha256: hex(stored),
      encoding: null,
    });
    expect((await describeStored(file, keys, signal)).encoding).toMatchObject({
      compression: 'gzip',
      plainSizeBytes: plain.length,
    });
    await expect(describeStored(`${file}x`, noKeys, signal)).rejects.toMatchObject({ code: 'NOT_FOUND' });
  });

  it('gives no verdict where there is no key at all, no file, or no time', async () => {
    await writeFile(file, await encoded(plain, SEALED));
    await expect(inspectStored(file, noKeys, signal)).rejects.toMatchObject({ code: 'CLUSTER_KEY_MISSING' });
    await expect(inspectStored(`${file}x`, keys, signal)).rejects.toMatchObject({ code: 'NOT_FOUND' });
    await expect(inspectStored(directory, keys, signal)).rejects.toMatchObject({ code: 'INVALID_INPUT' });
    await expect(inspectStored(file, keys, AbortSignal.abort(new Error('enough')))).rejects.toThrow('enough');
  });
});

describe('a plain file of a stored snapshot', () => {
  const use = async (path: string) => ({ path, content: await readFile(path), mode: (await stat(path)).mode & 0o777 });

  it('is the file itself where it lies there as etcd wrote it', async () => {
    await writeFile(file, plain);
    expect((await withPlainSnapshot(storedDeps, { file, at, signal }, use)).path).toBe(file);
    expect((await stat(file)).size).toBe(plain.length);
  });

  it.each(WAYS.slice(1))('is made for its owner alone, and gone afterwards: $name', async (way) => {
    await writeFile(file, await encoded(plain, way));
    // Of a run that was killed.
    await writeFile(at, 'half');
    const used = await withPlainSnapshot(storedDeps, { file, at, signal }, use);
    expect([used.path, used.mode, used.content.equals(plain)]).toEqual([at, 0o600, true]);
    expect(await readdir(directory)).toEqual(['a.db']);
  });

  it('is gone also when it could not be made, or its use failed', async () => {
    await writeFile(file, await encoded(plain, SEALED));
    await expect(
      withPlainSnapshot(storedDeps, { file, at, signal }, () => Promise.reject(new Error('no'))),
    ).rejects.toThrow('no');
    await expect(
      withPlainSnapshot({ ...storedDeps, keys: otherKeys }, { file, at, signal }, use),
    ).rejects.toMatchObject({ code: 'SNAPSHOT_KEY_UNKNOWN' });
    await flip(-1);
    await expect(withPlainSnapshot(storedDeps, { file, at, signal }, use)).rejects.toMatchObject({
      code: 'SNAPSHOT_CORRUPT',
    });
    await writeFile(file, await encoded(plain.subarray(0, -100), SEALED));
    await expect(withPlainSnapshot(storedDeps, { file, at, signal }, use)).rejects.toMatchObject({
      code: 'SNAPSHOT_CORRUPT',
    });
    await expect(
      withPlainSnapshot(storedDeps, { file, at, signal: AbortSignal.abort(new Error('enough')) }, use),
    ).rejects.toThrow('enough');
    expect(await readdir(directory)).toEqual(['a.db']);
  });

  it.each(WAYS.slice(1))('is not begun without room for it and what is restored from it: $name', async (way) => {
    await writeFile(file, await encoded(plain, way));
    const asked: string[] = [];
    const freeBytes = async (where: string) => {
      asked.push(where);
      return 160 * 1024 * 1024 + 2 * plain.length - 100;
    };
    await expect(withPlainSnapshot({ keys, freeBytes }, { file, at, signal }, use)).rejects.toMatchObject({
      code: 'NO_SPACE',
    });
    expect([asked, await readdir(directory)]).toEqual([[directory], ['a.db']]);
  });
});

describe('decoding a snapshot by hand', () => {
  const to = () => join(directory, 'plain.db');

  it.each(WAYS.slice(1))('writes what etcd wrote: $name', async (way) => {
    await writeFile(file, await encoded(plain, way));
    expect(await decodeSnapshotFile(storedDeps, { file, to: to() }, signal)).toMatchObject({
      sizeBytes: plain.length,
      sha256: hex(plain),
    });
    expect((await readFile(to())).equals(plain)).toBe(true);
    expect((await stat(to())).mode & 0o777).toBe(0o600);
    expect((await readdir(directory)).sort()).toEqual(['a.db', 'plain.db']);
  });

  it('refuses what is plain, a place that is taken, and a disk without room', async () => {
    await writeFile(file, plain);
    await expect(decodeSnapshotFile(storedDeps, { file, to: to() }, signal)).rejects.toMatchObject({
      code: 'INVALID_INPUT',
    });
    await writeFile(file, await encoded(plain, SEALED));
    await expect(
      decodeSnapshotFile({ keys, freeBytes: async () => 1_000 }, { file, to: to() }, signal),
    ).rejects.toMatchObject({ code: 'NO_SPACE' });
    await writeFile(to(), 'mine');
    await expect(decodeSnapshotFile(storedDeps, { file, to: to() }, signal)).rejects.toMatchObject({
      code: 'CONFLICT',
    });
    expect(await readFile(to(), 'utf8')).toBe('mine');
  });

  it('leaves nothing of a file that is broken', async () => {
    await writeFile(file, await encoded(plain, SEALED));
    await flip(-1);
    await expect(decodeSnapshotFile(storedDeps, { file, to: to() }, signal)).rejects.toMatchObject({
      code: 'SNAPSHOT_CORRUPT',
    });
    expect(await readdir(directory)).toEqual(['a.db']);
  });
});

describe('inspectSnapshotFile', () => {
  const content = randomBytes(3 * 1024 * 1024 + 512);
  const whole = Buffer.concat([content, sha256(content)]);
  beforeEach(() => writeFile(file, whole));

  it('tells size and digest of a whole file', async () => {
    expect(await inspectSnapshotFile(file, signal)).toEqual({
      sizeBytes: whole.length,
      sha256: sha256(whole).toString('hex'),
      problem: null,
    });
  });

  it.each([0, 1, 4_096, 1_048_575, 1_048_576, content.length - 1, content.length, whole.length - 1])(
    'sees the byte at %i changed',
    async (at) => {
      const changed = Buffer.from(whole);
      changed[at] = (changed[at] ?? 0) ^ 1;
      await writeFile(file, changed);
      expect((await inspectSnapshotFile(file, signal)).problem).toContain('the file is corrupt');
    },
  );

  it.each([whole.length - 1, content.length, content.length - 512, 1_000, 33])(
    'sees that it was cut at %i',
    async (length) => {
      await truncate(file, length);
      expect((await inspectSnapshotFile(file, signal)).problem).toMatch(/truncated|changed/);
    },
  );

  it.each([0, 1, 31, 32])('takes %i bytes for no snapshot', async (length) => {
    await truncate(file, length);
    expect((await inspectSnapshotFile(file, signal)).problem).toBe(
      `the file is too small to be an etcd snapshot (${length} B)`,
    );
  });

  it('says that there is no such file', async () => {
    await expect(inspectSnapshotFile(join(directory, 'b.db'), signal)).rejects.toMatchObject({ code: 'NOT_FOUND' });
    await expect(inspectSnapshotFile(join(file, 'b.db'), signal)).rejects.toMatchObject({ code: 'NOT_FOUND' });
    await expect(inspectSnapshotFile(directory, signal)).rejects.toMatchObject({ code: 'INVALID_INPUT' });
  });

  it('ends with its signal', async () => {
    await expect(inspectSnapshotFile(file, AbortSignal.abort(new Error('enough')))).rejects.toThrow('enough');
  });
});
