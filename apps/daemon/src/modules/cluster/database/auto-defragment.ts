/** Prevents the etcd database from filling up. At 80% of the quota, the leader starts a defragmentation. */

import type { Member } from '@quorate/core/cluster/member';
import { DATABASE_WARN_RATIO } from '@quorate/core/health/checks/database';
import { HOUR_MS } from '@quorate/core/units';
import type { Clock } from '@quorate/kit/clock';
import type { Logger } from '@quorate/kit/logger';
import { canSpareMember } from './defragmentation';

export type AutoDefragmentDeps = {
  readonly clock: Pick<Clock, 'monotonic'>;
  readonly logger: Logger;
  readonly members: () => readonly Member[];
  readonly quotaBytes: number;
  /** Returns the space in use on the local member, or null if it is unknown. */
  readonly inUseBytes: () => bigint | null;
  /** Starts the operation. Throws `OPERATION_IN_PROGRESS` while another operation is in the way. */
  readonly start: (signal: AbortSignal) => Promise<unknown>;
};

/**
 * If the database is still nearly full after a run, the space is really in use, and an early repeat would free nothing.
 */
const COOLDOWN_MS = 6 * HOUR_MS;
/** The shorter interval for a file that is large only because of free pages, which can block users' writes. */
const RECLAIMABLE_COOLDOWN_MS = HOUR_MS;

/** Returns true if this replica is the leader, a database is nearly full, and the cluster can spare a voter. */
export const needsAutoDefragment = (members: readonly Member[], quotaBytes: number): boolean => {
  const isLocalLeader = members.some(({ isSelf, isLeader }) => isSelf && isLeader);
  const isNearlyFull = members.some(
    ({ dbSizeBytes }) => dbSizeBytes !== null && dbSizeBytes >= DATABASE_WARN_RATIO * quotaBytes,
  );
  return isLocalLeader && isNearlyFull && canSpareMember(members);
};

/** Returns the function that the service calls periodically to start a defragmentation when one is needed. */
export const createAutoDefragment = (deps: AutoDefragmentDeps): ((signal: AbortSignal) => Promise<void>) => {
  let lastRunMs = Number.NEGATIVE_INFINITY;
  return async (signal) => {
    if (!needsAutoDefragment(deps.members(), deps.quotaBytes)) return;
    const nowMs = deps.clock.monotonic();
    const isReclaimable = Number(deps.inUseBytes() ?? deps.quotaBytes) < DATABASE_WARN_RATIO * deps.quotaBytes;
    if (nowMs - lastRunMs < (isReclaimable ? RECLAIMABLE_COOLDOWN_MS : COOLDOWN_MS)) return;
    await deps.start(signal);
    lastRunMs = nowMs;
    deps.logger.warn('the etcd database is nearly full; started a defragmentation');
  };
};
