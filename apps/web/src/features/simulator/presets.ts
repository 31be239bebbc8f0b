import type { ClusterStatus } from '@quorate/core/api/cluster';
import type { LinkPair } from '@quorate/core/cluster/cuts';
import type { Member } from '@quorate/core/cluster/member';
import { memberLabel, sortMembers } from '../../components/member-label';
import { formatList } from '../../lib/format';
import type { Scenario } from './scenario';

export type Preset = {
  readonly label: string /** What it stands for, in a sentence. */;
  readonly note: string;
  readonly scenario: Pick<Scenario, 'down' | 'cut'>;
};

/** Failures that are worth a look in this cluster, the most common first. */
export const presetsOf = (status: ClusterStatus): Preset[] => {
  const members = sortMembers(status.members);
  const voters = members.filter((member) => member.role === 'voter');
  const leader = members.find((member) => member.isLeader);
  if (!leader || members.length < 2) return [];
  return [
    { label: 'Fail the leader', note: `${memberLabel(leader)} fails.`, scenario: { down: [leader.id], cut: [] } },
    ...(voters.length > 2 ? splits(members, voters, leader) : []),
    ...racks(members).map(([rack, lost]) => ({
      label: `Fail subnet ${rack}`,
      note: `${formatList(lost.map(memberLabel))} ${lost.length === 1 ? 'fails' : 'fail at the same time'}.`,
      scenario: { down: lost.map(({ id }) => id), cut: [] },
    })),
  ];
};

const splits = (members: readonly Member[], voters: readonly Member[], leader: Member): Preset[] => {
  const others = voters.filter((voter) => voter !== leader);
  const few = Math.floor((voters.length - 1) / 2);
  const apart = (part: readonly Member[]): LinkPair[] =>
    part.flatMap((one) =>
      members.filter((other) => !part.includes(other)).map((other): LinkPair => [one.id, other.id]),
    );
  const preset = (part: readonly Member[], what: string): Preset => ({
    label: `Partition (${voters.length - part.length} vs. ${part.length}), ${what}`,
    note: `A network partition isolates ${formatList(part.map(memberLabel))} from the other replicas.`,
    scenario: { down: [], cut: apart(part) },
  });
  return [
    preset([leader, ...others.slice(0, few - 1)], 'leader in minority'),
    preset(others.slice(-few), 'leader in majority'),
  ];
};

/** Replicas whose peer addresses are in one network of 256 addresses, where that is some of them and not all. */
const racks = (members: readonly Member[]): [string, Member[]][] => {
  const byRack = new Map<string, Member[]>();
  for (const member of members) {
    const rack = /^https?:\/\/(\d+\.\d+\.\d+)\.\d+[:/]/.exec(member.peerUrls[0] ?? '')?.[1];
    if (rack !== undefined) byRack.set(`${rack}.x`, [...(byRack.get(`${rack}.x`) ?? []), member]);
  }
  return byRack.size < 2 ? [] : [...byRack].filter(([, inside]) => inside.length > 1);
};
