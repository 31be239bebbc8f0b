/** Test fixtures for a cluster of five voters (n1 to n5) that has lost quorum. */
import type { SurvivorReport } from '@quorate/core/cluster-restore/recovery/survivor-report';
import type { ClusterSurvey, PeerState } from '../plan';

const CLUSTER = '0123456789abcdef';

/** Returns the survivor report of the named member, whose log ends at index 100. */
export const makeReport = (name: string, overrides: Partial<SurvivorReport> = {}): SurvivorReport => ({
  v: 1,
  clusterId: CLUSTER,
  generation: 1,
  memberName: name,
  memberId: `${name.slice(1)}a`,
  raftTerm: '4',
  lastTerm: '4',
  lastIndex: '100',
  commitIndex: '99',
  lastWriteAtMs: Date.UTC(2026, 10, 21, 3),
  takenAtMs: 1,
  hasCaKey: true,
  members: ['n1', 'n2', 'n3', 'n4', 'n5'].map((member) => ({
    id: `${member.slice(1)}a`,
    name: member,
    role: 'voter' as const,
  })),
  ...overrides,
});

/** Returns a member that is unreachable by default. */
export const makePeer = (name: string, overrides: Partial<PeerState> = {}): PeerState => ({
  id: `${name.slice(1)}a`,
  name,
  role: 'voter',
  replicaUrl: `https://${name}:8443`,
  report: null,
  reachableAddresses: [],
  generation: null,
  rejection: null,
  ...overrides,
});

/** Returns a member that is running without quorum. */
export const makeRunningPeer = (name: string, overrides: Partial<PeerState> = {}): PeerState =>
  makePeer(name, {
    report: makeReport(name),
    reachableAddresses: [`https://${name}:2380`, `https://${name}:8443`],
    generation: 1,
    ...overrides,
  });

/** Returns the cluster as n1 sees it. Members that are not in `others` are unreachable. */
export const makeSurvey = (
  others: readonly PeerState[] = [],
  overrides: Partial<ClusterSurvey> = {},
): ClusterSurvey => {
  const named = new Set(others.map(({ name }) => name));
  const unreachable = ['n2', 'n3', 'n4', 'n5'].filter((name) => !named.has(name)).map((name) => makePeer(name));
  const members = [...others, ...unreachable];
  return { local: makeReport('n1'), others: members, usedGeneration: 0, pauseWarning: null, ...overrides };
};
