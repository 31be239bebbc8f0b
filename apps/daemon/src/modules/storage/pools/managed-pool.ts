/** Tells an administrator which changes of the replicated storage's pool do not last. */
import type { UpdatePoolInput } from '@quorate/core/api/pools';
import type { Warning } from '@quorate/core/api/warnings';
import { formatNames, type PoolsDeps } from './deps';

/** Returns a warning for each part of an update that the replicated storage will undo. */
export const warnAboutManagedPool = async (
  deps: PoolsDeps,
  { name, spec: { nodes, ceph } }: Pick<UpdatePoolInput, 'name' | 'spec'>,
  signal: AbortSignal,
): Promise<Warning[]> => {
  const managed = nodes === undefined && ceph === undefined ? null : await deps.readReplicatedPool(signal);
  if (managed?.name !== name) return [];
  const returning = (await deps.nodes(signal))
    .filter((node) => node.isReplica || node.isTrusted || managed.state?.osds.some(({ host }) => host === node.name))
    .flatMap((node) => (nodes?.includes(node.name) === false ? node.name : []));
  const effects = [
    returning.length > 0 && `adds storage hosts and trusted hosts again: ${formatNames(returning)}`,
    ceph?.monitors !== undefined && "sets the monitors back to those of Ceph's cluster",
    (ceph?.user ?? ceph?.secret) !== undefined && 'manages its Ceph users and keys',
  ];
  return effects.flatMap((effect) =>
    effect ? { code: 'POOL_MANAGED', message: `Replicated storage manages storage pool ${name}, and ${effect}.` } : [],
  );
};
