// The input of the health checks. The daemon collects a `HealthView` and passes it to `evaluateHealthChecks`.

import type { ClockOffset } from '../cluster/clocks';
import type { Disk } from '../cluster/disk';
import type { EtcdData } from '../cluster/etcd-change';
import type { Member } from '../cluster/member';
import type { QuorumReport } from '../cluster/reports';
import type { RestorePhase } from '../cluster-restore/restore/operation';
import type { RestoreReview } from '../cluster-restore/restore/review';
import type { BoundWork } from '../jobs/waits-for';
import type { RejoinReason } from '../join/rejoin';
import type { BackupHealth } from './backup-health';

/** Everything that one replica knows when it evaluates the health checks. */
export type HealthView = {
  readonly nowMs: number;
  readonly quorum: QuorumReport;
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
  readonly etcdRestarting: {
    readonly restarts: number;
    readonly reason: string;
    readonly remedy: string | null;
  } | null;
  /** The reasons that other daemons gave for their etcd being unavailable, by member ID. */
  readonly peerErrors: ReadonlyMap<string, PeerError>;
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
  readonly permissionProblems?: readonly Readonly<Record<'path' | 'problem' | 'command', string>>[] | undefined;
  /** A configuration file of this replica that has settings, but is not read. */
  readonly ignoredConfigFile?: string | null | undefined;
  /** The Node.js version of this replica. It is undefined if the replica runs from a source checkout. */
  readonly nodeVersion?: string | undefined;
  /** The reason why this replica cannot hold the virtual IP, or null if it can or none is configured. */
  readonly virtualIpProblem: string | null;
  readonly settings?: SettingsProblems | undefined;
  readonly hasCaKey: boolean;
  readonly hasClusterKey: boolean;
  /** The backup copies that failed verification. `hasOther` is true if another copy of the same backup is valid. */
  readonly corruptSnapshots: readonly {
    readonly replica: string;
    readonly name: string;
    readonly check: string;
    readonly detail: string;
    readonly hasOther: boolean;
  }[];
  /** True while a quorum recovery keeps this replica's etcd stopped. */
  readonly isRecovering?: boolean;
  /** Set if this replica is the survivor of a quorum recovery. */
  readonly recovered: { readonly atMs: number; readonly fromGeneration: number } | null;
  /** The replicas that run another generation of this cluster while this generation also has quorum (split brain). */
  readonly competingReplicas: readonly { readonly name: string; readonly generation: number }[];
  /** Set if a node has presented a certificate of a newer generation that is not known to be abandoned. */
  readonly reportedGeneration?:
    | { readonly holder: string; readonly newerGeneration: number; readonly isBlocking: boolean }
    | null
    | undefined;
  readonly generation: number;
  readonly backups: BackupHealth;
  /** Whether this cluster is suspended as a possible clone, or shares its backup location with another cluster. */
  readonly suspension: SuspensionHealth;
  /** The rejoin requests that are waiting for approval. */
  readonly rejoins: readonly { readonly name: string; readonly reason: RejoinReason; readonly requestedAtMs: number }[];
  readonly failingChannels: readonly { readonly channel: string; readonly failure: string }[];
  /** Absent until this replica has read the nodes. */
  readonly nodes?: readonly NodeHealth[];
  /** The replicated files that this replica cannot download. */
  readonly missingFiles?: readonly { readonly file: string; readonly reason: string }[];
  /** The jobs and schedules that need a specific replica or an external worker. */
  readonly boundWork: readonly BoundWork[];
  /** Null or absent unless the backlog is nearly full. */
  readonly jobBacklog?:
    | { readonly bytes: number; readonly limitBytes: number; readonly largestQueue: string }
    | null
    | undefined;
  /** Null or absent unless a share of the idempotency budget is nearly full. */
  readonly keyShare?:
    | {
        readonly keyKind: 'generated' | 'chosen';
        readonly bytes: number;
        readonly limitBytes: number;
      }
    | null
    | undefined;
  /** Null if no CA rotation is in progress. */
  readonly caRotation: {
    readonly phase: string;
    readonly now: string | null;
    readonly isHeld: boolean;
    readonly phaseAtMs: number;
  } | null;
  /** Null if no upgrade is in progress. */
  readonly upgrade: { readonly version: string } | null;
  /** The cluster restore that has not finished on this replica, or null if there is none. */
  readonly restore: {
    readonly id: string;
    readonly name: string | null;
    readonly phase: RestorePhase;
    readonly coordinator: string;
    readonly startedAtMs: number;
  } | null;
  /** The hold after a restore. Absent or null if there is none. */
  readonly reviewOnHold?: RestoreReview | null | undefined;
  /** The keys of the stored records that could not be decoded. */
  readonly unreadableKeys: readonly string[];
};

/** The state of a node. `vms` is empty while the node is alive. */
export type NodeHealth = SilentHostFacts & {
  readonly isAlive: boolean;
  readonly isDrained: boolean;
  /** True if the node's liveness has not changed since it joined. */
  readonly isNew: boolean;
  /** True if the node's VMs unexpectedly run as the daemon's user. */
  readonly hasSharedUser: boolean;
  /** True if other nodes ping the host, and all of them get replies. */
  readonly respondsToPings?: boolean;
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

/** Returns the name of the replica that evaluates the checks. */
export const selfName = ({ members }: HealthView): string => {
  const self = members.find(({ isSelf }) => isSelf);
  return self ? memberLabel(self) : 'this host';
};

export type SilentHostFacts = {
  readonly name: string;
  /** When the host stopped responding, in ISO 8601 format. It is null if this replica has never reached the host. */
  readonly since: string | null;
  /** The VMs that should be running on the host. A VM leaves the list when it fails over. */
  readonly vms: readonly { readonly name: string; readonly ha: boolean }[];
};

export type SuspensionReason = 'restored' | 'cloned' | 'moved';

/** What one replica knows about the suspension of its cluster. */
export type SuspensionHealth = {
  /** The reason, description and start of the suspension, or null if the cluster is not suspended. */
  readonly hold: { readonly reason: SuspensionReason; readonly message: string; readonly sinceMs: number } | null;
  /** Set if another cluster writes to the same backup location. */
  readonly contested: { readonly message: string; readonly sinceMs: number } | null;
  /** The numbers of schedules and jobs that are waiting to run. */
  readonly waiting: { readonly schedules: number; readonly jobs: number };
};
/** The state of a cluster that is neither suspended nor in conflict with a clone. */
export const NOT_SUSPENDED: SuspensionHealth = { hold: null, contested: null, waiting: { schedules: 0, jobs: 0 } };

/** The problems of the cluster settings, by health check. */
export type SettingsProblems = {
  /** `source` is where a replica overrides the setting, or null if it uses the cluster's value. */
  readonly SETTINGS_DIFFER: readonly {
    readonly key: string;
    readonly replicas: readonly {
      readonly name: string;
      readonly value: string | null;
      readonly source: string | null;
    }[];
  }[];
  readonly SETTINGS_NOT_APPLIED: readonly {
    readonly name: string;
    readonly problems: readonly { readonly key: string; readonly reason: string }[];
  }[];
};

/** Why the etcd of another replica is unavailable, according to its daemon. */
export type PeerError = { readonly reason: string; readonly remedy: string; readonly faultyDisk?: Disk | undefined };
