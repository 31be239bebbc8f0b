import { mkdir, mkdtemp, readdir, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { startCheckDirPath } from '@quorate/etcd/private-etcd';
import { tempPlainSnapshotPath } from '@quorate/etcd/stored-snapshot';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { discardEarlier, discardPrepared, downloadPath, setAsideDirPath, stagingDirPath } from './swap';

const ID = '5f0c1d2e3a4b5c6d';
const OTHER = '0011223344556677';
let etcdDir: string;
beforeEach(async () => {
  etcdDir = await mkdtemp(join(tmpdir(), 'quorate-swap-'));
  await mkdir(join(etcdDir, 'member'));
  for (const id of [ID, OTHER]) {
    await mkdir(join(stagingDirPath(etcdDir, id), 'member'), { recursive: true });
    await mkdir(setAsideDirPath(etcdDir, id));
    await writeFile(downloadPath(etcdDir, id), 'as it is stored');
    // These paths are left behind by a process that was killed during the test start of etcd, or during decoding.
    await mkdir(startCheckDirPath(stagingDirPath(etcdDir, id)));
    await writeFile(tempPlainSnapshotPath(stagingDirPath(etcdDir, id)), 'in the clear');
  }
});
afterEach(() => rm(etcdDir, { recursive: true, force: true }));

describe('cleaning up restore directories', () => {
  it('discardPrepared deletes the prepared and decoded files of one restore, and keeps its set-aside data', async () => {
    await discardPrepared(etcdDir, ID);
    const remaining = await readdir(etcdDir);
    expect(remaining.filter((name) => name.includes(ID))).toEqual([`member.before-${ID}`]);
    expect(remaining.filter((name) => name.includes(OTHER))).toHaveLength(5);
    await discardPrepared(etcdDir, ID);
  });

  it('discardEarlier deletes everything except the active data and the data that this restore set aside', async () => {
    await discardEarlier(etcdDir, ID);
    expect((await readdir(etcdDir)).sort()).toEqual(['member', `member.before-${ID}`]);
  });
});
