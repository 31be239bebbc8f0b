import { mkdir, mkdtemp, readdir, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { trialOf } from '@quorate/etcd/private-etcd';
import { plainBeside } from '@quorate/etcd/stored-snapshot';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { asideOf, discardEarlier, discardPrepared, receivedOf, restoredOf } from './swap';

const ID = '5f0c1d2e3a4b5c6d';
const OTHER = '0011223344556677';
let etcdDir: string;
beforeEach(async () => {
  etcdDir = await mkdtemp(join(tmpdir(), 'quorate-swap-'));
  await mkdir(join(etcdDir, 'member'));
  for (const id of [ID, OTHER]) {
    await mkdir(join(restoredOf(etcdDir, id), 'member'), { recursive: true });
    await mkdir(asideOf(etcdDir, id));
    await writeFile(receivedOf(etcdDir, id), 'as it is stored');
    // Processes that were killed while the snapshot was tried, or decoded.
    await mkdir(trialOf(restoredOf(etcdDir, id)));
    await writeFile(plainBeside(restoredOf(etcdDir, id)), 'in the clear');
  }
});
afterEach(() => rm(etcdDir, { recursive: true, force: true }));

describe('what a preparation has made', () => {
  it('is removed with what was decoded for it; what was served once stays', async () => {
    await discardPrepared(etcdDir, ID);
    const left = await readdir(etcdDir);
    expect(left.filter((name) => name.includes(ID))).toEqual([`member.before-${ID}`]);
    expect(left.filter((name) => name.includes(OTHER))).toHaveLength(5);
    await discardPrepared(etcdDir, ID);
  });

  it('is removed when a later restore is done, all but what that one has set aside', async () => {
    await discardEarlier(etcdDir, ID);
    expect((await readdir(etcdDir)).sort()).toEqual(['member', `member.before-${ID}`]);
  });
});
