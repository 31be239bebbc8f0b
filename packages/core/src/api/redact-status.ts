import type { ClusterStatus } from './cluster';

/**
 * Returns the cluster status for a caller with the member role. It contains only what clients need for failover and live
 * updates. Incidents and health checks are omitted, because they name the resources of all projects.
 */
export const redactClusterStatus = (status: ClusterStatus): ClusterStatus => ({
  clusterId: status.clusterId,
  caFingerprint: status.caFingerprint,
  generation: status.generation,
  servedBy: status.servedBy,
  leaderId: status.leaderId,
  raftTerm: status.raftTerm,
  quorum: status.quorum,
  replicas: status.members.flatMap(({ name, publicUrl, isSelf }) => (name === '' ? [] : [{ name, publicUrl, isSelf }])),
  lastEventId: status.lastEventId,
  observedAt: status.observedAt,
  admissionRole: 'admin',
  members: [],
  links: [],
  joins: [],
  incidents: [],
  healthChecks: [],
  replicaUrls: [],
});
