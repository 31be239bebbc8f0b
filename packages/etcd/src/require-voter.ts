/** The authorization check for replica-to-replica requests that only voters and standbys may make. */
import { AppError } from '@quorate/core/errors/app-error';
import type { EtcdClient } from './api';

/**
 * Checks that `name` is a voter or a standby. The check uses the local member list, so it works without quorum.
 * @throws AppError `FORBIDDEN` otherwise.
 */
export const requireVoter = async (
  etcd: Pick<EtcdClient, 'memberList'>,
  name: string,
  signal: AbortSignal,
): Promise<void> => {
  const member = (await etcd.memberList({ linearizable: false, signal })).find((candidate) => candidate.name === name);
  if (member === undefined || (member.isLearner && !member.isStandby))
    throw new AppError('FORBIDDEN', { message: `${name} is not a voter of this cluster` });
};
