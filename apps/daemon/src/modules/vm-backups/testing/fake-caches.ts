import type { BackupsDeps } from '../deps';

const READY_NODE = { state: 'ready', isAlive: true, qemuVersion: '7.2.22', capabilities: ['libguestfs'] };

/** `vmNode` is null if the VM is deleted. */
export type FakeCluster = { nodes: string[]; trusted: string[]; vmNode: string | null; project: string };

/** Fakes the caches of the nodes and of one VM. The node `replica` is always trusted, and `own` has the VM at first. */
export const createFakeCaches = (initial: Partial<FakeCluster> = {}) => {
  const nodes = ['other', 'own', 'replica'];
  const state: FakeCluster = { nodes, trusted: [], vmNode: 'own', project: 'default', ...initial };
  const listeners = { nodes: new Set<() => void>(), vms: new Set<() => void>() };
  const subscribeTo = (set: Set<() => void>) => (listener: () => void) => {
    set.add(listener);
    return () => void set.delete(listener);
  };
  const listNodes = () =>
    state.nodes.map((name) => ({
      ...READY_NODE,
      name,
      isReplica: name === 'replica',
      isTrusted: state.trusted.includes(name),
    }));
  const find = () =>
    state.vmNode === null ? [] : [{ value: { node: state.vmNode, spec: { project: state.project } } }];
  const get = (name: string) => listNodes().find((node) => node.name === name);
  const deps = {
    nodes: async () => listNodes(),
    nodeCache: { get, subscribe: subscribeTo(listeners.nodes) },
    vms: { cache: { find }, read: async () => ({ find }), subscribe: subscribeTo(listeners.vms) },
  } as unknown as Pick<BackupsDeps, 'nodes' | 'nodeCache' | 'vms'>;
  /** Applies a change of the nodes or of the VM, and resolves when the watchers have evaluated it. */
  const change = async (update: Partial<FakeCluster>): Promise<void> => {
    Object.assign(state, update);
    for (const listener of 'nodes' in update || 'trusted' in update ? listeners.nodes : listeners.vms) listener();
    await new Promise((resolve) => setImmediate(resolve));
  };
  return { deps, change, countListeners: () => listeners.nodes.size + listeners.vms.size };
};
