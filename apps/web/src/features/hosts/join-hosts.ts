import type { Node } from '@quorate/core/api/nodes';
import type { Member } from '@quorate/core/cluster/member';
import {
  getHostState,
  HOST_STATE_LABELS,
  type HostState,
  hasMaintenance,
  hasSilentRole,
} from '@quorate/core/hosts/host-state';
import { respondsToPings } from '@quorate/core/nodes/network-faults';
import { compareNatural } from '@quorate/core/text/natural-order';
import { memberLabel } from '../../components/member-label';
import type { Tone } from '../../ui/tone';

/** A server of the cluster. It runs a replica, a node or both, which then have the same name. */
export type Host = {
  readonly name: string;
  readonly member: Member | null;
  readonly node: Node | null;
  /** True if the node is silent, but the other nodes reach its host. */
  readonly respondsToPings?: boolean;
  readonly isNodeOutdated?: boolean;
};

/** Joins replicas and nodes by name, in natural order. A replica that has no name yet is listed last, under its ID. */
export const joinHosts = (members: readonly Member[], nodes: readonly Node[], hasQuorum = true): Host[] => {
  const membersByName = new Map(members.map((member) => [memberLabel(member), member]));
  const nodesByName = new Map(nodes.map((node) => [node.metadata.name, node]));
  const isUnnamed = (name: string): number => Number(membersByName.get(name)?.name === '');
  const probing = nodes.map(({ metadata, status }) => ({ ...status, name: metadata.name }));
  return [...new Set([...membersByName.keys(), ...nodesByName.keys()])]
    .sort((a, b) => isUnnamed(a) - isUnnamed(b) || compareNatural(a, b))
    .map((name) => {
      const node = nodesByName.get(name) ?? null;
      const isPinged = node?.status.isAlive === false && respondsToPings(name, probing);
      return {
        name,
        member: membersByName.get(name) ?? null,
        node,
        respondsToPings: isPinged,
        ...(!hasQuorum && { isNodeOutdated: true }),
      };
    });
};

const toRoles = (host: Host) => ({ ...host, node: host.node?.status ?? null });

export const isHostDown = (host: Host): boolean => hasSilentRole(toRoles(host));
export const isInMaintenance = (host: Host): boolean => hasMaintenance(toRoles(host));

/** Lists what the host runs, such as "Control plane, VMs". */
export const describeRoles = ({ member, node }: Host): string => {
  const roles = node === null ? [] : ['VMs'];
  if (member === null) return roles.join('');
  if (member.role === 'standby') return ['Standby', ...roles].join(', ');
  return [member.leadership === 'never' ? 'Witness' : 'Control plane', ...roles].join(', ');
};

const TONES: Partial<Record<HostState, Tone>> = {
  joining: 'info',
  cordoned: 'info',
  maintenance: 'info',
  slow: 'warning',
  online: 'ok',
};

export const describeState = (host: Host): { readonly label: string; readonly tone: Tone } => {
  const state = getHostState(toRoles(host));
  return { label: HOST_STATE_LABELS[state], tone: TONES[state] ?? 'critical' };
};
