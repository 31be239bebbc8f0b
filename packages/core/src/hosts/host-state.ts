/** The one state of a host that the API, the CLI and the dashboard show for its replica and its node together. */
import type { Member } from '../cluster/member';
import { toQuorumMember } from '../cluster/quorum';
import type { NodeInfo } from '../nodes/node';

export const HOST_STATE_LABELS = {
  joining: 'Joining',
  'agent-down': 'VM agent down',
  'control-plane-down': 'Control plane down',
  'down-for-maintenance': 'Down for maintenance',
  'not-responding': 'Not responding',
  down: 'Down',
  cordoned: 'No new VMs',
  maintenance: 'Maintenance',
  slow: 'Slow',
  online: 'Online',
} as const;
export type HostState = keyof typeof HOST_STATE_LABELS;

type HostRoles = {
  readonly member: Member | null;
  readonly node: Pick<NodeInfo, 'isAlive' | 'isCordoned' | 'state'> | null;
  /** True if the other nodes reach the host, whose guests may therefore still run. */
  readonly respondsToPings?: boolean;
  /** True without a quorum, because nothing then updates the node's record. */
  readonly isNodeOutdated?: boolean;
};

/** Returns true if the host's replica or node is not responding. */
export const hasSilentRole = ({ member, node }: HostRoles): boolean =>
  node?.isAlive === false || (member !== null && !toQuorumMember(member).up);

/** Returns true if any kind of maintenance keeps VMs or the leadership away from the host. */
export const hasMaintenance = ({ member, node }: HostRoles): boolean =>
  member?.maintenance != null ||
  node?.isCordoned === true ||
  node?.state === 'maintenance' ||
  node?.state === 'cordoned';

/** Returns the most severe state of the two roles. */
export const getHostState = (host: HostRoles): HostState => {
  const { member, node } = host;
  if (member?.role === 'learner') return 'joining';
  if (hasSilentRole(host)) {
    if (member !== null && toQuorumMember(member).up) return 'agent-down';
    if (node?.isAlive) return host.isNodeOutdated ? 'not-responding' : 'control-plane-down';
    if (hasMaintenance(host)) return 'down-for-maintenance';
    return host.respondsToPings ? 'not-responding' : 'down';
  }
  if (node?.state === 'cordoned') return 'cordoned';
  if (hasMaintenance(host)) return 'maintenance';
  return member?.phase === 'slow' ? 'slow' : 'online';
};
