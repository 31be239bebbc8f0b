// Tests what a hostile node can do with the access that it gets for a job, and how trusted hosts reach a repository.
import { randomBytes } from 'node:crypto';
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { imageBackupStreams } from '@quorate/core/vm-backups/image-backup-calls';
import { type RepositoryDestination, repositoryCalls } from '@quorate/core/vm-backups/repository-calls';
import { startTestStore } from '@quorate/host/testing/test-store';
import { systemClock as clock } from '@quorate/kit/clock';
import { DIRECT } from '@quorate/kit/proxy-settings';
import { createTestPass } from '@quorate/kit/testing/test-pass';
import { CONFIG_FILE, listIds } from '@quorate/restic/backend';
import { computeId } from '@quorate/restic/crypto';
import { acquireLock } from '@quorate/restic/lock';
import { encodeJson, openRepository } from '@quorate/restic/repository';
import { createRestBackend } from '@quorate/restic/rest-backend';
import { describe, expect, it, onTestFinished } from 'vitest';
import { withNodeChannel } from '../client/node-channel';
import { withRemoteRepository } from '../client/remote-repository';
import { openRemoteObject } from '../pools/remote-object';
import { createPoolService } from '../pools/service';
import { linkInMemory, socketPair } from '../testing/link-in-memory';
import { createRepositoryService } from './service';
import { serveRepositories } from './standalone';

type RemoteObject = ReturnType<typeof openRemoteObject>;

const { signal } = new AbortController();
const password = randomBytes(32).toString('hex');
const pool = { kind: 'pool', pool: { name: 'local', type: 'dir', path: null }, name: 'default' } as const;
const forbidden = { code: 'FORBIDDEN' };

/** Starts the node `n1`, the host `replica` without an agent, and a bucket. */
const startHosts = async () => {
  const node = linkInMemory();
  onTestFinished(node.close);
  const repositories = createRepositoryService(node.context, { pools: createPoolService(node.context) });
  const [near, far] = socketPair();
  const settings = { dir: node.context.dir, searchPath: '', host: '127.0.0.1', transferPorts: '61000-61099' };
  serveRepositories(far, settings, DIRECT);
  const hostWire = node.replica.attach('replica', near);
  onTestFinished(hostWire.close);
  const store = await startTestStore({ address: '127.0.0.1', bucket: 'backups' });
  onTestFinished(store.stop);
  const { endpoint, accessKeyId, secretAccessKey } = store;
  const options = { bucket: 'backups', region: 'us-east-1', pathStyle: true, caPem: null, bytesPerSecond: 0 };
  return { node, repositories, hostWire, bucket: { endpoint, accessKeyId, secretAccessKey, ...options } };
};

const startWithRepository = async () => {
  const hosts = await startHosts();
  const { links, context } = hosts.node;
  const destination = { kind: 's3', prefix: 'vms/default', ...hosts.bucket } as const;
  const repository = { destination, password };
  await links.call({ node: 'replica', call: repositoryCalls.init }, { repository, create: true }, { signal });
  const open = (granted: RepositoryDestination) => {
    const channel = granted.kind === 'node' ? granted.channel : '';
    const backend = createRestBackend('test', () => context.channels.connect(channel, context.signal));
    onTestFinished(backend.close);
    return openRepository({ backend, password, clock, signal: context.signal });
  };
  const route = { client: 'n1', server: 'replica', destination, permission: 'append', signal } as const;
  const grant = <T>(use: (granted: RepositoryDestination) => Promise<T>) => withRemoteRepository(links, route, use);
  return { ...hosts, repository, open, grant };
};

