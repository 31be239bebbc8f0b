// Determines from the cluster status whether the displayed data is stale, and whether reads and writes are currently
// possible.

import type { ClusterStatus } from '@quorate/core/api/cluster';
import { type Connection, isStreaming } from './connection';

/** The age at which the status is marked as stale: slightly more than two polling intervals. */
const STALE_AFTER_MS = 12_000;

type StalenessInput = {
  readonly status: ClusterStatus;
  readonly connection: Connection;
  /** The current time on the replica's clock, in Unix milliseconds. */
  readonly nowMs: number;
};

/**
 * Returns true if the displayed status may be out of date. While the stream is live, the absence of updates means that
 * nothing has changed.
 */
export const isStaleStatus = ({ status, connection, nowMs }: StalenessInput): boolean =>
  !isStreaming(connection) && nowMs - Date.parse(status.observedAt) > STALE_AFTER_MS;

/**
 * Returns true while a cluster restore or its rollback is in progress. Unreachable replicas and rejected writes are
 * expected during that time. Returns false for a restore that is stuck.
 */
export const isRestoring = ({ healthChecks }: Pick<ClusterStatus, 'healthChecks'>): boolean =>
  healthChecks.some(({ code, severity }) => code === 'RESTORE_RUNNING' && severity === 'info');

/** Returns a message that explains when lists that need quorum can be read again, or null if they can be read now. */
export const getReadBlockedReason = (status: ClusterStatus): string | null =>
  status.quorum.hasQuorum ? null : 'This data will be available again when quorum is restored.';

/** Returns the reason why the serving replica would reject all writes, or null if it accepts writes. */
export const getWriteBlockedReason = (status: ClusterStatus): string | null => {
  if (!status.quorum.hasQuorum && isRestoring(status))
    return 'A cluster restore is in progress. The cluster is read-only for a few seconds.';
  if (!status.quorum.hasQuorum) return 'This host has no quorum and is read-only until more voters are reachable.';
  if (status.servedBy.role === 'learner')
    return 'This host is a learner and cannot accept changes yet. Open the dashboard on a voter.';
  return null;
};
