import { mkdir, readdir, readFile, stat, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { publicKeySha256 } from '@quorate/pki/chain';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import {
  joinDir,
  loadJoinKey,
  newJoinerState,
  readJoinerState,
  removeJoinerState,
  writeJoinerState,
} from './joiner-state';
import { makeDataDir, removeDataDir } from './testing/installing-host';

let dataDir: string;
beforeEach(async () => {
  dataDir = await makeDataDir();
});
afterEach(() => removeDataDir(dataDir));

describe('join state file', () => {
  it('is null if no join is in progress', async () => {
    expect(await readJoinerState(dataDir)).toBeNull();
    expect(await readJoinerState(join(dataDir, 'nowhere'))).toBeNull();
  });

  it('is read back as it was written', async () => {
    const state = newJoinerState('n1', true);
    expect(await writeJoinerState(dataDir, state)).toEqual(state);
    expect(await readJoinerState(dataDir)).toEqual(state);
    const withFolder = { ...state, setAside: '20260101T000000Z' };
    await writeJoinerState(dataDir, withFolder);
    expect(await readJoinerState(dataDir)).toEqual(withFolder);
  });

  it('starts with a unique join ID', () => {
    const ids = Array.from({ length: 100 }, () => newJoinerState('n1', false).joinId);
    expect(new Set(ids).size).toBe(100);
    expect(ids[0]).toMatch(/^[0-9a-f]{32}$/);
  });

  it('is accessible only to its owner', async () => {
    await writeJoinerState(dataDir, newJoinerState('n1', true));
    await loadJoinKey(dataDir);
    expect((await stat(joinDir(dataDir))).mode & 0o777).toBe(0o700);
    for (const file of await readdir(joinDir(dataDir)))
      expect((await stat(join(joinDir(dataDir), file))).mode & 0o777).toBe(0o600);
  });

  it.each([
    ['is empty', ''],
    ['is truncated', '{"v":1,"joinId":"'],
    ['has an unknown version', '{"v":2}'],
  ])('fails with DATA_DIR_CORRUPT and a hint if it %s', async (_title, text) => {
    await mkdir(joinDir(dataDir), { recursive: true });
    await writeFile(join(joinDir(dataDir), 'state.json'), text);
    await expect(readJoinerState(dataDir)).rejects.toMatchObject({
      code: 'DATA_DIR_CORRUPT',
      hint: expect.stringContaining(joinDir(dataDir)),
    });
  });

  it('is removed together with the key, and removal is idempotent', async () => {
    await writeJoinerState(dataDir, newJoinerState('n1', true));
    await loadJoinKey(dataDir);
    await removeJoinerState(dataDir);
    await removeJoinerState(dataDir);
    expect(await readdir(dataDir)).toEqual([]);
  });
});

describe('loadJoinKey', () => {
  it('generates the key once and reuses it', async () => {
    const first = await loadJoinKey(dataDir);
    expect(await loadJoinKey(dataDir)).toBe(first);
    expect(await readFile(join(joinDir(dataDir), 'join.key'), 'utf8')).toBe(first);
    expect(publicKeySha256(first)).toMatch(/^[0-9a-f]{64}$/);
  });
});
