// Tests what an untrusted node can and cannot do through the relay of a trusted host.

import { randomBytes } from 'node:crypto';
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { AppError } from '@quorate/core/errors/app-error';
import { MIB } from '@quorate/core/units';
import { type BackupAccess, type RelayTask, repositoryCalls } from '@quorate/core/vm-backups/repository-calls';
import { CONFIG_FILE } from '@quorate/restic/backend';
import { createRestBackend } from '@quorate/restic/rest-backend';
import type { DiskSource, SnapshotWriter, WrittenSnapshot } from '@quorate/restic/snapshot-writer';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { withRelay } from '../../client/remote-repository';
import { createPoolService } from '../../pools/service';
import { linkInMemory } from '../../testing/link-in-memory';
import { createRepositoryService } from '../service';

const SIZE_BYTES = 9 * MIB + 512;
const FILE = { name: 'disk0.raw', sizeBytes: SIZE_BYTES };
const { signal } = new AbortController();
const metadata = { hostname: 'web', tags: ['from-replica'], timeMs: 1_000, readData: false };
const writeTask = (parentIds: string[] = []): RelayTask => ({
  kind: 'write',
  parentIds,
  maxFileBytes: 2 ** 30,
  metadata,
});

/** Starts a host that is both ends of the relay, with a repository that holds the backup `foreign` of another VM. */
const start = async () => {
  const node = linkInMemory();
  onTestFinished(node.close);
  const { links, context } = node;
  const repositories = createRepositoryService(context, { pools: createPoolService(context) });
  const destination = { kind: 'pool', pool: { name: 'local', type: 'dir', path: null }, name: 'default' } as const;
  const repository = { destination, password: randomBytes(32).toString('hex') };
  await links.call({ node: 'n1', call: repositoryCalls.init }, { repository, create: true }, { signal });
  const relay = <T>(task: RelayTask, use: (access: BackupAccess) => Promise<T>) =>
    withRelay(links, { client: 'n1', server: 'n1', repository, task, location: 'test', signal }, use);
  const backUp = (access: BackupAccess, content: Buffer, overrides: Partial<DiskSource> = {}) =>
    repositories.write(access, signal, async (writer) => {
      await writer.addFile('vm.json', Buffer.from('{}'));
      const read: DiskSource['read'] = async (target, offset) => void content.copy(target, 0, offset);
      const disk = await writer.addDisk({ ...FILE, read, ...overrides });
      return { ...disk, ...(await writer.commit({ hostname: 'from-node', tags: [], timeMs: 0 })) };
    });
  const readDisk = async (access: BackupAccess, snapshot: WrittenSnapshot) => {
    const reader = await repositories.openSnapshot(access, snapshot, signal);
    const content = Buffer.alloc(SIZE_BYTES, 'not read');
    await (await reader.openDisk(FILE)).read(content, 0).finally(reader.close);
    return content;
  };
  const list = (directory: string) => readdirSync(join(context.dir, 'pools/local/restic/default', directory));
  const secret = randomBytes(SIZE_BYTES);
  const foreign = await backUp(repository, secret);
  return { links, context, repositories, repository, relay, backUp, readDisk, list, secret, foreign };
};

