/**
 * Protects the existing data that a join would set aside. Both `quorated join` and the adoption of a running host use
 * this check.
 */
import { AppError } from '@quorate/core/errors/app-error';
import type { ReplicaPaths } from '../config/paths';
import { readMemberCache } from '../modules/cluster/health/member-cache';
import { readIdentity } from '../modules/cluster/supervisor/identity';

/**
 * Prevents a host from accidentally leaving a cluster that has other members.
 *
 * @throws AppError `JOIN_LOCAL_DATA` if this host belongs to such a cluster and `force` is not set.
 */
export const requireNoClusterMembership = async (
  paths: ReplicaPaths,
  options: { readonly force?: boolean },
): Promise<void> => {
  const identity = await readIdentity(paths.dataDir);
  if (identity === null || options.force) return;
  const others = (await readMemberCache(paths.dataDir)).filter((member) => member.name !== identity.memberName);
  if (others.length === 0) return;
  throw new AppError('JOIN_LOCAL_DATA', {
    message: `this host is already member ${identity.memberName} of cluster ${identity.clusterId}, together with ${others.map((member) => member.name || member.id).join(', ')}`,
    data: { clusterId: identity.clusterId, memberName: identity.memberName },
  });
};
