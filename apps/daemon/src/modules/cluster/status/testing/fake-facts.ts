// Builders of fake members, peer reports and cluster facts for tests of the cluster status.

import { NO_DUTIES } from '@quorate/core/cluster/duties';
import { NO_BACKUPS } from '@quorate/core/health/backup-health';
import { NOT_SUSPENDED } from '@quorate/core/health/health-view';
import type { JoinRecord } from '@quorate/core/join/join-record';
import type { ReplicaStatus } from '@quorate/core/join/wire';
import type { EtcdStatus } from '@quorate/etcd/api';
import { makeJoiner, makeJoinId, NOON_MS } from '../../join/testing/join-fixtures';
import type { ClusterFacts, PeerReport } from '../cluster-facts';
import type { CachedMember } from '../member-cache';

/** Versions without known defects, so that no version advisory appears in the health checks. */
const VERSIONS = { quorate: '0.1.0', etcd: '3.5.26' };

/** Creates the etcd status of member "a" as a healthy leader. */
export const makeEtcdStatus = (overrides: Partial<EtcdStatus> = {}): EtcdStatus => ({
  version: VERSIONS.etcd,
  memberId: 0xan,
  clusterId: 1n,
  revision: 1n,
  dbSizeBytes: 20_480n,
  dbInUseBytes: 20_480n,
  leaderId: 0xan,
  raftIndex: 1_000n,
  raftTerm: 7n,
  raftAppliedIndex: 1_000n,
  isLearner: false,
  errors: [],
  ...overrides,
});

/** Creates a voter whose name and URLs derive from its ID. For example, member "b" is n-b at https://b:8443. */
export const makeMember = (id: string, overrides: Partial<CachedMember> = {}): CachedMember => ({
  id,
  name: `n-${id}`,
  peerUrls: [`https://${id}:2380`],
  role: 'voter',
  replicaUrl: `https://${id}:8443`,
  publicUrl: `https://${id}:8080`,
  ...overrides,
});

/** Creates a fresh report from another replica, as a `[memberId, report]` map entry. */
export const makePeerReport = (
  id: string,
  overrides: Partial<PeerReport> = {},
  statusOverrides: Partial<ReplicaStatus> = {},
): readonly [string, PeerReport] => [
  id,
  {
    atMs: NOON_MS,
    rttMs: 0.4,
    isFresh: true,
    ...overrides,
    status: {
      memberId: id,
      name: `n-${id}`,
      clusterId: '0123456789abcdef',
      generation: 1,
      isLearner: false,
      leaderId: 'a',
      raftTerm: '7',
      raftIndex: '1000',
      raftAppliedIndex: '1000',
      dbSizeBytes: 20_480,
      dbInUseBytes: 20_480,
      versions: VERSIONS,
      publicUrl: null,
      replicaUrl: `https://${id}:8443`,
      hasCaKey: true,
      links: [],
      reclaim: null,
      disks: [],
      etcdData: null,
      programs: { isServing: true },
      time: new Date(NOON_MS).toISOString(),
      clusterTime: null,
      ...statusOverrides,
    },
  },
];

/** Creates a join in the `catching-up` phase whose learner is member "d". */
export const makeLiveJoin = (number: number, overrides: Partial<JoinRecord> = {}): JoinRecord => ({
  v: 1,
  id: makeJoinId(number),
  phase: 'catching-up',
  joiner: makeJoiner(number),
  tokenId: 'token1',
  from: '127.0.24.200',
  startedAtMs: NOON_MS - 5_000,
  updatedAtMs: NOON_MS - 1_000,
  admittedAtMs: NOON_MS - 4_000,
  memberId: 'd',
  appliedIndex: null,
  leaderIndexAtStart: null,
  progressedAtMs: NOON_MS - 1_000,
  undoneReason: null,
  ...overrides,
});

/** Creates the facts of a healthy cluster with the voters a, b and c, as seen from the leader a. */
export const makeFacts = (overrides: Partial<ClusterFacts> = {}): ClusterFacts => ({
  nowMs: NOON_MS,
  clocks: [],
  ca: { validFromMs: 0, validToMs: NOON_MS * 2 },
  self: {
    memberId: 'a',
    name: 'n-a',
    replicaUrl: 'https://a:8443',
    publicUrl: 'https://a:8080',
    quorateVersion: VERSIONS.quorate,
  },
  clusterId: '0123456789abcdef',
  caFingerprint: `sha256:${'ab'.repeat(32)}`,
  generation: 1,
  etcd: makeEtcdStatus(),
  members: ['a', 'b', 'c'].map((id) => makeMember(id)),
  peerReports: new Map([makePeerReport('b'), makePeerReport('c')]),
  slow: new Set(),
  recentlySlow: new Set(),
  isLeaderOverdue: false,
  joins: [],
  history: new Map(),
  evictAfterMs: 300_000,
  maxLagEntries: 1_000,
  quotaBytes: 2 ** 31,
  admissionRole: 'admin',
  fullInMs: null,
  corrupt: [],
  corruptSnapshots: [],
  duties: NO_DUTIES,
  failingChannels: [],
  virtual: null,
  rejoins: [],
  boundWork: [],
  recovered: null,
  competingReplicas: [],
  suspension: NOT_SUSPENDED,
  etcdRestarting: null,
  incompatibleEtcd: null,
  etcdData: null,
  peerErrors: new Map(),
  disks: [],
  address: null,
  modeIgnored: false,
  certificates: [],
  tlsFilesProblem: null,
  hasCaKey: true,
  hasClusterKey: true,
  links: [],
  lastEventId: null,
  backups: NO_BACKUPS,
  caRotation: null,
  upgrade: null,
  restore: null,
  unreadableKeys: [],
  ...overrides,
});