describe('a node that writes to a bucket', () => {
  it('gets no key, and can neither delete nor replace anything', async () => {
    const { repositories, bucket, open, grant } = await startWithRepository();
    await grant(async (destination) => {
      expect(JSON.stringify(destination)).not.toContain(bucket.secretAccessKey);
      await repositories.write({ destination, password }, signal, async (writer) => {
        await writer.addFile('disk0.raw', randomBytes(4_096));
        return writer.commit({ hostname: 'web', tags: [], timeMs: 1_000 });
      });
      const { backend } = await open(destination);
      const content = Buffer.from('forged');
      for (const type of ['data', 'index', 'snapshots', 'keys'] as const) {
        const [name = 'missing'] = await listIds(backend, type, signal);
        await expect(backend.remove({ type, name }, signal)).rejects.toMatchObject(forbidden);
        await expect(backend.save({ type, name }, content, signal)).rejects.toMatchObject(forbidden);
        expect(await listIds(backend, type, signal)).toContain(name);
      }
      const name = computeId(content);
      for (const file of [CONFIG_FILE, { type: 'keys', name }, { type: 'quorate', name: `manifest-${name}` }] as const)
        await expect(backend.save(file, content, signal)).rejects.toMatchObject(forbidden);
      await expect(backend.list('quorate', signal)).rejects.toMatchObject(forbidden);
    });
  });

  it("cannot remove or adopt another job's lock, and leaves no lock when its job ends", async () => {
    const { open, grant } = await startWithRepository();
    await grant(async (first) => {
      const { backend: own } = await open(first);
      const content = Buffer.from('a lock');
      const file = { type: 'locks', name: computeId(content) } as const;
      await own.save(file, content, signal);
      await grant(async (second) => {
        const { backend } = await open(second);
        // Uploading the lock again does not make this job its owner.
        await backend.save(file, content, signal);
        await expect(backend.remove(file, signal)).rejects.toMatchObject(forbidden);
        await backend.save({ type: 'locks', name: computeId(Buffer.from('left')) }, Buffer.from('left'), signal);
      });
      await expect.poll(() => listIds(own, 'locks', signal)).toEqual([file.name]);
      await own.remove(file, signal);
      expect(await listIds(own, 'locks', signal)).toEqual([]);
    });
  });

  it('waits until a trusted host has removed a stale exclusive lock', async () => {
    const { node, repository, open, grant } = await startWithRepository();
    await grant(async (crashed) => {
      const { backend, key } = await open(crashed);
      const content = await encodeJson(key, { time: '2020-01-01T00:00:00Z', exclusive: true, hostname: 'old', pid: 1 });
      await backend.save({ type: 'locks', name: computeId(content) }, content, signal);
      await grant(async (destination) => {
        const locking = acquireLock(await open(destination), 'shared');
        await node.links.call({ node: 'replica', call: repositoryCalls.removeStaleLocks }, { repository }, { signal });
        await (await locking).release();
      });
    });
  });

  it('loses its access when the replica dies', async () => {
    const { hostWire, open, grant } = await startWithRepository();
    await grant(async (destination) => {
      const { backend } = await open(destination);
      hostWire.close();
      await expect.poll(() => backend.load(CONFIG_FILE, signal).catch(() => 'rejected')).toBe('rejected');
    });
  });
});

describe('a trusted host', () => {
  it("creates a repository in another node's pool, and changes its password", async () => {
    const { links, context } = (await startHosts()).node;
    const route = { client: 'replica', server: 'n1', destination: pool, permission: 'admin', signal } as const;
    await withRemoteRepository(links, route, async (destination) => {
      const node = 'replica';
      const options = { signal };
      const old = { destination, password };
      const changed = { destination, password: 'n'.repeat(64) };
      const isValid = async (repository: typeof old) =>
        (await links.call({ node, call: repositoryCalls.testPassword }, { repository }, options)).isValid;
      await links.call({ node, call: repositoryCalls.init }, { repository: old, create: true }, options);
      const addition = { repository: old, password: changed.password };
      for (const _attempt of [1, 2]) await links.call({ node, call: repositoryCalls.addPassword }, addition, options);
      expect([await isValid(old), await isValid(changed)]).toEqual([true, true]);
      await links.call({ node, call: repositoryCalls.removeOtherPasswords }, { repository: changed }, options);
      expect([await isValid(old), await isValid(changed)]).toEqual([false, true]);
    });
    expect(readdirSync(join(context.dir, 'pools/local/restic/default/keys'))).toHaveLength(1);
  });

  it("transfers one object for a node, and reports the object store's errors", async () => {
    const { node, bucket } = await startHosts();
    const withObject = <T>(direction: 'upload' | 'download', use: (store: RemoteObject) => Promise<T>) => {
      const input = { bucket, key: 'images/golden', direction };
      const grant = { client: 'n1', server: 'replica', stream: imageBackupStreams.object, input, signal };
      return withNodeChannel(node.links, grant, ({ id }) =>
        use(openRemoteObject(() => node.context.channels.connect(id, signal))),
      );
    };
    const content = randomBytes(3 * 2 ** 20);
    const options = { pace: async () => undefined, signal: createTestPass(signal) };
    const upload = (sizeBytes: number) =>
      withObject('upload', (store) => store.putStream('', { content: Readable.from([content]), sizeBytes }, options));
    const download = () => withObject('download', (store) => buffer(store.get('', signal)));
    await expect(upload(content.length + 1)).rejects.toMatchObject({ code: 'FILE_CORRUPT' });
    await expect(download()).rejects.toMatchObject({ code: 'NOT_FOUND' });
    await upload(content.length);
    expect(computeId(await download())).toBe(computeId(content));
  });
});
