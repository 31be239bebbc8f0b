// Takes snapshots with real etcd releases, and opens them with other releases.

import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { evaluateEtcdChange } from '@quorate/core/cluster/etcd-change';
import { silentLogger } from '@quorate/kit/logger';
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { readEtcdData } from './etcd-data';
import { restoreSnapshot } from './etcdutl';
import { createSnapshotOpener } from './open-snapshot';
import { readStorageVersion } from './snapshot-version';
import { etcdVersionDir, testPath } from './testing/etcd-binary';
import { etcdctl } from './testing/etcdctl';
import { fakeDecodeDeps } from './testing/snapshot-fixtures';
import { startTestCluster, type TestCluster } from './testing/test-cluster';

const signal = new AbortController().signal;
let cluster: TestCluster;
let directory: string;
let file: string;
beforeAll(async () => {
  directory = await mkdtemp(join(tmpdir(), 'quorate-form-'));
  cluster = await startTestCluster(['127.0.21.97'], [], { etcd: etcdVersionDir('3.7') });
  const [member] = cluster.members;
  if (member === undefined) throw new Error('the cluster has no members');
  await vi.waitFor(async () => expect((await readEtcdData(member.flags.dataDir))?.storageVersion).toBe('3.7'), {
    timeout: 30_000,
  });
  file = join(directory, 'a.db');
  etcdctl(member.flags, 'snapshot', 'save', file);
});
afterAll(async () => {
  await cluster?.stop();
  await rm(directory, { recursive: true, force: true });
});

const openWith = (bin: string) =>
  createSnapshotOpener({
    directory: join(directory, 'opened'),
    tools: async () => ({ etcd: join(bin, 'etcd'), etcdutl: join(bin, 'etcdutl') }),
    path: testPath(),
    ...fakeDecodeDeps,
    logger: silentLogger,
  }).open(file, signal);

describe('a snapshot of etcd 3.7', () => {
  it('records its storage version', async () => {
    expect(await readStorageVersion(file)).toBe('3.7');
  });

  it.each(['3.5', '3.6'] as const)('is rejected by %s as too new instead of corrupt', async (version) => {
    await expect(openWith(etcdVersionDir(version))).rejects.toMatchObject({
      code: 'ETCD_CHANGE_REFUSED',
      message: expect.stringContaining('a.db was created by etcd 3.7, and etcd 3.'),
    });
  });

  it('can be opened by 3.7', async () => {
    const opened = await openWith(etcdVersionDir('3.7'));
    expect((await opened.client.status()).version).toMatch(/^3\.7\./);
    await opened.close();
  });
});

describe('a snapshot of etcd 3.5', () => {
  it('is served by 3.6 after etcdutl has restored it with other member IDs', async () => {
    const old = await startTestCluster(['127.0.21.98'], [], { etcd: etcdVersionDir('3.5') });
    onTestFinished(old.stop);
    const [member] = old.members;
    if (member === undefined) throw new Error('the cluster has no members');
    const { dataDir, name, peerUrl } = member.flags;
    const snapshot = join(directory, 'old.db');
    etcdctl(member.flags, 'put', 'greeting', 'saved');
    etcdctl(member.flags, 'snapshot', 'save', snapshot);
    await member.halt();
    await rm(dataDir, { recursive: true });
    const etcdutl = { binary: join(etcdVersionDir('3.6'), 'etcdutl'), path: testPath() };
    await restoreSnapshot(etcdutl, { file: snapshot, dataDir, name, peerUrl, clusterToken: 'restored' }, signal);
    await member.use(etcdVersionDir('3.6'));
    const data = await readEtcdData(dataDir);
    expect(data && evaluateEtcdChange({ servedBy: null, next: member.version(), data })).toEqual({ kind: 'serves' });
    await member.start();
    expect(etcdctl(member.flags, 'get', 'greeting')).toContain('saved');
  });
});
