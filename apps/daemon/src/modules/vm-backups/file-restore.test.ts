// Tests how a replica chooses nodes for file restore, shares and replaces sessions, and distrusts a node's responses.
import { addAbortSignal, PassThrough, Readable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { AppError } from '@quorate/core/errors/app-error';
import { channelStreams } from '@quorate/core/nodes/channel-calls';
import { fileRestoreCalls } from '@quorate/core/vm-backups/file-restore-calls';
import { createLatch } from '@quorate/kit/abort';
import { beforeEach, expect, it, onTestFinished, vi } from 'vitest';
import * as corruption from './corruption';
import type { BackupsDeps } from './deps';
import { createVmBackupFiles } from './file-restore';
import * as repositories from './repositories';
import { createBackupRecord } from './testing/backup-record';
import { createFakeCaches, type FakeCluster } from './testing/fake-caches';
import { THIS_REPLICA } from './trusted-hosts/choose-host';

// Test files share their modules, so `vi.mock` would depend on the order of the files.
beforeEach(() => {
  const spies = [
    vi.spyOn(corruption, 'recordFailedRestore').mockResolvedValue(undefined as never),
    vi.spyOn(repositories, 'openRepository').mockResolvedValue(REPOSITORY as never),
  ];
  return () => {
    for (const spy of spies) spy.mockRestore();
  };
});

const { signal } = new AbortController();
const record = createBackupRecord(1);
const FILE = { id: record.id, path: '/disk0p1/note' };
const PAGE = { ...FILE, limit: 1 };
const LISTING = { kind: 'file', files: [{ sizeBytes: 4 }] };
const REPOSITORY = {
  destination: { kind: 'pool', pool: { name: 'backups' } },
  directNodes: ['other', 'own', 'replica'],
  node: THIS_REPLICA,
};

/** The node `replica` is trusted, `own` has the VM, and `other` may not read the backup. */
const setUp = (cluster: Partial<FakeCluster> = {}) => {
  const { deps: caches, change } = createFakeCaches(cluster);
  const start = vi.fn(async (_node: string, _signal: AbortSignal) => new PassThrough());
  const list = vi.fn(async () => LISTING);
  const read = vi.fn(() => Readable.from([Buffer.from('text')]));
  const open = async (to: { node: string; stream: unknown }, _input: unknown, openSignal: AbortSignal) => {
    if (to.stream === channelStreams.server || to.stream === channelStreams.client) return new PassThrough();
    return to.stream === fileRestoreCalls.session ? start(to.node, openSignal) : addAbortSignal(openSignal, read());
  };
  const call = async (to: { call: unknown }) => (to.call === fileRestoreCalls.list ? list() : {});
  const deps = {
    signal,
    clock: { monotonic: () => 0, sleep: (_ms: number, sleepSignal: AbortSignal) => createLatch().wait(sleepSignal) },
    store: { get: async () => ({ value: record }) },
    ...caches,
    clusterKey: () => ({ cipher: { decrypt: (text: string) => text } }),
    repositories: { get: async () => ({ value: { project: 'default', password: 'secret' } }) },
    links: { open, call },
  } as unknown as BackupsDeps;
  const files = createVmBackupFiles(deps);
  const download = async () => String(await buffer((await files.open(FILE, signal)).content));
  return { files, download, start, list, read, change, listTriedNodes: () => start.mock.calls.map(([node]) => node) };
};

it('shares one session, and starts another when the node has ended it', async () => {
  const { files, download, list, listTriedNodes } = setUp();
  expect(await Promise.all([files.browse(PAGE, signal), download()])).toEqual([LISTING, 'text']);
  expect(listTriedNodes()).toEqual(['replica']);
  list.mockRejectedValueOnce(new AppError('FILE_RESTORE_ENDED', { message: 'the session has ended' }));
  expect(await files.browse(PAGE, signal)).toEqual(LISTING);
  expect(listTriedNodes()).toEqual(['replica', 'replica']);
});

it('tries only the nodes that may read the backup, and does not remember their failure', async () => {
  const { download, start, listTriedNodes } = setUp();
  const full = new AppError('POOL_FULL', { message: 'the pool is full' });
  start.mockRejectedValueOnce(full).mockRejectedValueOnce(full);
  await expect(download()).rejects.toBe(full);
  expect(listTriedNodes()).toEqual(['replica', 'own']);
  expect(await download()).toBe('text');
});

it.each<[string, Partial<FakeCluster>, Partial<FakeCluster>]>([
  ['loses the VM', {}, { vmNode: 'other' }],
  ['has a VM that is deleted', {}, { vmNode: null }],
  ['has a VM that moves to another project', {}, { project: 'blog' }],
  ['loses its trust', { vmNode: null, trusted: ['own'] }, { trusted: [] }],
  ['is deleted', {}, { nodes: ['other'] }],
])('ends the session and the downloads of a node that %s', async (_title, before, after) => {
  const { files, start, read, change } = setUp({ nodes: ['other', 'own'], ...before });
  read.mockReturnValueOnce(new PassThrough());
  const { content } = await files.open(FILE, signal);
  const failure = expect(buffer(content)).rejects.toMatchObject({ cause: { code: 'FILE_RESTORE_ENDED' } });
  await change(after);
  expect(start.mock.calls.map(([node, { aborted }]) => [node, aborted])).toEqual([['own', true]]);
  await failure;
  await change({ nodes: ['replica'] });
  expect(await files.browse(PAGE, signal)).toEqual(LISTING);
  expect(start.mock.lastCall?.[0]).toBe('replica');
});

it('keeps the session of a trusted node that loses the VM', async () => {
  const { download, change, listTriedNodes } = setUp({ nodes: ['own'], trusted: ['own'] });
  await download();
  await change({ vmNode: null });
  expect([await download(), listTriedNodes()]).toEqual(['text', ['own']]);
});

it('asks the client to repeat a slow listing, and gives up a node that never responds', async () => {
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
  onTestFinished(() => void vi.useRealTimers());
  const { files, start, list, listTriedNodes } = setUp();
  start.mockImplementationOnce((_node, openSignal) => createLatch<PassThrough>().wait(openSignal));
  const first = files.browse(PAGE, signal);
  await vi.advanceTimersByTimeAsync(15 * 60_000);
  expect(await first).toBeNull();
  expect(await files.browse(PAGE, signal)).toEqual(LISTING);
  expect(listTriedNodes()).toEqual(['replica', 'own']);
  expect(list).toHaveBeenCalledOnce();
});

it.each(['tex', 'texts'])('fails a download of 4 bytes for which the node sends "%s"', async (text) => {
  const { download, read } = setUp();
  read.mockReturnValueOnce(Readable.from([Buffer.from(text)]));
  await expect(download()).rejects.toMatchObject({ code: 'FILE_SYSTEM_UNREADABLE' });
});

it('reports corrupt data that a download has found', async () => {
  const { download, read } = setUp();
  const error = new AppError('REPOSITORY_CORRUPT', { message: 'a pack is missing' });
  read.mockReturnValueOnce(new Readable({ read: () => undefined }).on('error', () => undefined).destroy(error));
  await expect(download()).rejects.toBe(error);
  expect(corruption.recordFailedRestore).toHaveBeenCalledWith(expect.anything(), { record, error }, signal);
});
