// Tests which hosts get a repository's secrets, and when a node loses its access.
import { PassThrough } from 'node:stream';
import { AppError } from '@quorate/core/errors/app-error';
import { repositoryCalls, repositoryStreams } from '@quorate/core/vm-backups/repository-calls';
import { createLatch } from '@quorate/kit/abort';
import { describe, expect, it, vi } from 'vitest';
import type { StoredVmBackup } from '../resources/definitions/vm-backup';
import { watchVmOnNode } from './access-watch';
import type { BackupsDeps } from './deps';
import { planWriteTask, withNodeAccess } from './node-access';
import { listReaderNodes } from './reader-nodes';
import type { OpenRepository } from './repositories';
import { createRepositoryLinks } from './repository-links';
import { createFakeCaches } from './testing/fake-caches';
import { THIS_REPLICA } from './trusted-hosts/choose-host';

const READY_NODE = { state: 'ready', isAlive: true, qemuVersion: '7.2.22' };
const { signal } = new AbortController();
const password = 'p'.repeat(64);
const pool = { name: 'local', type: 'dir', path: null } as const;
const destination = { kind: 'pool', pool, name: 'default', storageNode: 'storage' } as const;
const repository = { destination, password, repositoryId: 'id' };
const task = { kind: 'read', snapshot: { snapshotId: 'a'.repeat(64), treeId: 'b'.repeat(64) } } as const;
const LOST_ACCESS = { code: 'CONFLICT', data: { isFinal: false } };

/** Returns the links, and everything that was sent to each node. */
const createLinks = () => {
  const sent: Record<string, string> = {};
  const record = ({ node }: { readonly node: string }, input: unknown): void => {
    sent[node] = `${sent[node] ?? ''}${JSON.stringify(input)}`;
  };
  const links = {
    call: async (to: { readonly node: string }, input: unknown) => record(to, input),
    open: async (to: { readonly node: string }, input: unknown) => {
      record(to, input);
      return new PassThrough();
    },
  };
  const deps = { links, nodes: async () => [{ name: 'storage', isReplica: false }], findPassword: async () => null };
  return { sent, links: createRepositoryLinks(deps as unknown as Parameters<typeof createRepositoryLinks>[0]) };
};

describe('the links of the backup service', () => {
  it('run no prune on an untrusted node', async () => {
    const { links, sent } = createLinks();
    const pruning = links.call({ node: 'storage', call: repositoryCalls.prune }, { repository }, { signal });
    await expect(pruning).rejects.toMatchObject({ code: 'FORBIDDEN' });
    expect(sent).toEqual({});
  });

  it('cancel a prune and its grant when the node loses its trust', async () => {
    const { deps, change, countListeners } = createFakeCaches({ trusted: ['other'] });
    const grant = new PassThrough();
    const started = createLatch<AbortSignal>();
    const links = {
      open: async (to: { readonly stream: unknown }) =>
        to.stream === repositoryStreams.grant ? grant : new PassThrough(),
      call: async (to: { readonly call: unknown }, _input: unknown, options: { readonly signal: AbortSignal }) => {
        if (to.call !== repositoryCalls.prune) return {};
        started.resolve(options.signal);
        return createLatch().wait(options.signal);
      },
    };
    const { call } = createRepositoryLinks({ ...deps, links: links as never, findPassword: async () => null });
    const pruning = call({ node: 'other', call: repositoryCalls.prune }, { repository }, { signal });
    const failure = expect(pruning).rejects.toMatchObject(LOST_ACCESS);
    const pruneSignal = await started.wait(signal);
    await change({ trusted: [] });
    expect([pruneSignal.aborted, grant.writableEnded, countListeners()]).toEqual([true, true, 0]);
    await failure;
  });

  it('give no password to the node that only stores a repository', async () => {
    const { links, sent } = createLinks();
    await links.call({ node: THIS_REPLICA, call: repositoryCalls.prune }, { repository }, { signal });
    await links.call(
      { node: THIS_REPLICA, call: repositoryCalls.removeSideFiles },
      { destination, names: ['m'] },
      { signal },
    );
    expect(sent[THIS_REPLICA]).toContain(password);
    expect(sent['storage']).toContain('"names":["m"]');
    expect(sent['storage']).not.toContain(password);
  });
});

