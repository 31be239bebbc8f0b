import type { Node } from '@quorate/core/api/nodes';
import { filterBySearch } from '@quorate/core/api/search';
import { AppError } from '@quorate/core/errors/app-error';
import { QUORATE_VERSION } from '@quorate/core/version';
import type { ApiServices } from '../../platform/rpc/services';

const GIB = 1024 ** 3;

const buildNode = (name: string, overrides: Partial<Node> = {}): Node => ({
  name,
  state: 'ready',
  isAlive: true,
  since: new Date(Date.now() - 3_600_000).toISOString(),
  isReplica: true,
  labels: {},
  description: '',
  joinedAt: new Date(Date.now() - 86_400_000).toISOString(),
  cpus: 8,
  memoryBytes: 32 * GIB,
  arch: 'x64',
  accel: 'kvm',
  qemuVersion: '7.2.22',
  quorateVersion: QUORATE_VERSION,
  freeDiskBytes: 410 * GIB,
  freeMemoryBytes: 24 * GIB,
  used: { vms: 0, cpus: 0, memoryBytes: 0 },
  pools: ['local'],
  networks: ['default'],
  network: { mode: 'kernel', missing: [], problems: [] },
  ...overrides,
});

/**
 * Creates an in-memory nodes service with three replicas. `hasSampleData` adds VM usage and an unreachable fourth node.
 */
export const fakeNodes = (hasSampleData = false): ApiServices['nodes'] => {
  const used = hasSampleData ? { used: { vms: 2, cpus: 3, memoryBytes: 6 * GIB } } : {};
  const unreachable = {
    state: 'not-ready',
    isAlive: false,
    isReplica: false,
    accel: 'tcg',
    freeDiskBytes: null,
    freeMemoryBytes: null,
  } as const;
  const initialNodes = [
    buildNode('quorate-0', used),
    buildNode('quorate-1', used),
    buildNode('quorate-2'),
    ...(hasSampleData ? [buildNode('rack-4', unreachable)] : []),
  ];
  const nodes = new Map(initialNodes.map((node) => [node.name, node]));
  const get = (name: string): Node => {
    const node = nodes.get(name);
    if (node === undefined) throw new AppError('NOT_FOUND', { message: `node ${name} does not exist` });
    return node;
  };
  const setState = (name: string, state: Node['state']): Node =>
    nodes.set(name, { ...get(name), state }).get(name) ?? get(name);
  return {
    list: async ({ search }) => ({
      nodes: [...filterBySearch([...nodes.values()], search, ({ name, state }) => [name, state])],
    }),
    get: async (name) => get(name),
    drain: async (name) => ({ node: setState(name, 'maintenance'), tasks: [] }),
    cordon: async (name) => setState(name, get(name).state === 'ready' ? 'cordoned' : get(name).state),
    uncordon: async (name) => setState(name, get(name).isAlive ? 'ready' : 'not-ready'),
    remove: async ({ name, force, confirm }) => {
      if (force && confirm !== name)
        throw new AppError('CONFIRMATION_REQUIRED', {
          message: `deleting node ${name} removes its VMs from the cluster, and requires confirmation`,
        });
      if (get(name).used.vms > 0 && !force) throw new AppError('IN_USE', { message: `node ${name} still has VMs` });
      nodes.delete(name);
      return { name, forgotten: [] };
    },
  };
};
