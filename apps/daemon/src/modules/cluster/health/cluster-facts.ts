// Defines the input from which `buildClusterStatus` computes the cluster status.

import type { Role } from '@quorate/core/access/role';
import type { ClusterStatus } from '@quorate/core/api/cluster';
import type { ClockOffset } from '@quorate/core/cluster/clocks';
import type { Disk } from '@quorate/core/cluster/disk';
import type { Duties } from '@quorate/core/cluster/duties';
import type { PeerLink } from '@quorate/core/cluster/links';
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

/** All inputs of the cluster status, as collected in one poll of the observer. */
export type ClusterFacts = {
  readonly nowMs: number;
  /** The offset of each replica's clock from the cluster time. */
  readonly clocks: readonly ClockOffset[];
  readonly self: {
    readonly memberId: string;
    readonly name: string;
    readonly replicaUrl: string;
    readonly publicUrl: string | null;
    readonly quorateVersion: string;
  };
  readonly clusterId: string;
  readonly caFingerprint: string;
  readonly generation: number;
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
  readonly quotaBytes: number;
  /** The lowest role that may admit new hosts. */
  readonly admissionRole: Role;
  /** The estimated time until the local database is full, or null if it is unknown or the database is not growing. */
  readonly fullInMs: number | null;
  /** True if the data that cannot be compacted or evicted is close to the limit for users' jobs and keys. */
  readonly isNearUserLimit?: boolean | undefined;
  /** The members whose data differs from that of the majority. */
  readonly corrupt: HealthView['corrupt'];
  readonly corruptSnapshots: HealthView['corruptSnapshots'];
  readonly rejoins: HealthView['rejoins'];
  readonly boundWork: HealthView['boundWork'];
  readonly failedJobs?: HealthView['failedJobs'];
  readonly jobBacklog?: HealthView['jobBacklog'];
  readonly keyShare?: HealthView['keyShare'];
  readonly failingChannels: HealthView['failingChannels'];
  readonly missingFiles?: HealthView['missingFiles'];
  readonly compute?: HealthView['compute'];
  readonly nodes?: HealthView['nodes'];
  readonly settings?: HealthView['settings'];
  /** The state of the virtual IP, or null if this replica has no virtual IP configured. */
  readonly virtual: (NonNullable<ClusterStatus['virtualIp']> & { readonly problem: string | null }) | null;
  readonly recovered: HealthView['recovered'];
  readonly competingReplicas: HealthView['competingReplicas'];
  readonly reportedGeneration?: HealthView['reportedGeneration'];
  readonly etcdRestarting: HealthView['etcdRestarting'];
  /** The reason why a responding replica's etcd is not serving, by member ID. */
  readonly peerErrors: HealthView['peerErrors'];
  /** The disks of this replica. */
  readonly disks: readonly Disk[];
  readonly incompatibleEtcd: HealthView['incompatibleEtcd'];
  /** Information read from the local etcd database, or null if it has not been read yet. */
  readonly etcdData: ReplicaStatus['etcdData'];
  readonly modeIgnored: boolean;
  readonly ca: HealthView['ca'];
  readonly address: HealthView['address'];
  readonly certificates: readonly {
    readonly file: string | null;
    readonly notAfter: Date;
    readonly isRenewed: boolean;
  }[];
  /** The reason why the operator's TLS files cannot be used, or null if they are usable or not configured. */
  readonly tlsFilesProblem: string | null;
  readonly acme?: HealthView['acme'];
  readonly permissionProblems?: HealthView['permissionProblems'];
  readonly nodeVersion?: HealthView['nodeVersion'];
  readonly hasCaKey: boolean;
  readonly hasClusterKey: boolean;
  /** The ID of the newest event that this replica has seen. */
  readonly lastEventId: string | null;
  readonly latestEventAtMs?: HealthView['latestEventAtMs'];
  /** The Raft connections of this member. */
  readonly links: readonly PeerLink[];
  readonly backups: HealthView['backups'];
  readonly suspension: HealthView['suspension'];
  readonly caRotation: HealthView['caRotation'];
  readonly upgrade: HealthView['upgrade'];
  readonly restore: HealthView['restore'];
  readonly reviewOnHold?: HealthView['reviewOnHold'];
  readonly unreadableKeys: readonly string[];
};
