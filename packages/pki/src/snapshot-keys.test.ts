import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { createClusterKey, saveClusterKey, withAddedKey, withCurrentKey } from './cluster-key';
import { readClusterKeyring } from './cluster-keyring';
import { createFileKey, createSnapshotKeys } from './snapshot-keys';

const currentKey = createClusterKey();
const formerKey = createClusterKey();
const otherKey = createClusterKey();
const createKeys = (current: typeof currentKey | null, former: (typeof currentKey)[] = []) =>
  createSnapshotKeys(async () => ({ current, former }));

describe('the file key of an encrypted snapshot', () => {
  it('is unique per file and is never stored in plain text', () => {
    const first = createFileKey(currentKey.key);
    const second = createFileKey(currentKey.key);
    expect(first.fileKey).toHaveLength(32);
    expect(first.fileKey.equals(second.fileKey)).toBe(false);
    expect(first.keyId).toBe(currentKey.key.keyId);
    expect(first.wrapped).not.toContain(first.fileKey.toString('base64url'));
  });

  it('is unwrapped with the cluster key that wrapped it, even after a key rotation', async () => {
    const file = createFileKey(formerKey.key);
    expect((await createKeys(formerKey).open(file)).equals(file.fileKey)).toBe(true);
    expect((await createKeys(currentKey, [formerKey]).open(file)).equals(file.fileKey)).toBe(true);
    expect((await createKeys(null, [formerKey]).open(file)).equals(file.fileKey)).toBe(true);
  });

  it('distinguishes an unknown cluster key from having no cluster key', async () => {
    const file = createFileKey(otherKey.key);
    await expect(createKeys(currentKey, [formerKey]).open(file)).rejects.toMatchObject({
      code: 'SNAPSHOT_KEY_UNKNOWN',
      message: expect.stringContaining(otherKey.key.keyId),
      data: { keyId: otherKey.key.keyId, here: [currentKey.key.keyId, formerKey.key.keyId] },
    });
    await expect(createKeys(null).open(file)).rejects.toMatchObject({ code: 'CLUSTER_KEY_MISSING' });
  });

  it('is rejected if it was modified or encrypted for another purpose', async () => {
    const { keyId, wrapped } = createFileKey(currentKey.key);
    const flipped = `${wrapped.slice(0, 30)}${wrapped[30] === 'A' ? 'B' : 'A'}${wrapped.slice(31)}`;
    for (const bad of [
      flipped,
      wrapped.slice(0, -4),
      '',
      currentKey.key.cipher.encrypt('12345678901234567890123456789012', 'totp/1'),
      currentKey.key.cipher.encrypt('short', 'snapshot file'),
    ])
      await expect(createKeys(currentKey).open({ keyId, wrapped: bad }), bad).rejects.toMatchObject({
        code: 'SNAPSHOT_CORRUPT',
      });
  });
});

describe('the keyring of a host', () => {
  let directory: string;
  beforeEach(async () => {
    directory = await mkdtemp(join(tmpdir(), 'quorate-keyring-'));
  });
  afterEach(() => rm(directory, { recursive: true, force: true }));

  it('is empty until a key file exists, and then contains its key', async () => {
    const file = join(directory, 'ca', 'cluster.key');
    expect((await readClusterKeyring(file)).current).toBeNull();
    await saveClusterKey(file, currentKey);
    expect((await readClusterKeyring(file)).current?.key.keyId).toBe(currentKey.key.keyId);
    const fileKey = createFileKey(currentKey.key);
    expect((await createSnapshotKeys(() => readClusterKeyring(file)).open(fileKey)).equals(fileKey.fileKey)).toBe(true);
  });

  it('unwraps keys from before a rotation, and wraps new keys with the new cluster key', async () => {
    const file = join(directory, 'cluster.key');
    const keys = createSnapshotKeys(() => readClusterKeyring(file));
    await saveClusterKey(file, formerKey);
    const older = createFileKey(formerKey.key);
    const rotated = withCurrentKey(withAddedKey(formerKey, currentKey), currentKey.key.keyId) ?? formerKey;
    await saveClusterKey(file, rotated);
    const newer = createFileKey(rotated.key);
    expect(newer.keyId).toBe(currentKey.key.keyId);
    for (const snapshot of [older, newer]) expect((await keys.open(snapshot)).equals(snapshot.fileKey)).toBe(true);
    await expect(keys.open(createFileKey(otherKey.key))).rejects.toMatchObject({
      data: { here: [currentKey.key.keyId, formerKey.key.keyId] },
    });
  });
});
