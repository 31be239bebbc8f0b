import type { NodeVerdict } from '@quorate/core/api/placement';
import type { Vm } from '@quorate/core/api/vms';
import { toBytes } from '@quorate/core/resources/size';
import type { ApiServices } from '../../platform/rpc/services';

const NODES = ['quorate-0', 'quorate-1', 'quorate-2'];
const otherNodes = (node: string): string[] => NODES.filter((name) => name !== node);

/** Fakes the scheduler's queries for three nodes. For each VM, the first other node is suitable and the last is full. */
export const fakePlacement = (
  list: () => readonly Vm[],
  get: (name: string) => Vm,
): Pick<ApiServices['vms'], 'explain' | 'planRebalance' | 'simulateFailure'> => ({
  explain: async (name) => {
    const { node } = get(name).status;
    const [suitable = '', full = ''] = otherNodes(node);
    const nodes: NodeVerdict[] = [
      { node, verdict: 'chosen', rank: 1, reasons: ['12% of the memory is allocated, including this VM'] },
      { node: suitable, verdict: 'suitable', rank: 2, reasons: ['40% of the memory is allocated, including this VM'] },
      { node: full, verdict: 'rejected', rank: null, reasons: [`${full} has 0 MiB of unallocated memory`] },
    ];
    return { name, node, nodes };
  },
  planRebalance: async ({ maxMigrations }) => ({
    migrations: list()
      .filter(({ status }) => status.node === 'quorate-0')
      .slice(0, maxMigrations)
      .map(({ metadata, spec, status }) => ({
        name: metadata.fullName,
        from: status.node,
        to: 'quorate-1',
        memoryBytes: toBytes(spec.memory),
        reason: 'it is full',
      })),
    nodes: [],
    unresolved: [],
    isTruncated: false,
  }),
  simulateFailure: async ({ nodes, replicas, isQuorumLost }) => {
    const failed = NODES.filter((name) => nodes.includes(name) || replicas.includes(name));
    const survivor = isQuorumLost ? null : (NODES.find((name) => !failed.includes(name)) ?? null);
    const vms = list()
      .filter(({ status: { node, pid } }) => pid !== null && failed.includes(node))
      .map(({ metadata, spec: { ha }, status: { node } }) => ({
        name: metadata.fullName,
        node,
        ha,
        restartsOn: ha ? survivor : null,
        problem: ha && survivor === null ? 'no node can run the VM' : null,
      }));
    return {
      nodes: failed.map((name) => ({ name, isReplica: true })),
      vms,
      canRestartAllHaVms: vms.every(({ problem }) => problem === null),
    };
  },
});
