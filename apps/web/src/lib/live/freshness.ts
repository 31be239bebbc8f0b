import type { ClusterStatus } from '@quorate/core/api/cluster';
import { type Connection, isStreaming } from './connection';

/** Older than two missed polls and a bit: what is shown is then marked as not current. */
const STALE_AFTER_MS = 12_000;

type Shown = {
  readonly status: ClusterStatus;
  readonly connection: Connection;
  /** Clock of the replica. */
  readonly nowMs: number;
};

/** True when the status shown may no longer be what is. While the stream lives, silence means that nothing has changed. */
export const isStaleStatus = ({ status, connection, nowMs }: Shown): boolean =>
  !isStreaming(connection) && nowMs - Date.parse(status.observedAt) > STALE_AFTER_MS;

/**
 * True while the whole cluster is restored, or that is taken back: that nobody answers, and nothing can be written, belongs to it. One that does not come to
 * its end is no reason any more.
 */
export const isRestoring = ({ healthChecks }: Pick<ClusterStatus, 'healthChecks'>): boolean =>
  healthChecks.some(({ code, severity }) => code === 'RESTORE_RUNNING' && severity === 'info');

/** When lists that etcd must confirm can be read again; null while nothing stands in the way. */
export const readObstacle = (status: ClusterStatus): string | null =>
  status.quorum.hasQuorum ? null : 'This data will be available again when quorum is restored.';

/** Why the serving replica would refuse every write now; null when it would not. */
export const writeRefusal = (status: ClusterStatus): string | null => {
  if (!status.quorum.hasQuorum && isRestoring(status))
    return 'A cluster restore is in progress. The cluster is read-only for a few seconds.';
  if (!status.quorum.hasQuorum) return 'The cluster has lost quorum and is read-only until more voters are reachable.';
  if (status.servedBy.role === 'learner')
    return 'This replica is a learner and cannot accept changes yet. Open the dashboard on a voter.';
  return null;
};
