import type { Role } from '@quorate/core/access/role';
import type { ClusterStatus } from '@quorate/core/api/cluster';
import type { ClockOffset } from '@quorate/core/cluster/clocks';
import type { Duties } from '@quorate/core/cluster/duties';
import type { PeerLink } from '@quorate/core/cluster/links';
import type { Disk } from '@quorate/core/health/disk';
import type { HealthView } from '@quorate/core/health/evaluate';
import type { JoinRecord } from '@quorate/core/join/join-record';
import type { ReplicaStatus } from '@quorate/core/join/wire';
import type { EtcdStatus } from '@quorate/etcd/api';
import type { CachedMember } from './member-cache';

/** What a replica heard of another one. */
export type Heard = {
  readonly status: ReplicaStatus;
  /** Wall-clock milliseconds of the last answer. */
  readonly atMs: number;
  readonly rttMs: number;
  /** True while the replica answered the last poll. A slow replica often has not. */
  readonly isFresh: boolean;
};

/** Everything that the picture of the cluster is drawn from, gathered in one turn of the observer. */
export type ClusterFacts = {
  readonly nowMs: number;
  /** The clocks of the replicas against the time of the cluster. */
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
  /** Null while this replica's etcd does not answer. */
  readonly etcd: EtcdStatus | null;
  readonly members: readonly CachedMember[];
  readonly duties: Duties;
  /** By hex member id. */
  readonly heard: ReadonlyMap<string, Heard>;
  /** Ids of the members, this one included, that are up but have not responded in time for three seconds. */
  readonly slow: ReadonlySet<string>;
  /** Ids of the members that are up and were slow within the last seconds. */
  readonly recentlySlow: ReadonlySet<string>;
  /** The local etcd has been without a leader for longer than an election takes. */
  readonly isLeaderOverdue: boolean;
  /** Live joins in the order in which they are admitted, and those undone within the last hour. */
  readonly joins: readonly JoinRecord[];
  /** Applied indexes over time, by join id, for percent and ETA. */
  readonly history: ReadonlyMap<string, readonly { readonly atMs: number; readonly appliedIndex: bigint }[]>;
  readonly evictAfterMs: number;
  readonly maxLagEntries: number;
  readonly quotaBytes: number;
  /** The least role that may let hosts in. */
  readonly admissionRole: Role;
  /** Milliseconds until the database of this replica is full, as it grows; null: not known, or it does not grow. */
  readonly fullInMs: number | null;
  /** Members that a majority found to hold other data. */
  readonly corrupt: HealthView['corrupt'];
  readonly brokenSnapshots: HealthView['brokenSnapshots'];
  readonly rejoins: HealthView['rejoins'];
  readonly boundWork: HealthView['boundWork'];
  readonly failingChannels: HealthView['failingChannels'];
  readonly lackingFiles?: HealthView['lackingFiles'];
  readonly sharedUserNodes?: HealthView['sharedUserNodes'];
  readonly silentNodes?: HealthView['silentNodes'];
  /** Null: this replica is configured with no address of the cluster. */
  readonly virtual: (NonNullable<ClusterStatus['virtualIp']> & { readonly problem: string | null }) | null;
  readonly recovered: HealthView['recovered'];
  readonly rivals: HealthView['rivals'];
  readonly etcdRestarting: HealthView['etcdRestarting'];
  readonly troubles: HealthView['troubles'];
  /** Of this replica. */
  readonly disks: readonly Disk[];
  readonly etcdUnfit: HealthView['etcdUnfit'];
  /** What the database of this replica says; null: not read yet. */
  readonly etcdData: ReplicaStatus['etcdData'];
  readonly modeIgnored: boolean;
  readonly ca: HealthView['ca'];
  readonly address: HealthView['address'];
  readonly certificates: readonly { readonly file: string; readonly notAfter: Date; readonly isRenewed: boolean }[];
  /** Why the operator's own TLS files cannot be used; null when they can, or there are none. */
  readonly tlsFilesProblem: string | null;
  readonly permissionProblems?: HealthView['permissionProblems'];
  readonly nodeVersion?: HealthView['nodeVersion'];
  readonly hasCaKey: boolean;
  readonly hasClusterKey: boolean;
  /** Newest event this replica has heard of. */
  readonly lastEventId: string | null;
  readonly latestEventAtMs?: HealthView['latestEventAtMs'];
  /** Raft connections of this member. */
  readonly links: readonly PeerLink[];
  readonly backups: HealthView['backups'];
  readonly outward: HealthView['outward'];
  readonly caRotation: HealthView['caRotation'];
  readonly upgrade: HealthView['upgrade'];
  readonly restore: HealthView['restore'];
  readonly unreadableKeys: readonly string[];
};