describe('the nodes that may verify or browse a backup', () => {
  it.each([
    ['are the trusted nodes and the node of the VM', ['shop'], ['own', 'replica']],
    ['are only trusted nodes if the VM is deleted', [], ['replica']],
    ['are only trusted nodes if the VM is in another project', ['blog'], ['replica']],
  ])('%s', async (_title, projects, expected) => {
    const nodes = ['other', 'own', 'replica'].map((name) => ({ ...READY_NODE, name, isReplica: name === 'replica' }));
    const find = () => projects.map((project) => ({ value: { node: 'own', spec: { project } } }));
    const deps = { nodes: async () => nodes, vms: { read: async () => ({ find }) } } as unknown as BackupsDeps;
    const found = await listReaderNodes(deps, { vm: { id: 'id', project: 'shop' } } as StoredVmBackup, signal);
    expect(found.nodes.map(({ name }) => name)).toEqual(expected);
  });
});

describe('the access to a repository in a bucket', () => {
  /** The repository was opened while the node `other` was trusted. */
  const setUp = (node: string, trusted: string[]) => {
    const { deps: caches, change } = createFakeCaches({ trusted });
    const open = vi.fn(async () => new PassThrough());
    const deps = {
      ...caches,
      clock: { sleep: (_ms: number, sleepSignal: AbortSignal) => createLatch().wait(sleepSignal) },
      clusterKey: () => ({ cipher: { decrypt: (text: string) => text } }),
      repositories: { get: async () => ({ value: { project: 'shop', password } }) },
      links: { open, call: async () => ({}) },
    } as unknown as BackupsDeps;
    const opened = { destination: { kind: 's3' }, node: 'other', directNodes: ['other'] } as unknown as OpenRepository;
    const request = { repository: opened, node, task, run: { signal, log: vi.fn() } } as const;
    const use = vi.fn((_access: unknown, useSignal: AbortSignal) => createLatch().wait(useSignal));
    return { change, open, use, result: withNodeAccess(deps, request, use) };
  };

  it.each(['other', 'own'])('ends for %s when the host with the key loses its trust', async (node) => {
    const { change, use, result } = setUp(node, ['other']);
    const failure = expect(result).rejects.toMatchObject(LOST_ACCESS);
    await vi.waitFor(() => expect(use).toHaveBeenCalled());
    await change({ trusted: [] });
    await failure;
  });

  it.each(['other', 'own'])('sends no key for %s if the trust ended while the job was waiting', async (node) => {
    const { open, use, result } = setUp(node, []);
    await expect(result).rejects.toMatchObject(LOST_ACCESS);
    expect([open.mock.calls, use.mock.calls]).toEqual([[], []]);
  });
});

