// @module-tag extended
import { execFileSync } from 'node:child_process';
import { mkdir, mkdtemp, readdir, readFile, rm, stat, truncate, writeFile } from 'node:fs/promises';
import { getPriority, tmpdir } from 'node:os';
import { join } from 'node:path';
import { silentLogger } from '@quorate/kit/logger';
import { isProcessAlive } from '@quorate/kit/process-info';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { restoreSnapshot } from './etcdutl';
import { createSnapshotOpener, type OpenerDeps, removeLeftoverSnapshotDirs } from './open-snapshot';
import { startPrivateEtcd } from './private-etcd';
import type { OpenSnapshot } from './snapshot-api';
import { findEtcdTool, testPath } from './testing/etcd-binary';
import { etcdctl } from './testing/etcdctl';
import { ENCODINGS, encodeToBuffer, fakeDecodeDeps } from './testing/snapshot-fixtures';
import { startTestEtcd, type TestEtcd } from './testing/start-test-etcd';

const signal = new AbortController().signal;
let source: TestEtcd;
let directory: string;
let file: string;
let revision: bigint;

const tools = async () => ({ etcd: findEtcdTool('etcd'), etcdutl: findEtcdTool('etcdutl') });
const opener = (overrides: Partial<OpenerDeps> = {}) =>
  createSnapshotOpener({
    directory: join(directory, 'opened'),
    tools,
    path: testPath(),
    ...fakeDecodeDeps,
    logger: silentLogger,
    ...overrides,
  });
const listTempDirs = () => readdir(join(directory, 'opened')).catch(() => []);
const put = (key: string, text: string) =>
  source.client.txn({ compares: [], then: [{ kind: 'put', key, value: new TextEncoder().encode(text) }] });

beforeAll(async () => {
  directory = await mkdtemp(join(tmpdir(), 'quorate-open-'));
  source = await startTestEtcd({ address: '127.0.82.2' });
  for (let i = 0; i < 50; i += 1) await put(`/k/${i}`, `value ${i}`);
  revision = (await source.client.status()).revision;
  file = join(directory, 'a.db');
  etcdctl(source.flags, 'snapshot', 'save', file);
});
afterAll(async () => {
  await source?.stop();
  await rm(directory, { recursive: true, force: true });
});

