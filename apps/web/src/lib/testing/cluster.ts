/** Cluster status fixtures for unit tests. */
import type { ClusterStatus } from '@quorate/core/api/cluster';
import type { Member } from '@quorate/core/cluster/member';
import { reportQuorum } from '@quorate/core/cluster/quorum';

/** Creates a reachable voter. `overrides` sets the fields that the test is about. */
export const createTestMember = (name: string, overrides: Partial<Member> = {}): Member => ({
  id: Array.from(name, (letter) => letter.charCodeAt(0).toString(16)).join(''),
  name,
  peerUrls: [`https://${name}.example:2380`],
  replicaUrl: null,
  publicUrl: null,
  role: 'voter',
  isLeader: false,
  isSelf: false,
  phase: 'ready',
  etcdVersion: null,
  quorateVersion: null,
  leadership: 'any',
  maintenance: null,
  raftAppliedIndex: null,
  lagEntries: null,
  dbSizeBytes: null,
  lastContactAt: null,
  rttMs: 0.5,
  join: null,
  ...overrides,
});

/** Creates the status of a cluster with these members, as served by the first member. */
export const createTestCluster = (
  members: readonly Member[],
  overrides: Partial<ClusterStatus> = {},
): ClusterStatus => ({
  clusterId: 'c0ffee',
  caFingerprint: `sha256:${'ab'.repeat(32)}`,
  generation: 1,
  servedBy: { memberId: members[0]?.id ?? '0', name: members[0]?.name ?? '', role: 'voter' },
  leaderId: members.find((member) => member.isLeader)?.id ?? null,
  raftTerm: '2',
  quorum: reportQuorum(members.map((member) => ({ ...member, up: member.phase === 'ready' }))),
  members: [...members],
  joins: [],
  healthChecks: [],
  incidents: [],
  admissionRole: 'admin',
  links: [],
  lastEventId: null,
  replicaUrls: [],
  observedAt: '2026-01-02T03:04:05.000Z',
  ...overrides,
});
