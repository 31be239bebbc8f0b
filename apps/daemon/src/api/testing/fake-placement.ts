import type { NodeVerdict } from '@quorate/core/api/placement';
import { ListVmsInputSchema, type Vm } from '@quorate/core/api/vms';
import { toBytes } from '@quorate/core/resources/size';
import type { PlannedMigration } from '@quorate/core/vms/downtime';
import type { ApiServices } from '../../platform/rpc/services';

const NODES = ['quorate-0', 'quorate-1', 'quorate-2'];
const otherNodes = (node: string): string[] => NODES.filter((name) => name !== node);

/** Plans a migration in which only pending changes require a restart. */
export const planFakeMigration = ({ metadata, status }: Vm, node?: string): PlannedMigration & { to: string } => {
  const to = node ?? (status.node === 'quorate-1' ? 'quorate-2' : 'quorate-1');
  const route = { name: metadata.fullName, from: status.node, to };
  if (status.pid === null) return { ...route, method: 'offline', reason: null };
  return status.isRestartNeeded
    ? { ...route, method: 'restart', reason: 'the VM has configuration changes that require a restart' }
    : { ...route, method: 'live', reason: null };
};

/** Lists the VMs that a fake VM service has on a node. */
export const listFakeVmsOn = async (vms: ApiServices['vms'], node: string): Promise<Vm[]> =>
  (await vms.list(ListVmsInputSchema.parse({ node }), new AbortController().signal)).items;

/** Returns the function that lists the running VMs of a host for `fakeDuties`. */
export const listFakeHostedVms = (vms: ApiServices['vms']) => async (host: string) =>
  (await listFakeVmsOn(vms, host))
    .filter(({ status }) => status.pid !== null)
    .map(({ metadata, spec }) => ({ name: metadata.fullName, ha: spec.ha, isStale: false }));

/** Fakes the scheduler's queries for three nodes. For each VM, the first other node is suitable and the last is full. */
export const fakePlacement = (
  list: () => readonly Vm[],
  get: (name: string) => Vm,
): Pick<ApiServices['vms'], 'explain' | 'planMigration' | 'planRebalance' | 'simulateFailure'> => ({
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
  planMigration: async ({ name, node }) => planFakeMigration(get(name), node),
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
        method: 'live' as const,
        methodReason: null,
      })),
    skipped: [],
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
