import type { ClusterStatus } from '@quorate/core/api/cluster';

/**
 * Returns a string that changes when membership, leadership, phases, joins, events or health checks change. Such
 * changes can also affect the queries for join tokens, events and removal previews. Constantly changing values
 * (indexes, sizes, contact times) are excluded.
 */
export const fingerprintStatus = (status: ClusterStatus): string =>
  JSON.stringify([
    status.lastEventId,
    status.leaderId,
    status.quorum.hasQuorum,
    status.members.map((member) => [member.id, member.name, member.role, member.phase]),
    status.joins.map((join) => [join.joinId, join.phase, join.queuePosition]),
    status.healthChecks.map((healthCheck) => [healthCheck.code, healthCheck.subject]),
  ]);
