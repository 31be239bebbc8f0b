/** The rule behind what only voters, and standbys, may ask of a replica. */
import { AppError } from '@quorate/core/errors/app-error';
import type { EtcdClient } from './api';

/** Throws FORBIDDEN unless one of them has this name. Goes by the local member list, so that it answers without a quorum too. */
export const requireVoter = async (
  etcd: Pick<EtcdClient, 'memberList'>,
  name: string,
  signal: AbortSignal,
): Promise<void> => {
  const member = (await etcd.memberList({ linearizable: false, signal })).find((one) => one.name === name);
  if (member === undefined || (member.isLearner && !member.isStandby))
    throw new AppError('FORBIDDEN', { message: `${name} is not a voter of this cluster` });
};
