import { randomBytes } from 'node:crypto';
import { mkdirSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import type { NodeCall } from '@quorate/core/nodes/link';
import { type RepositoryDestination, repositoryCalls } from '@quorate/core/vm-backups/repository-calls';
import { startTestStore } from '@quorate/host/testing/test-store';
import { CONFIG_FILE } from '@quorate/restic/backend';
import { computeId } from '@quorate/restic/crypto';
import { createRestBackend } from '@quorate/restic/rest-backend';
import { installedRestic, runStockRestic } from '@quorate/restic/testing/installed';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import type * as z from 'zod';
import { withRemoteRepository } from '../client/remote-repository';
import { createPoolService } from '../pools/service';
import { linkInMemory } from '../testing/link-in-memory';
import { createRepositoryService } from './service';

const { signal } = new AbortController();
const password = randomBytes(32).toString('hex');
const local = { kind: 'pool', pool: { name: 'local', type: 'dir', path: null }, name: 'default' } as const;
const disk = randomBytes(3 * 2 ** 20);
const forbidden = { code: 'FORBIDDEN' };

const startNode = (options: Parameters<typeof linkInMemory>[0] = {}) => {
  const link = linkInMemory(options);
  onTestFinished(link.close);
  const repositories = createRepositoryService(link.context, { pools: createPoolService(link.context) });
  const call = <I extends z.ZodType, O extends z.ZodType>(definition: NodeCall<I, O>, input: z.input<I>) =>
    link.links.call({ node: link.node, call: definition }, input, { signal });
  return {
    ...link,
    call,
    repositories,
    path: join(link.context.dir, 'pools/local/restic/default'),
    init: (destination: RepositoryDestination, create = true) =>
      call(repositoryCalls.init, { repository: { destination, password }, create }),
    backUp: (destination: RepositoryDestination) =>
      repositories.write({ destination, password }, signal, async (writer) => {
        await writer.addFile('disk0.raw', disk);
        return writer.commit({ hostname: 'web', tags: ['nightly'], timeMs: 1_000 });
      }),
    hashDump: async (destination: RepositoryDestination, snapshotId: string) => {
      const restored = Buffer.alloc(disk.length);
      const reader = await repositories.openSnapshot({ destination, password }, { snapshotId }, signal);
      onTestFinished(reader.close);
      await (await reader.openDisk({ name: 'disk0.raw', sizeBytes: disk.length })).read(restored, 0);
      return computeId(restored);
    },
  };
};

const startTwoNodes = async (transferPorts?: string) => {
  const client = startNode();
  const server = startNode({ node: 'n2', replica: client.replica, transferPorts });
  await server.init(local);
  const grant = <T>(permission: 'read' | 'append', use: (destination: RepositoryDestination) => Promise<T>) =>
    withRemoteRepository(client.links, { client: 'n1', server: 'n2', destination: local, permission, signal }, use);
  return { client, server, grant };
};

describe.skipIf(installedRestic === null)('backup repositories', () => {
  it('reports a missing repository, a wrong password, an unmounted pool and missing restic', async () => {
    const node = startNode();
    await expect(node.init(local, false)).rejects.toMatchObject({ code: 'REPOSITORY_MISSING' });
    expect([await node.init(local), await node.init(local)]).toEqual([{ wasCreated: true }, { wasCreated: false }]);
    const repository = { destination: local, password: 'x'.repeat(64) };
    await expect(node.call(repositoryCalls.init, { repository, create: true })).rejects.toMatchObject({
      code: 'REPOSITORY_PASSWORD_INVALID',
    });
    const path = join(node.context.dir, 'mount-point');
    mkdirSync(path);
    await expect(node.init({ ...local, pool: { ...local.pool, path } })).rejects.toMatchObject({
      code: 'POOL_UNUSABLE',
    });
    expect(readdirSync(path)).toEqual([]);
    const withoutRestic = startNode({ searchPath: '' });
    await withoutRestic.init(local);
    const pruning = withoutRestic.call(repositoryCalls.prune, { repository: { destination: local, password } });
    await expect(pruning).rejects.toMatchObject({ code: 'RESTIC_MISSING' });
  });

  it('writes, pages and removes side files', async () => {
    const { init, call } = startNode();
    await init(local);
    const destination = local;
    const text = 'x'.repeat(300_000);
    for (const name of ['a1', 'a2', 'a3', 'a4', 'b'])
      await call(repositoryCalls.writeSideFile, { destination, name, text });
    await call(repositoryCalls.removeSideFiles, { destination, names: ['a2', 'missing'] });
    const read = (after?: string) => call(repositoryCalls.readSideFiles, { destination, prefix: 'a', after });
    expect(await read()).toMatchObject({ files: [{ name: 'a1', text }, { name: 'a3' }], next: 'a3' });
    expect(await read('a3')).toMatchObject({ files: [{ name: 'a4' }], next: null });
  });

  it('writes, restores, copies, checks and prunes a repository in S3', { tags: ['extended'] }, async () => {
    const store = await startTestStore({ address: '127.0.0.1', bucket: 'backups' });
    onTestFinished(store.stop);
    const settings = { bucket: 'backups', region: 'us-east-1', pathStyle: true, caPem: null, bytesPerSecond: 0 };
    const destination = { kind: 's3', prefix: 'vms/default', ...store, ...settings } as const;
    const repository = { destination, password };
    const node = startNode();
    await Promise.all([node.init(destination), node.init(local)]);
    const { snapshotId, treeId } = await node.backUp(destination);
    expect(await node.call(repositoryCalls.snapshots, { repository })).toEqual({
      snapshots: [{ id: snapshotId, treeId, hostname: 'web', tags: ['nightly'], timeMs: 1_000 }],
      next: null,
    });
    expect(await node.hashDump(destination, snapshotId)).toBe(computeId(disk));
    const copy = await node.call(repositoryCalls.copy, {
      from: repository,
      to: { destination: local, password },
      snapshotId,
    });
    expect(await node.hashDump(local, copy.id)).toBe(computeId(disk));
    expect(await node.call(repositoryCalls.check, { repository, readData: true })).toMatchObject({ isIntact: true });
    const env = { AWS_ACCESS_KEY_ID: store.accessKeyId, AWS_SECRET_ACCESS_KEY: store.secretAccessKey };
    const stock = { path: `s3:${store.endpoint}/backups/vms/default`, password, env };
    const dumped = await runStockRestic(stock, ['--no-lock', 'dump', 'latest', '/disk0.raw']);
    expect(computeId(dumped)).toBe(computeId(disk));

    store.failWrites({ status: 403, code: 'AccessDenied' });
    expect(await node.hashDump(destination, snapshotId)).toBe(computeId(disk));
    store.failWrites(null);

    await node.call(repositoryCalls.forget, { repository, snapshotIds: [snapshotId] });
    await expect(node.hashDump(destination, snapshotId)).rejects.toMatchObject({ code: 'NOT_FOUND' });
    expect(await node.call(repositoryCalls.prune, { repository })).toMatchObject({ sizeBytes: 0 });
    store.failWrites({ status: 507, code: 'XMinioStorageFull' });
    await expect(node.backUp(destination)).rejects.toMatchObject({ code: 'OBJECT_STORE_FULL' });
  });

  it.each([
    { route: 'directly', transferPorts: undefined },
    { route: 'through a replica', transferPorts: '' },
  ])('writes to and restores from another node $route', async ({ transferPorts }) => {
    const { client, server, grant } = await startTwoNodes(transferPorts);
    const { snapshotId } = await grant('append', client.backUp);
    expect(await grant('read', (destination) => client.hashDump(destination, snapshotId))).toBe(computeId(disk));
    expect(server.getLinkBytes() > disk.length).toBe(transferPorts === '');
    await runStockRestic({ path: server.path, password }, ['check', '--read-data']);
  });

  it('lets another node only append, and only while its job runs', async () => {
    const { client, server, grant } = await startTwoNodes();
    await expect(grant('read', client.backUp)).rejects.toMatchObject(forbidden);
    const snapshot = { type: 'snapshots', name: (await server.backUp(local)).snapshotId } as const;
    const content = Buffer.from('other');
    const expired = await grant('append', async (destination) => {
      const channel = destination.kind === 'node' ? destination.channel : '';
      const backend = createRestBackend('test', () => client.context.channels.connect(channel, signal));
      onTestFinished(backend.close);
      await expect(backend.remove(snapshot, signal)).rejects.toMatchObject(forbidden);
      await expect(backend.remove({ type: 'locks', name: '../config' }, signal)).rejects.toMatchObject(forbidden);
      const name = computeId(content);
      for (const file of [snapshot, CONFIG_FILE, { type: 'keys', name }, { type: 'quorate', name }] as const)
        await expect(backend.save(file, content, signal)).rejects.toMatchObject(forbidden);
      return backend;
    });
    await expect.poll(() => expired.load(snapshot, signal).catch(() => 'rejected')).toBe('rejected');
  });

  it('continues a backup after the other node has reconnected', async () => {
    const { client, server, grant } = await startTwoNodes();
    const reconnect = vi.fn().mockImplementationOnce(server.reconnect);
    const { snapshotId } = await grant('append', (destination) =>
      client.repositories.write({ destination, password, onOutage: reconnect }, signal, async (writer) => {
        await server.disconnect();
        await writer.addFile('disk0.raw', disk);
        return writer.commit({ hostname: 'web', tags: [], timeMs: 1_000 });
      }),
    );
    expect(reconnect).toHaveBeenLastCalledWith(null);
    expect(await server.hashDump(local, snapshotId)).toBe(computeId(disk));
  });

  it('removes its lock from another node when a backup is canceled', async () => {
    const { client, server, grant } = await startTwoNodes();
    const controller = new AbortController();
    const canceled = grant('append', (destination) =>
      client.repositories.write({ destination, password }, controller.signal, (writer) => {
        controller.abort(new Error('canceled'));
        return writer.addFile('disk0.raw', disk);
      }),
    );
    await expect(canceled).rejects.toThrow('canceled');
    expect(readdirSync(join(server.path, 'locks'))).toEqual([]);
  });
});
