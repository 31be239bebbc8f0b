import { mkdtemp, readdir, readFile, rm, stat, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import {
  adoptPendingKey,
  createClusterKey,
  listKeyIds,
  loadOrCreateClusterKey,
  loadOrCreatePendingKey,
  parseClusterKey,
  readClusterKey,
  readPendingKey,
  saveClusterKey,
  splitKeys,
  withAddedKey,
  withCurrentKey,
} from './cluster-key';
import { readClusterKeyring } from './cluster-keyring';

let dir: string;
let file: string;
beforeEach(async () => {
  dir = await mkdtemp(join(tmpdir(), 'quorate-cluster-key-'));
  file = join(dir, 'ca', 'cluster.key');
});
afterEach(() => rm(dir, { recursive: true, force: true }));
const listFiles = async () => (await readdir(join(dir, 'ca'))).sort();

describe('the cluster key file', () => {
  it('is created once, loaded again, and restricted to its owner', async () => {
    expect(await readClusterKey(file)).toBeNull();
    const created = await loadOrCreateClusterKey(file);
    const loaded = await loadOrCreateClusterKey(file);
    expect(loaded.text).toBe(created.text);
    expect(loaded.key.cipher.decrypt(created.key.cipher.encrypt('s', 'c'), 'c').toString()).toBe('s');
    expect((await stat(file)).mode & 0o777).toBe(0o600);
    expect((await stat(join(dir, 'ca'))).mode & 0o777).toBe(0o700);
    expect(await listFiles()).toEqual(['cluster.key']);
  });

  it('contains one line with the format prefix, the key and the key ID', async () => {
    const { key } = await loadOrCreateClusterKey(file);
    expect(await readFile(file, 'utf8')).toMatch(
      new RegExp(`^quorate-cluster-key-v1\\.[A-Za-z0-9_-]{43}\\.${key.keyId}\\n$`),
    );
  });

  it('is rejected as corrupt if any character changes, and is never overwritten', async () => {
    const { text } = await loadOrCreateClusterKey(file);
    for (let index = 0; index < text.length; index += 1) {
      const corrupt = `${text.slice(0, index)}${text[index] === 'a' ? 'b' : 'a'}${text.slice(index + 1)}`;
      expect(() => parseClusterKey(corrupt, 'f'), `at ${index}`).toThrow(
        expect.objectContaining({ code: 'CLUSTER_KEY_INVALID' }),
      );
    }
    for (const corrupt of ['', 'x', text.slice(0, -1), `${text}a`, `${text}.a`, text.repeat(2)]) {
      await writeFile(file, corrupt);
      await expect(loadOrCreateClusterKey(file)).rejects.toMatchObject({
        code: 'CLUSTER_KEY_INVALID',
        message: expect.stringContaining(file),
      });
      expect(await readFile(file, 'utf8')).toBe(corrupt);
    }
  });

  it('does not reveal the key in an error', () => {
    const { text } = createClusterKey();
    const secret = text.split('.')[1] ?? '';
    try {
      parseClusterKey(`${text}x`, 'f');
      expect.unreachable();
    } catch (error) {
      expect(JSON.stringify({ ...(error as object), message: (error as Error).message })).not.toContain(secret);
    }
  });
});

describe('a pending cluster key', () => {
  it('stays the same until it is adopted', async () => {
    const pending = await loadOrCreatePendingKey(file);
    expect((await loadOrCreatePendingKey(file)).text).toBe(pending.text);
    expect(await readClusterKey(file)).toBeNull();
    await adoptPendingKey(file);
    expect((await readClusterKey(file))?.text).toBe(pending.text);
    expect((await stat(file)).mode & 0o777).toBe(0o600);
    expect(await listFiles()).toEqual(['cluster.key']);
  });

  it('is removed when another key is saved', async () => {
    await loadOrCreatePendingKey(file);
    const chosen = createClusterKey();
    await saveClusterKey(file, chosen);
    expect((await readClusterKey(file))?.text).toBe(chosen.text);
    expect(await listFiles()).toEqual(['cluster.key']);
  });

  it('is recreated if it is corrupt, because it has never been used', async () => {
    const pending = await loadOrCreatePendingKey(file);
    await writeFile(`${file}.pending`, 'torn');
    expect(await readPendingKey(file)).toBeNull();
    expect((await loadOrCreatePendingKey(file)).text).not.toBe(pending.text);
  });
});

describe('a key file with several keys', () => {
  const old = createClusterKey();
  const next = createClusterKey();

  it('has one key per line, encrypts with the first key and decrypts with all keys', async () => {
    const both = withAddedKey(old, next);
    expect(listKeyIds(both)).toEqual([old.key.keyId, next.key.keyId]);
    await saveClusterKey(file, both);
    const loaded = await readClusterKey(file);
    expect(loaded?.text).toBe(`${old.text}\n${next.text}`);
    expect(loaded?.key.cipher.encrypt('s', 'c')).toContain(`.${old.key.keyId}.`);
    for (const stored of [old, next])
      expect(loaded?.key.cipher.decrypt(stored.key.cipher.encrypt('s', 'c'), 'c').toString()).toBe('s');
    expect(loaded?.key.deriveKey('l').equals(old.key.deriveKey('l'))).toBe(true);
  });

  it('changes the current key without losing or duplicating keys', () => {
    const both = withAddedKey(old, next);
    const reordered = withCurrentKey(both, next.key.keyId);
    expect(reordered === null ? null : listKeyIds(reordered)).toEqual([next.key.keyId, old.key.keyId]);
    expect(reordered?.key.cipher.encrypt('s', 'c')).toContain(`.${next.key.keyId}.`);
    expect(withAddedKey(both, next)).toBe(both);
    expect(withCurrentKey(both, 'ffffffffffffffff')).toBeNull();
    expect(splitKeys(both).map(({ text }) => text)).toEqual([old.text, next.text]);
  });

  it('is rejected entirely if one line is corrupt', async () => {
    await saveClusterKey(file, old);
    await writeFile(file, `${old.text}\n${next.text.slice(0, -1)}\n`);
    await expect(readClusterKey(file)).rejects.toMatchObject({ code: 'CLUSTER_KEY_INVALID' });
  });

  it('provides the keyring that decrypts snapshots', async () => {
    expect(await readClusterKeyring(file)).toEqual({ current: null, former: [] });
    await saveClusterKey(file, withAddedKey(next, old));
    const { current, former } = await readClusterKeyring(file);
    expect([current?.key.keyId, former.map(({ key }) => key.keyId)]).toEqual([next.key.keyId, [old.key.keyId]]);
  });

  it('cannot decrypt data that was encrypted with another key', () => {
    const both = withAddedKey(old, next);
    expect(() => both.key.cipher.decrypt(createClusterKey().key.cipher.encrypt('s', 'c'), 'c')).toThrow(
      expect.objectContaining({ code: 'DECRYPTION_FAILED' }),
    );
  });
});
