import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { createClusterKey, saveClusterKey, withCurrent, withKey } from './cluster-key';
import { readClusterKeyring } from './cluster-keyring';
import { createFileKey, createSnapshotKeys } from './snapshot-keys';

const now = createClusterKey();
const before = createClusterKey();
const other = createClusterKey();
const keysOf = (current: typeof now | null, former: (typeof now)[] = []) =>
  createSnapshotKeys(async () => ({ current, former }));

describe('the key of an encrypted snapshot', () => {
  it('is another one for each file, and never stands in it in the clear', () => {
    const one = createFileKey(now.key);
    const two = createFileKey(now.key);
    expect(one.fileKey).toHaveLength(32);
    expect(one.fileKey.equals(two.fileKey)).toBe(false);
    expect(one.keyId).toBe(now.key.keyId);
    expect(one.wrapped).not.toContain(one.fileKey.toString('base64url'));
  });

  it('opens with the cluster key that it was sealed with, also when that has been followed by another', async () => {
    const file = createFileKey(before.key);
    expect((await keysOf(before).open(file)).equals(file.fileKey)).toBe(true);
    expect((await keysOf(now, [before]).open(file)).equals(file.fileKey)).toBe(true);
    expect((await keysOf(null, [before]).open(file)).equals(file.fileKey)).toBe(true);
  });

  it('says which key is missing, and whether there is any', async () => {
    const file = createFileKey(other.key);
    await expect(keysOf(now, [before]).open(file)).rejects.toMatchObject({
      code: 'SNAPSHOT_KEY_UNKNOWN',
      message: expect.stringContaining(other.key.keyId),
      data: { keyId: other.key.keyId, here: [now.key.keyId, before.key.keyId] },
    });
    await expect(keysOf(null).open(file)).rejects.toMatchObject({ code: 'CLUSTER_KEY_MISSING' });
  });

  it('is refused when it was changed, or was sealed for something else', async () => {
    const { keyId, wrapped } = createFileKey(now.key);
    const flipped = `${wrapped.slice(0, 30)}${wrapped[30] === 'A' ? 'B' : 'A'}${wrapped.slice(31)}`;
    for (const bad of [
      flipped,
      wrapped.slice(0, -4),
      '',
      now.key.sealer.seal('12345678901234567890123456789012', 'totp/1'),
      now.key.sealer.seal('short', 'snapshot file'),
    ])
      await expect(keysOf(now).open({ keyId, wrapped: bad }), bad).rejects.toMatchObject({ code: 'SNAPSHOT_CORRUPT' });
  });
});

describe('the keyring of a host', () => {
  let directory: string;
  beforeEach(async () => {
    directory = await mkdtemp(join(tmpdir(), 'quorate-keyring-'));
  });
  afterEach(() => rm(directory, { recursive: true, force: true }));

  it('has the key that lies there, and none where none lies', async () => {
    const file = join(directory, 'ca', 'cluster.key');
    expect((await readClusterKeyring(file)).current).toBeNull();
    await saveClusterKey(file, now);
    expect((await readClusterKeyring(file)).current?.key.keyId).toBe(now.key.keyId);
    const sealed = createFileKey(now.key);
    expect((await createSnapshotKeys(() => readClusterKeyring(file)).open(sealed)).equals(sealed.fileKey)).toBe(true);
  });

  it('opens what is older than the newest rotation, and seals with the new key', async () => {
    const file = join(directory, 'cluster.key');
    const keys = createSnapshotKeys(() => readClusterKeyring(file));
    await saveClusterKey(file, before);
    const older = createFileKey(before.key);
    const rotated = withCurrent(withKey(before, now), now.key.keyId) ?? before;
    await saveClusterKey(file, rotated);
    const newer = createFileKey(rotated.key);
    expect(newer.keyId).toBe(now.key.keyId);
    for (const one of [older, newer]) expect((await keys.open(one)).equals(one.fileKey)).toBe(true);
    await expect(keys.open(createFileKey(other.key))).rejects.toMatchObject({
      data: { here: [now.key.keyId, before.key.keyId] },
    });
  });
});
