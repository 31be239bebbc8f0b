import type { JoinCheck } from '../cluster/join-saga';
import { passCheck, warnCheck } from './check-result';

/**
 * Warns if no host in `cluster` has the CPU architecture of a joining replica or node. The names are those of Node.js,
 * such as x64 and arm64. The check never fails, because a cluster can mix architectures.
 */
export const evaluateArchitecture = (joiner: string, cluster: readonly string[]): JoinCheck => {
  const common = { id: 'architecture', side: 'cluster' } as const;
  if (cluster.includes(joiner)) return passCheck({ ...common, detail: `this host and the cluster both use ${joiner}` });
  return warnCheck({
    ...common,
    detail: `this host has the CPU architecture ${joiner}, but the cluster uses ${[...new Set(cluster)].join(' and ')}`,
    fix: 'Use hosts of one architecture if VMs must migrate or fail over between them. Each architecture also needs its own images and installation package.',
  });
};