describe('an untrusted node', () => {
  it('writes, verifies and reads full and incremental backups without the password', async () => {
    const { links, repositories, repository, relay, backUp, readDisk, list } = await start();
    const content = randomBytes(SIZE_BYTES).fill(0, MIB, 6 * MIB);
    const allocated = [
      { offset: 0, length: 2 * MIB },
      { offset: 6 * MIB, length: SIZE_BYTES - 6 * MIB },
    ];
    const onProgress = vi.fn();
    const full = await relay(writeTask(), (access) => {
      expect(JSON.stringify(access)).not.toContain(repository.password);
      return backUp(access, content, { allocated, onProgress });
    });
    expect(onProgress).toHaveBeenLastCalledWith({ readBytes: 5 * MIB + 512, totalBytes: 5 * MIB + 512 });
    expect(list('locks')).toEqual([]);
    content.fill('changed', 7 * MIB, 7 * MIB + 100);
    const parent = { snapshotId: full.snapshotId, changed: [{ offset: 7 * MIB, length: 100 }] };
    const next = await relay(writeTask([full.snapshotId]), (access) => backUp(access, content, { allocated, parent }));
    expect(next).toMatchObject({ isIncremental: true, readBytes: MIB / 4 });
    expect((await readDisk(repository, next)).equals(content)).toBe(true);
    const { snapshots } = await links.call({ node: 'n1', call: repositoryCalls.snapshots }, { repository }, { signal });
    expect(snapshots.find(({ id }) => id === next.snapshotId)).toMatchObject({ hostname: 'web', tags: metadata.tags });

    await relay({ kind: 'read', snapshot: next, verified: full }, async (access) => {
      expect((await readDisk(access, next)).equals(content)).toBe(true);
      const reader = await repositories.openSnapshot(access, next, signal);
      expect((await reader.openDisk(FILE)).extents).toEqual([{ offset: 0, length: MIB }, allocated[1]]);
      expect(await reader.readBack({})).toSatisfy((bytes: number) => bytes > MIB / 8 && bytes < MIB);
      await expect(reader.openDisk({ ...FILE, name: 'disk1.raw' })).rejects.toMatchObject({
        code: 'REPOSITORY_CORRUPT',
      });
      await reader.close();
    });
  });

  it("stores no data that another VM's backup already has", async () => {
    const { relay, backUp, secret } = await start();
    expect((await relay(writeTask(), (access) => backUp(access, secret))).addedBytes).toBeLessThan(MIB / 16);
  });

  it("cannot read another VM's backup, even if it knows the snapshot's ID", async () => {
    const { context, repositories, relay, backUp, readDisk, foreign } = await start();
    const content = randomBytes(SIZE_BYTES);
    const parent = { snapshotId: foreign.snapshotId, changed: [] };
    const own = await relay(writeTask(), async (access) => {
      await expect(repositories.openSnapshot(access, foreign, signal)).rejects.toThrow('does not support');
      return backUp(access, content, { parent });
    });
    expect(own).toMatchObject({ isIncremental: false, readBytes: SIZE_BYTES });
    await relay({ kind: 'read', snapshot: own }, async (access) => {
      expect((await readDisk(access, foreign)).equals(content)).toBe(true);
      await expect(backUp(access, content)).rejects.toThrow('does not support');
      const channel = access.destination.kind === 'node' ? access.destination.channel : '';
      const backend = createRestBackend('test', () => context.channels.connect(channel, context.signal));
      onTestFinished(backend.close);
      await expect(backend.load(CONFIG_FILE, signal)).rejects.toBeInstanceOf(AppError);
    });
  });

  it('cannot exceed the limits of its task', async () => {
    const { repositories, relay, backUp, secret, foreign } = await start();
    const oversized = relay(writeTask(), (access) => backUp(access, secret, { sizeBytes: 2 ** 50 }));
    await expect(oversized).rejects.toMatchObject({ code: 'CONFLICT' });
    const addFiles = async (writer: SnapshotWriter) => {
      for (let index = 0; index <= 20; index += 1) await writer.addFile(`disk${index}.raw`, Buffer.from('x'));
    };
    const tooMany = relay(writeTask(), (access) => repositories.write(access, signal, addFiles));
    await expect(tooMany).rejects.toMatchObject({ code: 'INVALID_INPUT' });
    await relay({ kind: 'read', snapshot: foreign }, async (access) => {
      const open = () => repositories.openSnapshot(access, foreign, signal);
      const readers = await Promise.all([open(), open(), open(), open()]);
      await expect(open()).rejects.toMatchObject({ code: 'RATE_LIMITED' });
      for (const reader of readers) await reader.close();
      await vi.waitFor(async () => (await open()).close());
    });
  });

  it('gets the error of its own disk, and leaves neither a snapshot nor a lock', async () => {
    const { relay, backUp, list, secret, foreign } = await start();
    const error = new AppError('QEMU_FAILED', { message: 'the disk is unreadable' });
    const read = () => Promise.reject(error);
    await expect(relay(writeTask(), (access) => backUp(access, secret, { read }))).rejects.toBe(error);
    await expect.poll(() => list('locks')).toEqual([]);
    expect(list('snapshots')).toEqual([foreign.snapshotId]);
  });

  it('cannot read after its task has ended', async () => {
    const { repositories, relay, foreign } = await start();
    const disk = await relay({ kind: 'read', snapshot: foreign }, async (access) =>
      (await repositories.openSnapshot(access, foreign, signal)).openDisk(FILE),
    );
    const read = () => disk.read(Buffer.alloc(1), 0).catch((error: AppError) => error.code);
    await expect.poll(read).toBe('NODE_UNREACHABLE');
  });
});
