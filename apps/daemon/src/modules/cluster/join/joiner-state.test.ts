import { mkdir, readdir, readFile, stat, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { ClusterCa } from '@quorate/pki/api';
import { createClusterCa } from '@quorate/pki/ca';
import { publicKeySha256 } from '@quorate/pki/chain';
import { keyTypeOf } from '@quorate/pki/keys';
import { createRsaCa } from '@quorate/pki/testing/rsa-ca';
import { afterEach, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import {
  joinDir,
  loadJoinKey,
  newJoinerState,
  readJoinerState,
  removeJoinerState,
  writeJoinerState,
} from './joiner-state';
import { makeDataDir, removeDataDir } from './testing/installing-host';

let ca: ClusterCa;
let dataDir: string;
beforeAll(async () => {
  ca = await createClusterCa({ now: Date.now });
});
beforeEach(async () => {
  dataDir = await makeDataDir();
});
afterEach(() => removeDataDir(dataDir));

describe('the sidecar of a join', () => {
  it('is not there when no join is under way', async () => {
    expect(await readJoinerState(dataDir)).toBeNull();
    expect(await readJoinerState(join(dataDir, 'nowhere'))).toBeNull();
  });

  it('comes back as it was written', async () => {
    const state = newJoinerState('n1', true);
    expect(await writeJoinerState(dataDir, state)).toEqual(state);
    expect(await readJoinerState(dataDir)).toEqual(state);
    const named = { ...state, setAside: '20260101T000000Z' };
    await writeJoinerState(dataDir, named);
    expect(await readJoinerState(dataDir)).toEqual(named);
  });

  it('begins with an id that no other join has', () => {
    const ids = Array.from({ length: 100 }, () => newJoinerState('n1', false).joinId);
    expect(new Set(ids).size).toBe(100);
    expect(ids[0]).toMatch(/^[0-9a-f]{32}$/);
  });

  it('is for root alone', async () => {
    await writeJoinerState(dataDir, newJoinerState('n1', true));
    await loadJoinKey(dataDir, ca.certPem);
    expect((await stat(joinDir(dataDir))).mode & 0o777).toBe(0o700);
    for (const file of await readdir(joinDir(dataDir)))
      expect((await stat(join(joinDir(dataDir), file))).mode & 0o777).toBe(0o600);
  });

  it.each([
    ['is empty', ''],
    ['is cut off', '{"v":1,"joinId":"'],
    ['is of another version', '{"v":2}'],
  ])('that %s is DATA_DIR_CORRUPT with what to remove, never silently a new join', async (_title, text) => {
    await mkdir(joinDir(dataDir), { recursive: true });
    await writeFile(join(joinDir(dataDir), 'state.json'), text);
    await expect(readJoinerState(dataDir)).rejects.toMatchObject({
      code: 'DATA_DIR_CORRUPT',
      hint: expect.stringContaining(joinDir(dataDir)),
    });
  });

  it('goes as a whole, key included; going twice is no error', async () => {
    await writeJoinerState(dataDir, newJoinerState('n1', true));
    await loadJoinKey(dataDir, ca.certPem);
    await removeJoinerState(dataDir);
    await removeJoinerState(dataDir);
    expect(await readdir(dataDir)).toEqual([]);
  });
});

describe('the key of a join', () => {
  it('is of the type of the CA that will sign for it: a replica of before reads no other', async () => {
    expect(keyTypeOf(await loadJoinKey(dataDir, ca.certPem))).toBe('ec');
    await removeJoinerState(dataDir);
    expect(keyTypeOf(await loadJoinKey(dataDir, (await createRsaCa()).certPem))).toBe('rsa');
  });

  it('is made once, and the same after every restart', async () => {
    const first = await loadJoinKey(dataDir, ca.certPem);
    expect(await loadJoinKey(dataDir, ca.certPem)).toBe(first);
    expect(await readFile(join(joinDir(dataDir), 'join.key'), 'utf8')).toBe(first);
    expect(publicKeySha256(first)).toMatch(/^[0-9a-f]{64}$/);
  });
});
