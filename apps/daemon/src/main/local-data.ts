/** What this host holds and would set aside for a join: the same question for `quorated join` and for a join that is pushed. */
import { AppError } from '@quorate/core/errors/app-error';
import type { ReplicaPaths } from '../config/paths';
import { readMemberCache } from '../modules/cluster/health/member-cache';
import { readIdentity } from '../modules/cluster/supervisor/identity';

/** A host that belongs to a cluster of several members is not taken from it by accident. Throws JOIN_LOCAL_DATA. */
export const refuseLocalData = async (paths: ReplicaPaths, options: { readonly force?: boolean }): Promise<void> => {
  const identity = await readIdentity(paths.dataDir);
  if (identity === null || options.force) return;
  const others = (await readMemberCache(paths.dataDir)).filter((member) => member.name !== identity.memberName);
  if (others.length === 0) return;
  throw new AppError('JOIN_LOCAL_DATA', {
    message: `this host is already member ${identity.memberName} of cluster ${identity.clusterId}, together with ${others.map((member) => member.name || member.id).join(', ')}`,
    data: { clusterId: identity.clusterId, memberName: identity.memberName },
  });
};
