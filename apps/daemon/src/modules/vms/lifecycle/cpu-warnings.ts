import type { Warning } from '@quorate/core/api/warnings';
import type { NodeInfo } from '@quorate/core/nodes/node';

/** Warns if a VM has more vCPUs than its node has CPUs. The message omits the node's size, because members read it. */
export const getCpuWarnings = (
  { node, spec }: { readonly node: string; readonly spec: { readonly cpus: number } },
  nodes: readonly Pick<NodeInfo, 'name' | 'cpus'>[],
): Warning[] => {
  const nodeCpus = nodes.find(({ name }) => name === node)?.cpus ?? 0;
  if (nodeCpus === 0 || spec.cpus <= nodeCpus) return [];
  const message = `The VM has ${spec.cpus} vCPUs, which is more than host ${node} has CPUs. It runs more slowly and may fail to boot. Reduce its vCPUs.`;
  return [{ code: 'VCPUS_EXCEED_NODE', message }];
};
