// The values that the `*-checks.ts` files pass to `message-catalog.ts` to fill in the messages of a failing check.
import type { Maintenance } from '../cluster/member';
import type { RestorePhase } from '../cluster-backups/restore/operation';
import type { RestoreReview } from '../cluster-backups/restore/review';
import type { AddressFacts } from './address-messages';
import type { BackupFacts } from './backup-messages';
import type { ComputeFacts } from './compute-messages';
import type { DiskFacts } from './disk-messages';
import type { PendingFacts } from './pending-messages';
import type { NoQuorumFacts } from './quorum-messages';
import type { SettingsFacts } from './settings-messages';
import type { SilentHostFacts } from './silent-host-messages';
import type { SuspensionFacts } from './suspension-messages';
import type { TimeFacts } from './time-messages';
import type { VersionFacts } from './version-messages';

/** The facts that each health check's message needs, by code. Sizes are in bytes, and times in milliseconds. */
export type HealthCheckFacts = AddressFacts &
  SettingsFacts &
  VersionFacts &
  TimeFacts &
  PendingFacts &
  BackupFacts &
  ComputeFacts &
  SuspensionFacts &
  DiskFacts & {
    NO_QUORUM: NoQuorumFacts;
    NO_LEADER: { readonly reachable: number; readonly voters: number };
    TOLERANCE_ZERO: { readonly voters: number; readonly reachable: number; readonly down: readonly string[] };
    EVEN_VOTERS: { readonly voters: number; readonly toleranceNominal: number };
    RECOVERED_SINGLE_REPLICA: { readonly name: string; readonly at: string; readonly fromGeneration: number };
    /** `other` is the name or URL of a replica that runs another generation of the same cluster. */
    GENERATIONS_DIVERGED: { readonly generation: number; readonly other: string; readonly otherGeneration: number };
    /**
     * `reportedError` is the member's own explanation of why its etcd is unavailable, or null if its daemon does not
     * respond.
     */
    MEMBER_UNREACHABLE: {
      readonly isStandby?: boolean;
      readonly isSelf?: boolean;
      readonly name: string;
      readonly lastContactAt: string | null;
      readonly reportedError: { readonly reason: string; readonly remedy: string } | null;
    };
    REPLICAS_SLOW: { readonly names: readonly string[] };
    MEMBER_IN_MAINTENANCE: Maintenance & { readonly name: string; readonly isUp: boolean };
    LEARNER_STALLED: { readonly name: string; readonly reason: string };
    LEARNER_DANGLING: { readonly id: string; readonly name: string; readonly peerUrl: string };
    JOIN_ROLLED_BACK: { readonly name: string; readonly reason: string; readonly agoMs: number };
    /**
     * `fullInMs` is the time until the database is full at the current growth rate, or null if it is unknown or the
     * database is not growing.
     */
    DATABASE_NEARLY_FULL: {
      readonly name: string;
      readonly sizeBytes: number;
      readonly quotaBytes: number;
      readonly fullInMs: number | null;
    };
    ALARM_NOSPACE: { readonly message: string };
    ALARM_CORRUPT: { readonly message: string };
    MEMBER_CORRUPT: {
      readonly name: string;
      readonly revision: string;
      readonly hash: string;
      readonly majorityHash: string;
      readonly majority: readonly string[];
    };
    /** `remedy` is null unless the cause is known. */
    ETCD_RESTARTING: {
      readonly name: string;
      readonly restarts: number;
      readonly reason: string;
      readonly remedy: string | null;
    };
    /** `isBlocking` is true if this replica rejects all credentials because of the report. */
    NEWER_GENERATION_REPORTED: {
      readonly generation: number;
      readonly holder: string;
      readonly newerGeneration: number;
      readonly isBlocking: boolean;
    };
    TLS_FILES_INVALID: { readonly name: string; readonly reason: string };
    CA_KEY_MISSING: { readonly name: string };
    HOST_DOWN: SilentHostFacts;
    NODE_NOT_READY: SilentHostFacts;
    NODE_SHARED_USER: { readonly name: string };
    FILES_UNDER_REPLICATED: {
      readonly name: string;
      readonly files: readonly { readonly file: string; readonly reason: string }[];
    };
    CLUSTER_KEY_MISSING: { readonly name: string };
    UPGRADE_RUNNING: { readonly version: string };
    MODE_IGNORED: { readonly name: string };
    BACKUP_CORRUPT: {
      readonly replica: string;
      readonly name: string;
      readonly check: string;
      readonly detail: string;
      readonly hasOther: boolean;
    };
    RECORD_UNREADABLE: { readonly keys: readonly string[] };
    CLUSTER_ON_HOLD: RestoreReview & { readonly agoMs: number };
    /** `name` is the name of the backup, or null if an earlier restore is being undone. */
    RESTORE_RUNNING: {
      readonly id: string;
      readonly name: string | null;
      readonly phase: RestorePhase;
      readonly coordinator: string;
      readonly agoMs: number;
    };
  };
