import { mkdtemp, readdir, readFile, rm, stat, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import {
  adoptPendingKey,
  createClusterKey,
  idsOf,
  loadOrCreateClusterKey,
  loadOrCreatePendingKey,
  parseClusterKey,
  readClusterKey,
  readPendingKey,
  saveClusterKey,
  separateKeys,
  withCurrent,
  withKey,
} from './cluster-key';
import { readClusterKeyring } from './cluster-keyring';

let dir: string;
let file: string;
beforeEach(async () => {
  dir = await mkdtemp(join(tmpdir(), 'quorate-cluster-key-'));
  file = join(dir, 'ca', 'cluster.key');
});
afterEach(() => rm(dir, { recursive: true, force: true }));
const files = async () => (await readdir(join(dir, 'ca'))).sort();

describe('the cluster key on disk', () => {
  it('is made once and found again, readable by its owner alone', async () => {
    expect(await readClusterKey(file)).toBeNull();
    const made = await loadOrCreateClusterKey(file);
    const found = await loadOrCreateClusterKey(file);
    expect(found.text).toBe(made.text);
    expect(found.key.sealer.open(made.key.sealer.seal('s', 'c'), 'c').toString()).toBe('s');
    expect((await stat(file)).mode & 0o777).toBe(0o600);
    expect((await stat(join(dir, 'ca'))).mode & 0o777).toBe(0o700);
    expect(await files()).toEqual(['cluster.key']);
  });

  it('is one line that says what it is and which key', async () => {
    const { key } = await loadOrCreateClusterKey(file);
    expect(await readFile(file, 'utf8')).toMatch(
      new RegExp(`^quorate-cluster-key-v1\\.[A-Za-z0-9_-]{43}\\.${key.keyId}\\n$`),
    );
  });

  it('is recognised as damaged whatever character differs, and never replaced', async () => {
    const { text } = await loadOrCreateClusterKey(file);
    for (let at = 0; at < text.length; at += 1) {
      const damaged = `${text.slice(0, at)}${text[at] === 'a' ? 'b' : 'a'}${text.slice(at + 1)}`;
      expect(() => parseClusterKey(damaged, 'f'), `at ${at}`).toThrow(
        expect.objectContaining({ code: 'CLUSTER_KEY_INVALID' }),
      );
    }
    for (const damaged of ['', 'x', text.slice(0, -1), `${text}a`, `${text}.a`, text.repeat(2)]) {
      await writeFile(file, damaged);
      await expect(loadOrCreateClusterKey(file)).rejects.toMatchObject({
        code: 'CLUSTER_KEY_INVALID',
        message: expect.stringContaining(file),
      });
      expect(await readFile(file, 'utf8')).toBe(damaged);
    }
  });

  it('does not tell its content in an error', () => {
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

describe('a key that waits for the decision of the cluster', () => {
  it('stays the same until it is adopted', async () => {
    const offered = await loadOrCreatePendingKey(file);
    expect((await loadOrCreatePendingKey(file)).text).toBe(offered.text);
    expect(await readClusterKey(file)).toBeNull();
    await adoptPendingKey(file);
    expect((await readClusterKey(file))?.text).toBe(offered.text);
    expect((await stat(file)).mode & 0o777).toBe(0o600);
    expect(await files()).toEqual(['cluster.key']);
  });

  it('goes when the cluster took another one', async () => {
    await loadOrCreatePendingKey(file);
    const taken = createClusterKey();
    await saveClusterKey(file, taken);
    expect((await readClusterKey(file))?.text).toBe(taken.text);
    expect(await files()).toEqual(['cluster.key']);
  });

  it('is made anew when it is damaged: nobody has used it', async () => {
    const offered = await loadOrCreatePendingKey(file);
    await writeFile(`${file}.pending`, 'torn');
    expect(await readPendingKey(file)).toBeNull();
    expect((await loadOrCreatePendingKey(file)).text).not.toBe(offered.text);
  });
});

describe('several keys', () => {
  const old = createClusterKey();
  const next = createClusterKey();

  it('are a line each, the one in use first; all of them open, one seals', async () => {
    const both = withKey(old, next);
    expect(idsOf(both)).toEqual([old.key.keyId, next.key.keyId]);
    await saveClusterKey(file, both);
    const found = await readClusterKey(file);
    expect(found?.text).toBe(`${old.text}\n${next.text}`);
    expect(found?.key.sealer.seal('s', 'c')).toContain(`.${old.key.keyId}.`);
    for (const one of [old, next])
      expect(found?.key.sealer.open(one.key.sealer.seal('s', 'c'), 'c').toString()).toBe('s');
    expect(found?.key.deriveKey('l').equals(old.key.deriveKey('l'))).toBe(true);
  });

  it('change places, and none is lost or doubled', () => {
    const both = withKey(old, next);
    const turned = withCurrent(both, next.key.keyId);
    expect(turned === null ? null : idsOf(turned)).toEqual([next.key.keyId, old.key.keyId]);
    expect(turned?.key.sealer.seal('s', 'c')).toContain(`.${next.key.keyId}.`);
    expect(withKey(both, next)).toBe(both);
    expect(withCurrent(both, 'ffffffffffffffff')).toBeNull();
    expect(separateKeys(both).map(({ text }) => text)).toEqual([old.text, next.text]);
  });

  it('are refused as a whole when one line is damaged', async () => {
    await saveClusterKey(file, old);
    await writeFile(file, `${old.text}\n${next.text.slice(0, -1)}\n`);
    await expect(readClusterKey(file)).rejects.toMatchObject({ code: 'CLUSTER_KEY_INVALID' });
  });

  it('are what snapshots are opened with', async () => {
    expect(await readClusterKeyring(file)).toEqual({ current: null, former: [] });
    await saveClusterKey(file, withKey(next, old));
    const { current, former } = await readClusterKeyring(file);
    expect([current?.key.keyId, former.map(({ key }) => key.keyId)]).toEqual([next.key.keyId, [old.key.keyId]]);
  });

  it('still refuse what was sealed with none of them', () => {
    const both = withKey(old, next);
    expect(() => both.key.sealer.open(createClusterKey().key.sealer.seal('s', 'c'), 'c')).toThrow(
      expect.objectContaining({ code: 'DECRYPTION_FAILED' }),
    );
  });
});
