// The predefined failure scenarios that the simulator page offers as buttons.

import type { ClusterStatus } from '@quorate/core/api/cluster';
import type { Member } from '@quorate/core/cluster/member';
import type { LinkPair } from '@quorate/core/cluster/partitions';
import { memberLabel, sortMembers } from '../../components/member-label';
import { formatList } from '../../lib/format';
import type { Scenario } from './scenario';

/** A predefined failure scenario. */
export type Preset = {
  readonly label: string;
  /** A sentence that describes the scenario, shown as a tooltip. */
  readonly note: string;
  readonly scenario: Pick<Scenario, 'down' | 'cut'>;
};

/** Lists the failure scenarios that apply to this cluster, most common first. */
export const listPresets = (status: ClusterStatus): Preset[] => {
  const members = sortMembers(status.members);
  const voters = members.filter((member) => member.role === 'voter');
  const leader = members.find((member) => member.isLeader);
  if (!leader || members.length < 2) return [];
  return [
    { label: 'Fail the leader', note: `${memberLabel(leader)} fails.`, scenario: { down: [leader.id], cut: [] } },
    ...(voters.length > 2 ? listPartitionPresets(members, voters, leader) : []),
    ...groupBySubnet(members).map(([subnet, failedMembers]) => ({
      label: `Fail subnet ${subnet}`,
      note: `${formatList(failedMembers.map(memberLabel))} ${failedMembers.length === 1 ? 'fails' : 'fail at the same time'}.`,
      scenario: { down: failedMembers.map(({ id }) => id), cut: [] },
    })),
  ];
};

/** Returns two network partitions: one with the leader in the minority, and one with the leader in the majority. */
const listPartitionPresets = (members: readonly Member[], voters: readonly Member[], leader: Member): Preset[] => {
  const others = voters.filter((voter) => voter !== leader);
  const minoritySize = Math.floor((voters.length - 1) / 2);
  const linksToIsolate = (minority: readonly Member[]): LinkPair[] =>
    minority.flatMap((isolated) =>
      members.filter((other) => !minority.includes(other)).map((other): LinkPair => [isolated.id, other.id]),
    );
  const preset = (minority: readonly Member[], description: string): Preset => ({
    label: `Partition (${voters.length - minority.length} vs. ${minority.length}), ${description}`,
    note: `A network partition isolates ${formatList(minority.map(memberLabel))} from the other replicas.`,
    scenario: { down: [], cut: linksToIsolate(minority) },
  });
  return [
    preset([leader, ...others.slice(0, minoritySize - 1)], 'leader in minority'),
    preset(others.slice(-minoritySize), 'leader in majority'),
  ];
};

/**
 * Groups replicas by the /24 subnet of their peer address. Returns the groups with more than one replica, or nothing if
 * all replicas share one subnet.
 */
const groupBySubnet = (members: readonly Member[]): [string, Member[]][] => {
  const bySubnet = new Map<string, Member[]>();
  for (const member of members) {
    const subnet = /^https?:\/\/(\d+\.\d+\.\d+)\.\d+[:/]/.exec(member.peerUrls[0] ?? '')?.[1];
    if (subnet !== undefined) bySubnet.set(`${subnet}.x`, [...(bySubnet.get(`${subnet}.x`) ?? []), member]);
  }
  return bySubnet.size < 2 ? [] : [...bySubnet].filter(([, subnetMembers]) => subnetMembers.length > 1);
};