describe('createSnapshotOpener', () => {
  it('lowers the CPU priority of etcd only in background mode', async () => {
    const measureNiceness = async (open: OpenSnapshot): Promise<number> => {
      const opened = await open(file, signal);
      const [name = ''] = await listTempDirs();
      const { pid } = JSON.parse(await readFile(join(directory, 'opened', name, 'etcd.pid'), 'utf8')) as {
        pid: number;
      };
      const niceness = getPriority(pid);
      await opened.close();
      return niceness;
    };
    expect(await measureNiceness(opener().openInBackground)).toBe(Math.min(19, getPriority() + 10));
    expect(await measureNiceness(opener().openVerified)).toBe(getPriority());
  });

  it('serves the snapshot data over a socket, and cleans up on close', async () => {
    const opened = await opener().open(file, signal);
    const { kvs } = await opened.client.range({ prefix: '/k/', revision });
    expect(kvs).toHaveLength(50);
    expect((await opened.client.status()).revision).toBe(revision);
    expect(opened.restoreMs).toBeGreaterThan(0);
    const [name = ''] = await listTempDirs();
    expect((await stat(join(directory, 'opened', name))).mode & 0o777).toBe(0o700);
    const { pid } = JSON.parse(await readFile(join(directory, 'opened', name, 'etcd.pid'), 'utf8')) as { pid: number };
    expect(await isProcessAlive(pid, null)).toBe(true);

    await Promise.all([opened.close(), opened.close()]);
    expect(await isProcessAlive(pid, null)).toBe(false);
    expect(await listTempDirs()).toEqual([]);
  });

  it.each(ENCODINGS.slice(1))('opens a snapshot that is $name, and leaves no decoded file behind', async (encoding) => {
    const stored = join(directory, 'stored.db');
    await writeFile(stored, await encodeToBuffer(await readFile(file), encoding));
    const opened = await opener().open(stored, signal);
    expect(await opened.client.get('/k/7')).toMatchObject({ key: '/k/7' });
    const [name = ''] = await listTempDirs();
    expect((await readdir(join(directory, 'opened', name))).filter((entry) => entry.endsWith('.db'))).toEqual([]);
    await opened.close();
    const bytes = await readFile(stored);
    bytes[bytes.length - 10] = (bytes[bytes.length - 10] ?? 0) ^ 1;
    await writeFile(stored, bytes);
    await expect(opener().openVerified(stored, signal)).rejects.toMatchObject({ code: 'SNAPSHOT_CORRUPT' });
    expect(await listTempDirs()).toEqual([]);
  });

  it('opens two snapshots at once, even if a directory path is too long for a socket', async () => {
    const deep = join(directory, 'opened', 'd'.repeat(90));
    const both = await Promise.all([opener().open(file, signal), opener({ directory: deep }).open(file, signal)]);
    for (const { client } of both) expect(await client.get('/k/7')).toMatchObject({ key: '/k/7' });
    await Promise.all(both.map(({ close }) => close()));
    expect(await readdir(deep)).toEqual([]);
    await rm(deep, { recursive: true });
  });

  it('rejects a truncated or modified file', async () => {
    const bytes = await readFile(file);
    const corruptFile = join(directory, 'broken.db');
    await writeFile(corruptFile, bytes);
    await truncate(corruptFile, bytes.length - 1_000);
    await expect(opener().open(corruptFile, signal)).rejects.toMatchObject({ code: 'SNAPSHOT_CORRUPT' });
    bytes[5_000] = (bytes[5_000] ?? 0) ^ 1;
    await writeFile(corruptFile, bytes);
    await expect(opener().open(corruptFile, signal)).rejects.toMatchObject({
      code: 'SNAPSHOT_CORRUPT',
      message: expect.stringContaining('etcdutl failed to restore'),
    });
    expect(await listTempDirs()).toEqual([]);
  });

  it('reports insufficient space and a missing etcdutl', async () => {
    await expect(opener({ freeBytes: async () => 1_000_000 }).open(file, signal)).rejects.toMatchObject({
      code: 'NO_SPACE',
    });
    const missing = async () => ({ etcd: findEtcdTool('etcd'), etcdutl: join(directory, 'none') });
    await expect(opener({ tools: missing }).open(file, signal)).rejects.toMatchObject({ code: 'ETCD_NOT_FOUND' });
    expect(await listTempDirs()).toEqual([]);
  });

  it('cleans up when the signal aborts', async () => {
    const stop = new AbortController();
    const opening = opener().openVerified(file, stop.signal);
    stop.abort(new Error('enough'));
    await expect(opening).rejects.toThrow();
    expect(await listTempDirs()).toEqual([]);
  });

  it('removes the directory and etcd of a dead process, but keeps directories that are in use', async () => {
    const opened = await opener().open(file, signal);
    const staleDir = join(directory, 'opened', 'open-00000000');
    await mkdir(staleDir, { mode: 0o700 });
    const deadPid = Number(execFileSync('sh', ['-c', 'echo $$'], { encoding: 'utf8' }));
    await writeFile(join(staleDir, 'owner.json'), JSON.stringify({ pid: deadPid, startTime: 'then' }));
    const etcdutl = { binary: findEtcdTool('etcdutl'), path: testPath() };
    const dataDir = join(staleDir, 'etcd');
    await restoreSnapshot(
      etcdutl,
      { file, dataDir, name: 'x', peerUrl: 'http://localhost:2380', clusterToken: 'x' },
      signal,
    );
    await startPrivateEtcd(
      { binary: findEtcdTool('etcd'), path: testPath(), dataDir, directory: staleDir, name: 'x', logger: silentLogger },
      signal,
    );
    const { pid } = JSON.parse(await readFile(`${dataDir}.pid`, 'utf8')) as { pid: number };

    await removeLeftoverSnapshotDirs({ directory: join(directory, 'opened'), logger: silentLogger });
    expect(await isProcessAlive(pid, null)).toBe(false);
    expect(await listTempDirs()).toHaveLength(1);
    expect(await opened.client.get('/k/1')).not.toBeNull();
    await opened.close();
  });
});
