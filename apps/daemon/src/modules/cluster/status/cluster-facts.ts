// Defines the input from which `buildClusterStatus` computes the cluster status.

import type { Role } from '@quorate/core/access/role';
import type { ClusterStatus } from '@quorate/core/api/cluster';
import type { Incident } from '@quorate/core/api/incidents';
import type { Disk } from '@quorate/core/cluster/disk';
import type { Duties } from '@quorate/core/cluster/duties';
import type { PeerLink } from '@quorate/core/cluster/links';
import type { PublishedFacts } from '@quorate/core/health/catalog';
import type { HealthView } from '@quorate/core/health/health-view';
import type { JoinRecord } from '@quorate/core/join/join-record';
import type { ReplicaStatus } from '@quorate/core/join/wire';
import type { EtcdStatus } from '@quorate/etcd/api';
import type { CachedMember } from './member-cache';

/** The last status that another replica reported to this replica. */
export type PeerReport = {
  readonly status: ReplicaStatus;
  /** The time of the last response, in Unix milliseconds. */
  readonly atMs: number;
  readonly rttMs: number;
  /** Whether the replica responded to the last poll. This is often false for a slow replica. */
  readonly isFresh: boolean;
};

/** The parts of the health view that `buildClusterStatus` derives. It passes the others on unchanged. */
type DerivedFact =
  | 'quorum'
  | 'members'
  | 'recentlySlow'
  | 'etcdErrors'
  | 'virtualIpProblem'
  | 'undoneJoins'
  | 'etcdData'
  | 'disks'
  | 'certificates';

/** All inputs of the cluster status, as collected in one poll of the observer. */
export type ClusterFacts = Omit<HealthView, DerivedFact> & {
  readonly self: {
    readonly memberId: string;
    readonly name: string;
    readonly replicaUrl: string;
    readonly publicUrl: string | null;
    readonly quorateVersion: string;
  };
  readonly clusterId: string;
  readonly caFingerprint: string;
  /** The status of the local etcd, or null while it does not respond. */
  readonly etcd: EtcdStatus | null;
  readonly members: readonly CachedMember[];
  readonly duties: Duties;
  /** The last report of each other replica, by hexadecimal member ID. */
  readonly peerReports: ReadonlyMap<string, PeerReport>;
  /** The IDs of the members, including this one, that are up but have not responded in time for three seconds. */
  readonly slow: ReadonlySet<string>;
  /** The IDs of the members that are up and were slow recently. */
  readonly recentlySlow: ReadonlySet<string>;
  /** Whether the local etcd has been without a leader for longer than an election takes. */
  readonly isLeaderOverdue: boolean;
  /** The active joins in admission order, and the joins that were rolled back within the last hour. */
  readonly joins: readonly JoinRecord[];
  /**
   * Samples of each joining replica's applied index, by join ID. They are used to compute the percentage and the ETA.
   */
  readonly history: ReadonlyMap<string, readonly { readonly atMs: number; readonly appliedIndex: bigint }[]>;
  readonly evictAfterMs: number;
  readonly maxLagEntries: number;
  /** The lowest role that may admit new hosts. */
  readonly admissionRole: Role;
  /** The open incidents, as the alert loop has last published them. */
  readonly incidents?: readonly Incident[] | undefined;
  /** The facts of the health checks that modules publish. */
  readonly published?: Partial<PublishedFacts>;
  /** The state of the virtual IP, or null if this replica has no virtual IP configured. */
  readonly virtual: (NonNullable<ClusterStatus['virtualIp']> & { readonly problem: string | null }) | null;
  /** The disks of this replica. */
  readonly disks: readonly Disk[];
  /** Information read from the local etcd database, or null if it has not been read yet. */
  readonly etcdData: ReplicaStatus['etcdData'];
  readonly certificates: readonly {
    readonly file: string | null;
    readonly notAfter: Date;
    readonly isRenewed: boolean;
  }[];
  /** The ID of the newest event that this replica has seen. */
  readonly lastEventId: string | null;
  /** The Raft connections of this member. */
  readonly links: readonly PeerLink[];
};
