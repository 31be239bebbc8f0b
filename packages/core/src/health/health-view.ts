// The input of the health checks. The daemon collects a `HealthView` and passes it to `evaluateHealthChecks`.

import type { ClockOffset } from '../cluster/clocks';
import type { Disk } from '../cluster/disk';
import type { EtcdData } from '../cluster/etcd-change';
import type { Member } from '../cluster/member';
import type { QuorumReport } from '../cluster/reports';
import type { BackupHealth } from './backup-health';
import type { ComputeFacts } from './compute-messages';
import type { HealthCheckFacts } from './facts';
import type { SettingsProblems } from './settings-messages';
import type { SuspensionHealth } from './suspension-messages';

/** Everything that one replica knows when it evaluates the health checks. */
export type HealthView = {
  readonly nowMs: number;
  readonly quorum: QuorumReport;
  readonly hasLeader: boolean;
  readonly members: readonly Member[];
  /** The IDs of the members that are up but responded slowly in the last few seconds. */
  readonly recentlySlow?: readonly string[];
  /** The offsets of the measured clocks from the cluster time. */
  readonly clocks: readonly ClockOffset[];
  /** The timestamp of the latest stored event. */
  readonly latestEventAtMs?: number | null | undefined;
  /** The `errors` in the status of the local etcd member: alarms, and messages such as "etcdserver: no leader". */
  readonly etcdErrors: readonly string[];
  /** The value of `etcd.quota_backend_bytes`. */
  readonly quotaBytes: number;
  /** The time until this replica's database is full, or null if it is unknown or the database is not growing. */
  readonly fullInMs: number | null;
  /** True if the data that cannot be compacted or evicted is close to the limit for users' jobs and keys. */
  readonly isNearUserLimit?: boolean | undefined;
  /** The joins that were rolled back. */
  readonly undoneJoins: readonly { readonly name: string; readonly reason: string; readonly atMs: number }[];
  /** The members whose data differs from that of the majority. */
  readonly corrupt: readonly {
    readonly name: string;
    readonly revision: string;
    readonly hash: string;
    readonly majorityHash: string;
    readonly majority: readonly string[];
  }[];
  /** Null unless this replica's etcd is crashing repeatedly. */
  readonly etcdRestarting: Omit<HealthCheckFacts['ETCD_RESTARTING'], 'name'> | null;
  /** The reasons that other daemons gave for their etcd being unavailable, by member ID. */
  readonly peerErrors: ReadonlyMap<string, NonNullable<HealthCheckFacts['MEMBER_UNREACHABLE']['reportedError']>>;
  /** The disks of this replica and of all reachable replicas. */
  readonly disks: readonly { readonly name: string; readonly disk: Disk }[];
  /** Set if the etcd binary that is installed on this host is incompatible with the existing data. */
  readonly incompatibleEtcd: { readonly version: string; readonly reason: string; readonly fix: string } | null;
  /** The version and membership information in the databases of this replica and of the reachable replicas. */
  readonly etcdData: readonly { readonly name: string; readonly data: EtcdData }[];
  /** True if the configured `etcd.mode` is ignored because of the existing data. */
  readonly modeIgnored: boolean;
  /** The validity period of the cluster CA. */
  readonly ca: { readonly validFromMs: number; readonly validToMs: number };
  /** The problem with this replica's address, or null if the cluster knows the current address. */
  readonly address:
    | null
    | { readonly state: 'missing'; readonly formerUrl: string | null }
    /** The address has changed, the other replicas do not know the new one, and there is no leader. */
    | { readonly state: 'moved'; readonly from: string; readonly to: string }
    | { readonly state: 'refused'; readonly url: string; readonly reason: string };
  /** This replica's certificates. `isRenewed` is true for those that Quorate renews automatically. */
  readonly certificates: readonly {
    readonly file: string | null;
    readonly notAfterMs: number;
    readonly isRenewed: boolean;
  }[];
  /** The reason why the custom TLS files cannot be used, or null if they work or none are configured. */
  readonly tlsFilesProblem: string | null;
  /** Null until this replica has read the ACME records. */
  readonly acme?: AcmeHealth | null | undefined;
  /** Keys or data of this replica that other users can access. */
  readonly permissionProblems?: HealthCheckFacts['FILE_PERMISSIONS_UNSAFE']['problems'] | undefined;
  /** The Node.js version of this replica. It is undefined if the replica runs from a source checkout. */
  readonly nodeVersion?: string | undefined;
  /** The reason why this replica cannot hold the virtual IP, or null if it can or none is configured. */
  readonly virtualIpProblem: string | null;
  readonly settings?: SettingsProblems | undefined;
  readonly hasCaKey: boolean;
  readonly hasClusterKey: boolean;
  /** The backup copies that failed verification. `hasOther` is true if another copy of the same backup is valid. */
  readonly corruptSnapshots: readonly HealthCheckFacts['BACKUP_CORRUPT'][];
  /** Set if this replica is the survivor of a quorum recovery. */
  readonly recovered: { readonly atMs: number; readonly fromGeneration: number } | null;
  /** The replicas that run another generation of this cluster while this generation also has quorum (split brain). */
  readonly competingReplicas: readonly { readonly name: string; readonly generation: number }[];
  /** Set if a node has presented a certificate of a newer generation that is not known to be abandoned. */
  readonly reportedGeneration?: Omit<HealthCheckFacts['NEWER_GENERATION_REPORTED'], 'generation'> | null | undefined;
  readonly generation: number;
  readonly backups: BackupHealth;
  /** Whether this cluster is suspended as a possible clone, or shares its backup location with another cluster. */
  readonly suspension: SuspensionHealth;
  /** The rejoin requests that are waiting for approval. */
  readonly rejoins: readonly (Omit<HealthCheckFacts['REJOIN_WAITING'], 'agoMs'> & { readonly requestedAtMs: number })[];
  readonly failingChannels: readonly HealthCheckFacts['ALERTS_FAILING'][];
  /** Absent until this replica has read the nodes. */
  readonly nodes?: readonly NodeHealth[];
  /** The problems of VMs, storage pools and VM backups, by health check. */
  readonly compute?: Partial<ComputeFacts> | undefined;
  /** The replicated files that this replica cannot download. */
  readonly missingFiles?: HealthCheckFacts['FILES_UNDER_REPLICATED']['files'];
  /** The jobs and schedules that need a specific replica or an external worker. */
  readonly boundWork: readonly HealthCheckFacts['JOBS_WITHOUT_WORKER'][];
  /** Null or absent unless the backlog is nearly full. */
  readonly jobBacklog?: HealthCheckFacts['JOB_BACKLOG_HIGH'] | null | undefined;
  /** Null or absent unless a share of the idempotency budget is nearly full. */
  readonly keyShare?: HealthCheckFacts['IDEMPOTENCY_BUDGET_HIGH'] | null | undefined;
  readonly failedJobs?: Pick<HealthCheckFacts, 'JOBS_FAILING' | 'JOBS_QUARANTINED' | 'JOBS_STALLED'> | undefined;
  /** Null if no CA rotation is in progress. */
  readonly caRotation:
    | (Omit<HealthCheckFacts['CA_ROTATION_RUNNING'], 'sinceMs'> & { readonly phaseAtMs: number })
    | null;
  /** Null if no upgrade is in progress. */
  readonly upgrade: HealthCheckFacts['UPGRADE_RUNNING'] | null;
  /** The cluster restore that has not finished on this replica, or null if there is none. */
  readonly restore: (Omit<HealthCheckFacts['RESTORE_RUNNING'], 'agoMs'> & { readonly startedAtMs: number }) | null;
  /** The hold after a restore. Absent or null if there is none. */
  readonly reviewOnHold?: Omit<HealthCheckFacts['CLUSTER_ON_HOLD'], 'agoMs'> | null | undefined;
  /** The keys of the stored records that could not be decoded. */
  readonly unreadableKeys: readonly string[];
};

/** The state of a node. `vms` is empty while the node is alive. */
export type NodeHealth = HealthCheckFacts['HOST_DOWN'] & {
  readonly isAlive: boolean;
  readonly isDrained: boolean;
  /** True if the node's liveness has not changed since it joined. */
  readonly isNew: boolean;
  /** True if the node's VMs unexpectedly run as the daemon's user. */
  readonly hasSharedUser: boolean;
};

/** Returns the name of a member for use in messages, or its ID if it has no name yet. */
export const memberLabel = (member: Member): string => member.name || member.id;

/** The state of the ACME certificate, as one replica sees it. */
export type AcmeHealth = {
  /** The last failed order of the cluster, or null if the last order succeeded. */
  readonly failure: { readonly message: string; readonly replica: string } | null;
  /** When the previous certificate expires, in ISO 8601 format. It is null without a failure or a certificate. */
  readonly notAfter: string | null;
  /** What this replica is unable to do. */
  readonly problems: readonly { readonly message: string; readonly hint: string }[];
};