describe('a node that is not trusted', () => {
  /** Runs a task on the node `own`, and returns everything that was sent to each host. */
  const runTask = async (opened: Partial<OpenRepository>, quorateVersion = '0.7.0') => {
    const { links, sent } = createLinks();
    const { deps: caches } = createFakeCaches();
    const deps = {
      ...caches,
      nodeCache: { ...caches.nodeCache, get: (name: string) => ({ ...caches.nodeCache.get(name), quorateVersion }) },
      clock: { sleep: (_ms: number, sleepSignal: AbortSignal) => createLatch().wait(sleepSignal) },
      clusterKey: () => ({ cipher: { decrypt: (text: string) => text } }),
      repositories: { get: async () => ({ value: { project: 'shop', password } }) },
      links,
    } as unknown as BackupsDeps;
    const run = { signal, log: vi.fn() };
    const request = { repository: { node: 'replica', ...opened } as OpenRepository, node: 'own', task, run };
    return { access: await withNodeAccess(deps, request, async (access) => access), sent };
  };
  const inPool = { kind: 'pool', pool, name: 'default' } as const;

  it.each<[string, object]>([
    ['the object store', { destination: { kind: 's3', secretAccessKey: password }, directNodes: ['replica'] }],
    ['the pool of a trusted host', { destination: inPool, directNodes: ['replica'] }],
    ['a pool that it shares', { destination: inPool, directNodes: ['own', 'replica'] }],
    ['its own pool', { destination: { ...inPool, storageNode: 'own' }, directNodes: ['own'] }],
  ])('gets no secret of a repository in %s', async (_title, opened) => {
    const { access, sent } = await runTask(opened);
    expect(access).toMatchObject({ destination: { kind: 'node' }, password: null });
    expect(`${sent['own']}${JSON.stringify(access)}`).not.toContain(password);
    expect(sent['replica']).toContain(JSON.stringify(task));
  });

  it('gets no access by reporting an older version', async () => {
    const running = runTask({ destination: inPool, directNodes: ['replica'] }, '0.6.0');
    await expect(running).rejects.toMatchObject({ ...LOST_ACCESS, message: expect.stringContaining('own runs 0.6.0') });
  });

  it("can build only on its VM's complete backups in the same repository", async () => {
    const entries = [
      { snapshotId: 'kept', phase: 'kept', repository: 'id' },
      { snapshotId: 'claimed', phase: 'creating', repository: 'id' },
      { snapshotId: 'copy', phase: 'kept', repository: 'other' },
    ].map((entry, index) => ({ ...entry, name: entry.snapshotId, fence: String(index), takenAtMs: index }));
    const listSeries = vi.fn(async () => entries);
    const request = { spec: { id: 'vm', project: 'shop', disks: [] }, repositoryId: 'id' };
    const planned = await planWriteTask({ index: { listSeries } } as never, request as never, signal);
    expect(listSeries).toHaveBeenCalledWith({ vmId: 'vm', project: 'shop' }, signal);
    expect(planned.parentIds).toEqual(['kept']);
  });
});

describe("a node's access for a backup", () => {
  it('gets the current password if the record has an outdated one', async () => {
    const value = { project: 'shop', password: 'old' };
    const correctRecord = async () => {
      value.password = 'new';
      return { snapshots: [], next: null };
    };
    const deps = {
      ...createFakeCaches().deps,
      clusterKey: () => ({ cipher: { decrypt: (text: string) => text } }),
      repositories: { get: async () => ({ value }) },
      links: { call: correctRecord },
    } as unknown as BackupsDeps;
    const opened = { destination, directNodes: ['replica'] } as unknown as OpenRepository;
    const request = { repository: opened, node: 'replica', task, run: { signal, log: vi.fn() } } as const;
    const accepted = await withNodeAccess(deps, request, async (access) => {
      if (access.password === 'new') return access.password;
      throw new AppError('REPOSITORY_PASSWORD_INVALID', { message: 'the password is wrong' });
    });
    expect(accepted).toBe('new');
  });

  it('ends when another node gets the VM', async () => {
    const vm = { value: { node: 'n1' } };
    const listeners: (() => void)[] = [];
    const subscribe = (listener: () => void) => {
      listeners.push(listener);
      return () => undefined;
    };
    const deps = { vms: { cache: { find: () => [vm] }, subscribe } } as unknown as BackupsDeps;
    const access = new AbortController();
    watchVmOnNode(deps, { vmId: 'id', node: 'n1' }, access);
    expect(access.signal.aborted).toBe(false);
    vm.value.node = 'n2';
    for (const listener of listeners) listener();
    await vi.waitFor(() => expect(access.signal.reason).toMatchObject({ code: 'CONFLICT' }));
  });
});
