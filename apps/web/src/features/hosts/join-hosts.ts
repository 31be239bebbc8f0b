import type { Node } from '@quorate/core/api/nodes';
import type { Member } from '@quorate/core/cluster/member';
import { toQuorumMember } from '@quorate/core/cluster/quorum';
import { compareNatural } from '@quorate/core/text/natural-order';
import { memberLabel } from '../../components/member-label';
import type { Tone } from '../../ui/tone';

/** A server of the cluster. It runs a replica, a node or both, which then have the same name. */
export type Host = { readonly name: string; readonly member: Member | null; readonly node: Node | null };

/** Joins replicas and nodes by name, in natural order. A replica that has no name yet is listed last, under its ID. */
export const joinHosts = (members: readonly Member[], nodes: readonly Node[]): Host[] => {
  const membersByName = new Map(members.map((member) => [memberLabel(member), member]));
  const nodesByName = new Map(nodes.map((node) => [node.metadata.name, node]));
  const isUnnamed = (name: string): number => Number(membersByName.get(name)?.name === '');
  return [...new Set([...membersByName.keys(), ...nodesByName.keys()])]
    .sort((a, b) => isUnnamed(a) - isUnnamed(b) || compareNatural(a, b))
    .map((name) => ({ name, member: membersByName.get(name) ?? null, node: nodesByName.get(name) ?? null }));
};

/** Returns true if the host's replica or node is not responding. The safety report uses the same rule. */
export const isHostDown = ({ member, node }: Host): boolean =>
  node?.status.isAlive === false || (member !== null && !toQuorumMember(member).up);

/** Lists what the host runs, such as "Control plane, VMs". */
export const describeRoles = ({ member, node }: Host): string => {
  const roles = node === null ? [] : ['VMs'];
  if (member === null) return roles.join('');
  if (member.role === 'standby') return ['Standby', ...roles].join(', ');
  return [member.leadership === 'never' ? 'Witness' : 'Control plane', ...roles].join(', ');
};

/** Returns true if any kind of maintenance keeps VMs or the leadership away from the host. */
export const isInMaintenance = ({ member, node }: Host): boolean =>
  member?.maintenance != null ||
  node?.status.isCordoned === true ||
  node?.status.state === 'maintenance' ||
  node?.status.state === 'cordoned';

/** Returns one state for both roles of a host. The most severe one wins. */
export const describeState = (host: Host): { readonly label: string; readonly tone: Tone } => {
  const { member, node } = host;
  if (member?.role === 'learner') return { label: 'Joining', tone: 'info' };
  const isControlPlaneUp = member !== null && toQuorumMember(member).up;
  if (isHostDown(host))
    return isControlPlaneUp || node?.status.isAlive
      ? { label: isControlPlaneUp ? 'VM agent down' : 'Control plane down', tone: 'critical' }
      : { label: isInMaintenance(host) ? 'Down for maintenance' : 'Down', tone: 'critical' };
  if (node?.status.state === 'cordoned') return { label: 'No new VMs', tone: 'info' };
  if (isInMaintenance(host)) return { label: 'Maintenance', tone: 'info' };
  return member?.phase === 'slow' ? { label: 'Slow', tone: 'warning' } : { label: 'Online', tone: 'ok' };
};
