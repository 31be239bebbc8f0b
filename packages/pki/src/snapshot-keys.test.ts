import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { createClusterKey, saveClusterKey, withAddedKey, withCurrentKey } from './cluster-key';
import { readClusterKeyring } from './cluster-keyring';
import { createSnapshotKeys, deriveSnapshotKey } from './snapshot-keys';

const currentKey = createClusterKey();
const formerKey = createClusterKey();
const otherKey = createClusterKey();
const createKeys = (current: typeof currentKey | null, former: (typeof currentKey)[] = []) =>
  createSnapshotKeys(async () => ({ current, former }));

describe('the key of an encrypted snapshot', () => {
  it('is an age identity that differs for each cluster key', () => {
    const key = deriveSnapshotKey(currentKey.key);
    expect(key).toEqual({ keyId: currentKey.key.keyId, identity: expect.stringMatching(/^AGE-SECRET-KEY-1\w{58}$/) });
    expect(deriveSnapshotKey(formerKey.key).identity).not.toBe(key.identity);
  });

  it('is found by the ID of its cluster key, even after a key rotation', async () => {
    const { keyId, identity } = deriveSnapshotKey(formerKey.key);
    expect(await createKeys(formerKey).getIdentity(keyId)).toBe(identity);
    expect(await createKeys(currentKey, [formerKey]).getIdentity(keyId)).toBe(identity);
    expect(await createKeys(null, [formerKey]).getIdentity(keyId)).toBe(identity);
  });

  it('distinguishes an unknown cluster key from having no cluster key', async () => {
    const { keyId } = otherKey.key;
    await expect(createKeys(currentKey, [formerKey]).getIdentity(keyId)).rejects.toMatchObject({
      code: 'SNAPSHOT_KEY_UNKNOWN',
      message: expect.stringContaining(otherKey.key.keyId),
      data: { keyId: otherKey.key.keyId, here: [currentKey.key.keyId, formerKey.key.keyId] },
    });
    await expect(createKeys(null).getIdentity(keyId)).rejects.toMatchObject({ code: 'CLUSTER_KEY_MISSING' });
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
    const { keyId, identity } = deriveSnapshotKey(currentKey.key);
    expect(await createSnapshotKeys(() => readClusterKeyring(file)).getIdentity(keyId)).toBe(identity);
  });

  it('keeps the keys from before a rotation, and encrypts with the new cluster key', async () => {
    const file = join(directory, 'cluster.key');
    const keys = createSnapshotKeys(() => readClusterKeyring(file));
    await saveClusterKey(file, formerKey);
    const older = deriveSnapshotKey(formerKey.key);
    const rotated = withCurrentKey(withAddedKey(formerKey, currentKey), currentKey.key.keyId) ?? formerKey;
    await saveClusterKey(file, rotated);
    const newer = deriveSnapshotKey(rotated.key);
    expect(newer.keyId).toBe(currentKey.key.keyId);
    for (const { keyId, identity } of [older, newer]) expect(await keys.getIdentity(keyId)).toBe(identity);
    await expect(keys.getIdentity(otherKey.key.keyId)).rejects.toMatchObject({
      data: { here: [currentKey.key.keyId, formerKey.key.keyId] },
    });
  });
});
