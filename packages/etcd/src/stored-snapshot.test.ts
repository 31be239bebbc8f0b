import { randomBytes } from 'node:crypto';
import { mkdtemp, readdir, readFile, rm, stat, truncate, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { AppError } from '@quorate/core/errors/app-error';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { decodeSnapshotFile } from './decode-snapshot';
import type { IdentityLookup } from './snapshot-codec';
import {
  describeStoredSnapshot,
  inspectSnapshotFile,
  inspectStoredSnapshot,
  withPlainSnapshot,
} from './stored-snapshot';
import {
  createFakeSnapshot,
  ENCODINGS,
  encodeToBuffer,
  fakeDecodeDeps,
  fileKey,
  keys,
  sha256,
} from './testing/snapshot-fixtures';

const signal = new AbortController().signal;
const plain = createFakeSnapshot();
const ENCRYPTED = { compression: 'gzip', key: fileKey } as const;
const hex = (bytes: Buffer): string => sha256(bytes).toString('hex');
const otherKeys: IdentityLookup = {
  getIdentity: async (keyId) => {
    throw new AppError('SNAPSHOT_KEY_UNKNOWN', { message: `there is no cluster key ${keyId} here` });
  },
};
const noKeys: IdentityLookup = {
  getIdentity: async () => {
    throw new AppError('CLUSTER_KEY_MISSING', { message: 'there is none' });
  },
};

let directory: string;
let file: string;
let tempPath: string;
beforeEach(async () => {
  directory = await mkdtemp(join(tmpdir(), 'quorate-stored-'));
  file = join(directory, 'a.db');
  tempPath = join(directory, 'etcd.plain.db');
});
afterEach(() => rm(directory, { recursive: true, force: true }));
const flipBit = async (position: number): Promise<void> => {
  const bytes = await readFile(file);
  const index = position < 0 ? bytes.length + position : position;
  bytes[index] = (bytes[index] ?? 0) ^ 1;
  await writeFile(file, bytes);
};

describe('inspectStoredSnapshot', () => {
  it.each(ENCODINGS)(
    'reports the size, hash and encoding of a snapshot that is $name',
    async ({ compression, key }) => {
      const stored = await encodeToBuffer(plain, { compression, key });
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
      expect(await inspectStoredSnapshot(file, keys, signal)).toEqual({
        sizeBytes: stored.length,
        sha256: hex(stored),
        problem: null,
        encoding,
        undecodable: null,
      });
      expect(await readdir(directory)).toEqual(['a.db']);
    },
  );

  it('reports why a file cannot be decoded, along with its hash', async () => {
    for (const position of [2, 60, 100_000, -1]) {
      await writeFile(file, await encodeToBuffer(plain, ENCRYPTED));
      await flipBit(position);
      const result = await inspectStoredSnapshot(file, keys, signal);
      expect(result.problem, `byte ${position}`).not.toBeNull();
      expect(result.sha256).toBe(hex(await readFile(file)));
    }
    await writeFile(file, await encodeToBuffer(plain, ENCRYPTED));
    expect(await inspectStoredSnapshot(file, otherKeys, signal)).toMatchObject({
      encoding: null,
      undecodable: { code: 'SNAPSHOT_KEY_UNKNOWN' },
    });
  });

  it('detects that the decoded content is not a complete snapshot', async () => {
    await writeFile(file, await encodeToBuffer(plain.subarray(0, -100), ENCRYPTED));
    expect(await inspectStoredSnapshot(file, keys, signal)).toMatchObject({
      undecodable: null,
      problem: expect.stringContaining('not a complete etcd snapshot'),
    });
  });

  it('describeStoredSnapshot reports the size and hash without a cluster key', async () => {
    const stored = await encodeToBuffer(plain, ENCRYPTED);
    await writeFile(file, stored);
    expect(await describeStoredSnapshot(file, noKeys, signal)).toMatchObject({
      sizeBytes: stored.length,
      sha256: hex(stored),
      encoding: null,
    });
    expect((await describeStoredSnapshot(file, keys, signal)).encoding).toMatchObject({
      compression: 'gzip',
      plainSizeBytes: plain.length,
    });
    await expect(describeStoredSnapshot(`${file}x`, noKeys, signal)).rejects.toMatchObject({ code: 'NOT_FOUND' });
  });

  it('throws if the cluster key or the file is missing, or the signal aborts', async () => {
    await writeFile(file, await encodeToBuffer(plain, ENCRYPTED));
    await expect(inspectStoredSnapshot(file, noKeys, signal)).rejects.toMatchObject({ code: 'CLUSTER_KEY_MISSING' });
    await expect(inspectStoredSnapshot(`${file}x`, keys, signal)).rejects.toMatchObject({ code: 'NOT_FOUND' });
    await expect(inspectStoredSnapshot(directory, keys, signal)).rejects.toMatchObject({ code: 'INVALID_INPUT' });
    await expect(inspectStoredSnapshot(file, keys, AbortSignal.abort(new Error('enough')))).rejects.toThrow('enough');
  });
});

describe('withPlainSnapshot', () => {
  const use = async (path: string) => ({ path, content: await readFile(path), mode: (await stat(path)).mode & 0o777 });

  it('uses the original file if it is not encoded', async () => {
    await writeFile(file, plain);
    expect((await withPlainSnapshot(fakeDecodeDeps, { file, tempPath, signal }, use)).path).toBe(file);
    expect((await stat(file)).size).toBe(plain.length);
  });

  it.each(ENCODINGS.slice(1))(
    'creates a temporary file with mode 0600 for a snapshot that is $name',
    async (encoding) => {
      await writeFile(file, await encodeToBuffer(plain, encoding));
      // Simulate a file left behind by a killed process.
      await writeFile(tempPath, 'half');
      const used = await withPlainSnapshot(fakeDecodeDeps, { file, tempPath, signal }, use);
      expect([used.path, used.mode, used.content.equals(plain)]).toEqual([tempPath, 0o600, true]);
      expect(await readdir(directory)).toEqual(['a.db']);
    },
  );

  it('removes the temporary file if decoding or the callback fails', async () => {
    await writeFile(file, await encodeToBuffer(plain, ENCRYPTED));
    await expect(
      withPlainSnapshot(fakeDecodeDeps, { file, tempPath, signal }, () => Promise.reject(new Error('no'))),
    ).rejects.toThrow('no');
    await expect(
      withPlainSnapshot({ ...fakeDecodeDeps, keys: otherKeys }, { file, tempPath, signal }, use),
    ).rejects.toMatchObject({ code: 'SNAPSHOT_KEY_UNKNOWN' });
    await flipBit(-1);
    await expect(withPlainSnapshot(fakeDecodeDeps, { file, tempPath, signal }, use)).rejects.toMatchObject({
      code: 'SNAPSHOT_CORRUPT',
    });
    await writeFile(file, await encodeToBuffer(plain.subarray(0, -100), ENCRYPTED));
    await expect(withPlainSnapshot(fakeDecodeDeps, { file, tempPath, signal }, use)).rejects.toMatchObject({
      code: 'SNAPSHOT_CORRUPT',
    });
    await expect(
      withPlainSnapshot(fakeDecodeDeps, { file, tempPath, signal: AbortSignal.abort(new Error('enough')) }, use),
    ).rejects.toThrow('enough');
    expect(await readdir(directory)).toEqual(['a.db']);
  });

  it.each(ENCODINGS.slice(1))(
    'checks for enough space to decode and restore a snapshot that is $name',
    async (encoding) => {
      await writeFile(file, await encodeToBuffer(plain, encoding));
      const checkedDirs: string[] = [];
      const freeBytes = async (path: string) => {
        checkedDirs.push(path);
        return 160 * 1024 * 1024 + 2 * plain.length - 100;
      };
      await expect(withPlainSnapshot({ keys, freeBytes }, { file, tempPath, signal }, use)).rejects.toMatchObject({
        code: 'NO_SPACE',
      });
      expect([checkedDirs, await readdir(directory)]).toEqual([[directory], ['a.db']]);
    },
  );
});

describe('decodeSnapshotFile', () => {
  const to = () => join(directory, 'plain.db');

  it.each(ENCODINGS.slice(1))('writes the original bytes of a snapshot that is $name', async (encoding) => {
    await writeFile(file, await encodeToBuffer(plain, encoding));
    expect(await decodeSnapshotFile(fakeDecodeDeps, { file, to: to() }, signal)).toMatchObject({
      sizeBytes: plain.length,
      sha256: hex(plain),
    });
    expect((await readFile(to())).equals(plain)).toBe(true);
    expect((await stat(to())).mode & 0o777).toBe(0o600);
    expect((await readdir(directory)).sort()).toEqual(['a.db', 'plain.db']);
  });

  it('rejects a plain file, an existing destination and insufficient space', async () => {
    await writeFile(file, plain);
    await expect(decodeSnapshotFile(fakeDecodeDeps, { file, to: to() }, signal)).rejects.toMatchObject({
      code: 'INVALID_INPUT',
    });
    await writeFile(file, await encodeToBuffer(plain, ENCRYPTED));
    await expect(
      decodeSnapshotFile({ keys, freeBytes: async () => 1_000 }, { file, to: to() }, signal),
    ).rejects.toMatchObject({ code: 'NO_SPACE' });
    await writeFile(to(), 'mine');
    await expect(decodeSnapshotFile(fakeDecodeDeps, { file, to: to() }, signal)).rejects.toMatchObject({
      code: 'CONFLICT',
    });
    expect(await readFile(to(), 'utf8')).toBe('mine');
  });

  it('leaves no output behind for a corrupt file', async () => {
    await writeFile(file, await encodeToBuffer(plain, ENCRYPTED));
    await flipBit(-1);
    await expect(decodeSnapshotFile(fakeDecodeDeps, { file, to: to() }, signal)).rejects.toMatchObject({
      code: 'SNAPSHOT_CORRUPT',
    });
    expect(await readdir(directory)).toEqual(['a.db']);
  });
});

describe('inspectSnapshotFile', () => {
  const content = randomBytes(3 * 1024 * 1024 + 512);
  const snapshot = Buffer.concat([content, sha256(content)]);
  beforeEach(() => writeFile(file, snapshot));

  it('reports the size and hash of a valid file', async () => {
    expect(await inspectSnapshotFile(file, signal)).toEqual({
      sizeBytes: snapshot.length,
      sha256: sha256(snapshot).toString('hex'),
      problem: null,
    });
  });

  it.each([0, 1, 4_096, 1_048_575, 1_048_576, content.length - 1, content.length, snapshot.length - 1])(
    'detects a modified byte at offset %i',
    async (offset) => {
      const changed = Buffer.from(snapshot);
      changed[offset] = (changed[offset] ?? 0) ^ 1;
      await writeFile(file, changed);
      expect((await inspectSnapshotFile(file, signal)).problem).toContain('the file is corrupt');
    },
  );

  it.each([snapshot.length - 1, content.length, content.length - 512, 1_000, 33])(
    'detects truncation to %i bytes',
    async (length) => {
      await truncate(file, length);
      expect((await inspectSnapshotFile(file, signal)).problem).toMatch(/truncated|changed/);
    },
  );

  it.each([0, 1, 31, 32])('reports a file of %i bytes as too small', async (length) => {
    await truncate(file, length);
    expect((await inspectSnapshotFile(file, signal)).problem).toBe(
      `the file is too small to be an etcd snapshot (${length} B)`,
    );
  });

  it('rejects a missing file and a directory', async () => {
    await expect(inspectSnapshotFile(join(directory, 'b.db'), signal)).rejects.toMatchObject({ code: 'NOT_FOUND' });
    await expect(inspectSnapshotFile(join(file, 'b.db'), signal)).rejects.toMatchObject({ code: 'NOT_FOUND' });
    await expect(inspectSnapshotFile(directory, signal)).rejects.toMatchObject({ code: 'INVALID_INPUT' });
  });

  it('stops when the signal aborts', async () => {
    await expect(inspectSnapshotFile(file, AbortSignal.abort(new Error('enough')))).rejects.toThrow('enough');
  });
});
