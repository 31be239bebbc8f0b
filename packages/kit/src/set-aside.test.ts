import { mkdir, mkdtemp, readdir, readFile, rm, stat, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { chooseSetAsideFolder, restoreSetAside, setAside, setAsideFolderName } from './set-aside';

let dataDir: string;
beforeEach(async () => {
  dataDir = await mkdtemp(join(tmpdir(), 'quorate-set-aside-'));
});
afterEach(() => rm(dataDir, { recursive: true, force: true }));

const oldData = () => ({ dataDir, items: [join(dataDir, 'etcd'), join(dataDir, 'identity.json')] });
const writeData = async (text: string) => {
  await mkdir(join(dataDir, 'etcd'), { recursive: true });
  await writeFile(join(dataDir, 'etcd', 'wal'), text);
  await writeFile(join(dataDir, 'identity.json'), text);
};

describe('setAside and restoreSetAside', () => {
  it('moves the existing items, and does nothing when repeated', async () => {
    await writeData('old');
    expect(await setAside(oldData(), 'a')).toHaveLength(2);
    expect(await setAside(oldData(), 'a')).toEqual([]);
    expect(await readFile(join(dataDir, 'set-aside', 'a', 'etcd', 'wal'), 'utf8')).toBe('old');
    expect(await readdir(dataDir)).toEqual(['set-aside']);
  });

  it('keeps the data of two moves in the same second apart', async () => {
    const folders = { first: '20260101T000000Z', second: '20260101T000001Z' };
    for (const text of Object.keys(folders)) {
      await writeData(text);
      await setAside(oldData(), await chooseSetAsideFolder(dataDir, Date.UTC(2026, 0, 1)));
    }
    for (const [text, folder] of Object.entries(folders))
      expect(await readFile(join(dataDir, 'set-aside', folder, 'etcd', 'wal'), 'utf8')).toBe(text);
  });

  it('finishes a move that was interrupted between two items', async () => {
    await writeData('old');
    await setAside({ dataDir, items: [join(dataDir, 'etcd')] }, 'a');
    expect(await setAside(oldData(), 'a')).toEqual([join(dataDir, 'identity.json')]);
    expect((await readdir(join(dataDir, 'set-aside', 'a'))).sort()).toEqual(['etcd', 'identity.json']);
  });

  it('keeps the old data if one of its items cannot be examined', async () => {
    await writeData('old');
    await setAside(oldData(), 'a');
    const folder = join(dataDir, 'set-aside', 'a');
    await rm(join(folder, 'identity.json'));
    await symlink('identity.json', join(folder, 'identity.json'));
    await expect(restoreSetAside(oldData(), 'a')).rejects.toMatchObject({ code: 'ELOOP' });
    expect(await readdir(folder)).toEqual(['identity.json']);
  });

  it('restores all items, replacing the files of a failed join', async () => {
    await writeData('old');
    await setAside(oldData(), 'a');
    await writeData('new');
    await restoreSetAside(oldData(), 'a');
    expect(await readFile(join(dataDir, 'etcd', 'wal'), 'utf8')).toBe('old');
    expect(await readFile(join(dataDir, 'identity.json'), 'utf8')).toBe('old');
    expect(await readdir(join(dataDir, 'set-aside'))).toEqual([]);
  });

  it('moves and restores files that are on another file system', async (context) => {
    const otherFsDir = await mkdtemp('/dev/shm/quorate-set-aside-').catch(() => null);
    if (otherFsDir === null || (await stat(otherFsDir)).dev === (await stat(dataDir)).dev)
      return context.skip('needs a second file system');
    try {
      const certFile = join(otherFsDir, 'cluster-ca.crt');
      await writeFile(certFile, 'old ca', { mode: 0o600 });
      const items = { dataDir, items: [certFile] };
      expect(await setAside(items, 'a')).toEqual([certFile]);
      expect(await readdir(otherFsDir)).toEqual([]);
      await restoreSetAside(items, 'a');
      expect(await readFile(certFile, 'utf8')).toBe('old ca');
      expect((await stat(certFile)).mode & 0o777).toBe(0o600);
    } finally {
      await rm(otherFsDir, { recursive: true, force: true });
    }
  });

  it('keeps the newest three folders', async () => {
    for (const [day, text] of ['1', '2', '3', '4', '5'].entries()) {
      await writeData(text);
      await setAside(oldData(), setAsideFolderName(Date.UTC(2026, 0, day + 1)));
    }
    expect((await readdir(join(dataDir, 'set-aside'))).sort()).toEqual([
      '20260103T000000Z',
      '20260104T000000Z',
      '20260105T000000Z',
    ]);
  });

  it('keeps the latest folder even if other folders have future timestamps', async () => {
    for (const day of [100, 101, 102, 1]) {
      await writeData(String(day));
      await setAside(oldData(), setAsideFolderName(Date.UTC(2026, 0, day)));
    }
    expect(await readdir(join(dataDir, 'set-aside'))).toContain('20260101T000000Z');
  });
});
