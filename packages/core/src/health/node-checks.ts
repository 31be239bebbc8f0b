// The health checks for hosts that are down, and for the nodes that run VMs. `evaluateLocalReplica` includes them.

import { isUp } from '../cluster/member';
import type { HealthCheck } from './health-check';
import type { HealthView, NodeHealth } from './health-view';
import { buildHealthCheck } from './message-catalog';

/** A replica that is not a node gets as much time as a node, which is two heartbeats with the default settings. */
const REPLICA_DOWN_MS = 10_000;

/** Returns the failing checks about the hosts, as this replica sees them. */
export const evaluateNodes = (view: HealthView): HealthCheck[] => [
  ...(view.nodes ?? []).flatMap((node) => [
    ...evaluateHeartbeats(view, node),
    ...(node.hasSharedUser ? [buildHealthCheck('NODE_SHARED_USER', node)] : []),
  ]),
  ...evaluateOtherHosts(view),
];

/** Maintenance excuses a silent node only if no VM should be running on it. */
const evaluateHeartbeats = ({ members, peerErrors }: HealthView, node: NodeHealth): HealthCheck[] => {
  const member = members.find(({ name }) => name === node.name);
  if (node.isAlive || (node.vms.length === 0 && (node.isDrained || member?.maintenance))) return [];
  const isDaemonUp = member !== undefined && (member.isSelf || isUp(member) || peerErrors.has(member.id));
  return [buildHealthCheck(isDaemonUp || node.isNew ? 'NODE_NOT_READY' : 'HOST_DOWN', node)];
};

/** Reports the replicas that are not nodes. Without quorum, this replica may be the one that is partitioned. */
const evaluateOtherHosts = ({ nodes, members, peerErrors, rejoins, quorum, nowMs }: HealthView): HealthCheck[] =>
  members.flatMap(({ id, name, role, phase, isSelf, maintenance, lastContactAt: since }) => {
    if (nodes === undefined || !quorum.hasQuorum || phase !== 'unreachable' || role === 'learner') return [];
    const isDaemonUp = isSelf || peerErrors.has(id) || rejoins.some((rejoin) => rejoin.name === name);
    if (isDaemonUp || maintenance !== null || nodes.some((node) => node.name === name)) return [];
    const isOverdue = since === null || nowMs - Date.parse(since) >= REPLICA_DOWN_MS;
    return isOverdue ? [buildHealthCheck('HOST_DOWN', { name, since, vms: [] })] : [];
  });
