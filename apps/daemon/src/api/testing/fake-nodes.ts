import { type Node, nodeKind } from '@quorate/core/api/nodes';
import { AppError } from '@quorate/core/errors/app-error';
import { QUORATE_VERSION } from '@quorate/core/version';
import { downtimeError, listDowntime, listUnconfirmed } from '@quorate/core/vms/downtime';
import type { ApiServices } from '../../platform/rpc/services';
import { type AddTask, fakeOperations } from './fake-operations';
import { listFakeVmsOn, planFakeMigration } from './fake-placement';
import { buildResource, createFakeResources } from './fake-resources';

const GIB = 1024 ** 3;

const buildNode = (name: string, overrides: Partial<Node['status']> = {}): Node =>
  buildResource(
    nodeKind,
    { name },
    {
      spec: {},
      status: {
        state: 'ready',
        isAlive: true,
        since: new Date(Date.now() - 3_600_000).toISOString(),
        isReplica: true,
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
      },
    },
  );

/**
 * Creates an in-memory nodes service with three replicas. `hasSampleData` adds VM usage and an unreachable fourth node.
 * A drain migrates the VMs of `vms`.
 */
export const fakeNodes = (
  hasSampleData = false,
  vms?: ApiServices['vms'],
  addTask: AddTask = fakeOperations().add,
): ApiServices['nodes'] => {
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
  const { service, get, set } = createFakeResources(nodeKind, { initial: initialNodes });
  const setState = (name: string, getState: (status: Node['status']) => Node['status']['state']): Node => {
    const node = get(name);
    set(name, { ...node, status: { ...node.status, state: getState(node.status) } });
    return get(name);
  };
  const planDrain = async (name: string) => ({
    vms: (vms ? await listFakeVmsOn(vms, name) : []).map((vm) => ({
      ...planFakeMigration(vm),
      isRunning: vm.status.pid !== null,
      isBusy: false,
    })),
  });
  return {
    ...service,
    planDrain,
    readLog: async (name, { after }) => {
      if (!initialNodes.some(({ metadata }) => metadata.name === name)) return null;
      const line = {
        id: '1',
        at: new Date().toISOString(),
        level: 'info',
        message: 'ready',
        facts: `name=${name}`,
      } as const;
      return { lines: after === undefined ? [line] : [], cursor: '1', hasGap: false };
    },
    drain: async ({ name, allowDowntime, liveOnly, confirmed = [] }, mutation) => {
      const plan = (await planDrain(name)).vms;
      const unconfirmed = listUnconfirmed(plan, allowDowntime ? listDowntime(plan) : confirmed);
      if (unconfirmed.length > 0 && !liveOnly) throw downtimeError(unconfirmed);
      const moving = plan.filter((vm) => !unconfirmed.includes(vm));
      await Promise.all(
        moving.flatMap((vm) => vms?.migrate({ name: vm.name, node: vm.to, allowDowntime: true }, mutation) ?? []),
      );
      setState(name, () => 'maintenance');
      const drain = { kind: 'node.drain', title: `Drain of ${name}`, group: 'vms' } as const;
      if (unconfirmed.length === 0) return addTask(drain);
      const message = `these VMs remain on node ${name}: ${unconfirmed.map((vm) => vm.name).join('; ')}`;
      return addTask({
        ...drain,
        state: 'failed',
        failure: { code: 'DRAIN_INCOMPLETE', message, hint: null, log: '' },
      });
    },
    cordon: async (name) => setState(name, ({ state }) => (state === 'ready' ? 'cordoned' : state)),
    uncordon: async (name) => setState(name, ({ isAlive }) => (isAlive ? 'ready' : 'not-ready')),
    setTrust: async ({ name, trusted }) => {
      const node = get(name);
      set(name, { ...node, status: { ...node.status, isTrusted: trusted || undefined } });
      return get(name);
    },
    delete: async (input, mutation) => {
      const { name, force, confirm } = input;
      if (force && confirm !== name)
        throw new AppError('CONFIRMATION_REQUIRED', {
          message: `deleting node ${name} removes its VMs from the cluster, and requires confirmation`,
        });
      if (get(name).status.used.vms > 0 && !force)
        throw new AppError('IN_USE', { message: `node ${name} still has VMs` });
      return { ...(await service.delete(input, mutation)), removedVms: [] };
    },
  };
};
