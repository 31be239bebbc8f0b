/**
 * The table of all reasons for which a replica exits, restarts or stops its etcd. docs/reference/exit-reasons.md is
 * generated from it.
 *
 * A "run" is one lifetime of etcd and the listeners within the daemon process. Code that ends a run or stops etcd must
 * name a reason from this table. A cluster with quorum takes precedence over what a single replica, file or response
 * indicates. So the process exits only for failures that an administrator must fix on this host, and for bugs. After
 * any other failure, the daemon reports the cause and retries.
 */
import type { ErrorCode } from '../errors/codes';

export type ExitReasonInfo = {
  /**
   * What stops. `process`: the daemon exits. `run`: etcd and the listeners restart within the same process. `etcd`:
   * only etcd stops, and the daemon reports the reason.
   */
  readonly ends: 'process' | 'run' | 'etcd';
  readonly when: string;
  readonly decidedBy: string;
  /** How long the replica or etcd stays stopped. */
  readonly duration: string;
  /** How the replica recovers. */
  readonly recovery: string;
};

export const exitReasons = {
  // --- The process exits
  'stop-requested': {
    ends: 'process',
    when: 'The daemon receives SIGTERM or SIGINT',
    decidedBy: 'Any user who is allowed to signal the process',
    duration: 'Until the daemon is started again',
    recovery: 'The next boot, or "systemctl start quorated"',
  },
  'startup-rejected': {
    ends: 'process',
    when: 'At startup, the configuration is invalid, the data belongs to another member or to an unsupported version, or another quorated process uses the data directory',
    decidedBy: 'This host, during startup',
    duration: 'Until an administrator fixes the reported problem',
    recovery: 'Manual: the daemon exits with status 78 or 73 and is not restarted',
  },
  'first-start-failed': {
    ends: 'process',
    when: 'On the first start, a requirement is missing: etcd, the CA, a free port or a valid join token',
    decidedBy: 'This host, during initial setup',
    duration: 'Until an administrator fixes the reported problem',
    recovery:
      'Manual: the daemon exits with status 73, 77 or 78. If the replica has run before, the daemon retries instead (see "waiting")',
  },
  'removed-permanently': {
    ends: 'process',
    when: 'The member was removed, and rejoining is disabled (membership.rejoin: never) or an administrator denied the rejoin request',
    decidedBy: 'A quorum of the cluster and an administrator',
    duration: 'Permanent: the data of the replica cannot be reused',
    recovery: 'Manual: the daemon exits with status 78. Run "quorated join" to add the host as a new member',
  },
  'version-changed': {
    ends: 'process',
    when: '"quorate cluster upgrade" reaches this replica, and a different Quorate version is installed on its host',
    decidedBy: 'The rolling upgrade, one replica at a time, while the other voters have quorum',
    duration: 'A few seconds',
    recovery:
      'Automatic: the daemon exits with status 75 and systemd restarts it. Without systemd, the daemon re-executes itself',
  },
  'internal-error': {
    ends: 'process',
    when: 'An unexpected internal error occurs',
    decidedBy: 'Not applicable',
    duration: 'A few seconds',
    recovery: 'Automatic: the daemon exits with status 70 and systemd restarts it',
  },

  // --- The run restarts within the same process
  waiting: {
    ends: 'run',
    when: 'The replica fails for any other reason, such as a wrong clock, a slow or full disk, a name conflict, no quorum, or a mount or address that is not available yet',
    decidedBy: 'This host',
    duration: '2 to 30 seconds between retries',
    recovery: 'Automatic retry. Run "quorate cluster status" on the host to see the cause',
  },
  'left-behind': {
    ends: 'run',
    when: 'The cluster was recovered or restored to a new generation while this replica had no quorum',
    decidedBy: 'The quorum of the new generation. Replicas that kept their own quorum continue to run',
    duration: 'Until the replica rejoins, or the restore is rolled back',
    recovery: 'The replica automatically requests to rejoin, subject to membership.rejoin',
  },
  removed: {
    ends: 'run',
    when: 'The member was removed from the cluster',
    decidedBy: 'A quorum of the cluster',
    duration: 'Until the replica rejoins',
    recovery: 'The replica automatically requests to rejoin, subject to membership.rejoin',
  },
  'data-corrupt': {
    ends: 'run',
    when: "etcd or the daemon detects that the member's data is corrupt",
    decidedBy: 'The local etcd member',
    duration: 'Until the replica rejoins, or its data is replaced',
    recovery: 'The replica automatically requests to rejoin, subject to membership.rejoin',
  },
  'data-missing': {
    ends: 'run',
    when: 'The host has a member identity but no etcd data, most likely because a disk is not mounted yet',
    decidedBy: 'This host',
    duration: 'Until the data is available',
    recovery: 'Automatic, as soon as the data is available. After 10 minutes, the replica also requests to rejoin',
  },
  'local-restart-requested': {
    ends: 'run',
    when: '"quorated join" or root on this host requests a restart',
    decidedBy: 'The root user on this host',
    duration: 'A few seconds',
    recovery: 'Automatic',
  },
  'restart-requested': {
    ends: 'run',
    when: 'An operator requests a restart with "quorate cluster member restart" or from the dashboard',
    decidedBy: 'An operator. Unless the restart is forced, the other voters must have quorum and be up to date',
    duration: 'A few seconds',
    recovery: 'Automatic',
  },
  'join-pushed': {
    ends: 'run',
    when: 'An administrator adds this host to another cluster',
    decidedBy: 'An administrator of this host',
    duration: 'A few seconds',
    recovery: 'Automatic: the replica restarts as a learner, or with its previous data if the join fails',
  },
  'site-recovered': {
    ends: 'run',
    when: 'The setup page has restored a lost cluster on this new host',
    decidedBy: 'A user who has the setup secret',
    duration: 'A few seconds',
    recovery: 'Automatic: the replica restarts with the restored data',
  },
  'join-failed': {
    ends: 'run',
    when: 'A join was aborted or rolled back, and this host has data from before the join',
    decidedBy: 'The target cluster, or this host if the join was not yet accepted',
    duration: 'A few seconds',
    recovery: 'Automatic: the replica restarts with its previous data',
  },
  'ca-rotated': {
    ends: 'run',
    when: 'A step of "quorate cluster rotate --ca" requires the replica to load new certificates',
    decidedBy: 'The CA rotation, one replica at a time, while the other voters have quorum',
    duration: 'A few seconds',
    recovery: 'Automatic',
  },
  upgraded: {
    ends: 'run',
    when: '"quorate cluster upgrade" reaches this replica, and only its etcd has changed',
    decidedBy: 'The rolling upgrade, one replica at a time, while the other voters have quorum',
    duration: 'A few seconds',
    recovery: 'Automatic: the replica restarts with the new etcd version',
  },
  rebuilt: {
    ends: 'run',
    when: "The replica's data differs from the majority, and the replica is being rebuilt",
    decidedBy: 'The leader (membership.rebuild_corrupt) or an administrator',
    duration: 'A few seconds',
    recovery: 'Automatic: the replica rejoins as a learner',
  },
  restored: {
    ends: 'run',
    when: 'A cluster restore replaces the data on every replica',
    decidedBy: 'An administrator. All voters must be ready for the restore',
    duration: 'A few seconds',
    recovery: 'Automatic: the replica restarts with the restored data',
  },
  recovered: {
    ends: 'run',
    when: 'This replica becomes a single-member cluster after a loss of quorum',
    decidedBy: 'An administrator, after 20 seconds without quorum',
    duration: 'A few seconds',
    recovery: 'Automatic',
  },

  // --- Only etcd stops
  'etcd-exited': {
    ends: 'etcd',
    when: 'etcd exits unexpectedly after a successful start',
    decidedBy: 'etcd',
    duration: '0.25 to 30 seconds',
    recovery: 'Automatic: the supervisor keeps restarting etcd (health check ETCD_RESTARTING)',
  },
  'data-inconsistent': {
    ends: 'etcd',
    when: "The member's data differs from the majority at the same revision",
    decidedBy: 'The leader, based on the hashes reported by a majority of voters',
    duration: "Until the member's data is replaced",
    recovery: 'Automatic if membership.rebuild_corrupt is "automatic". Otherwise, run "quorate cluster member rebuild"',
  },
  'recovery-in-progress': {
    ends: 'etcd',
    when: 'Another surviving replica is recovering the cluster, and this replica has agreed to wait',
    decidedBy: 'An administrator, while the cluster has no quorum',
    duration: 'Until the recovery finishes or is aborted, a few minutes at most',
    recovery: 'Automatic, when the recovering replica releases this replica or after a restart',
  },
  'address-changed': {
    ends: 'etcd',
    when: "The host's IP address changed while etcd was running. etcd would take minutes to detect its broken connections",
    decidedBy: 'This host, if the cluster has other members',
    duration: 'Less than a second',
    recovery: 'Automatic: the supervisor restarts etcd immediately',
  },
  'connections-stalled': {
    ends: 'etcd',
    when: "A network outage has ended, but etcd's old connections still wait for TCP's next retransmission, which can take two minutes",
    decidedBy: 'This replica, if its etcd has no quorum although a majority of the voters accepts new connections',
    duration: '1 to 2 seconds',
    recovery: 'Automatic: the supervisor restarts etcd immediately',
  },
  'peer-addresses-changed': {
    ends: 'etcd',
    when: 'etcd has no leader, and the addresses of other members differ from its member list',
    decidedBy: 'This host, after those members have reported their new addresses',
    duration: 'Less than a second',
    recovery: 'Automatic: the supervisor restarts etcd immediately and redirects it to the new addresses',
  },
  'database-full': {
    ends: 'etcd',
    when: 'The database is still at its quota after defragmentation. etcd restarts with a temporarily higher quota so that data can be deleted',
    decidedBy: 'The leader (maintenance.auto_defragment) or an operator, one member at a time',
    duration: 'About a second',
    recovery: 'Automatic: the supervisor restarts etcd immediately',
  },
  'standby-defragments': {
    ends: 'etcd',
    when: 'The database of a standby needs defragmentation, which an etcd learner performs only at startup',
    decidedBy: 'The leader or operator that started the defragmentation, one member at a time',
    duration: 'A few seconds per GiB',
    recovery: 'Automatic: the supervisor restarts etcd immediately',
  },
  'former-member-connected': {
    ends: 'etcd',
    when: 'A removed member is still connected to the peer port several seconds after its removal. etcd checks certificates only for new connections',
    decidedBy:
      'This replica. Replicas restart etcd one at a time, and only if quorum is preserved. A leader transfers leadership before the restart',
    duration: '1 to 2 seconds',
    recovery: 'Automatic: the supervisor restarts etcd immediately',
  },
  'replica-stopping': {
    ends: 'etcd',
    when: 'The replica stops or restarts for one of the reasons above',
    decidedBy: 'Depends on why the replica stopped or restarted',
    duration: 'Depends on why the replica stopped or restarted',
    recovery: 'etcd starts when the replica starts again',
  },
  orphaned: {
    ends: 'etcd',
    when: "An etcd process left over from a killed daemon is still using this replica's data",
    decidedBy: 'The daemon at its next start, after verifying the PID, start time and command line of the process',
    duration: 'Less than a second',
    recovery: 'Automatic: the daemon starts a new etcd process',
  },
} as const satisfies Record<string, ExitReasonInfo>;
export type ExitReason = keyof typeof exitReasons;
type ReasonsThatStop<Kind extends ExitReasonInfo['ends']> = {
  [Name in ExitReason]: (typeof exitReasons)[Name]['ends'] extends Kind ? Name : never;
}[ExitReason];
/** A reason to end a run and start another. */
export type RestartReason = ReasonsThatStop<'run'>;
/** A reason to stop etcd, either during a run or at its end. */
export type EtcdStopReason = ReasonsThatStop<'etcd'>;

/**
 * Permanent errors that an administrator must fix on this host. At startup, that administrator sees the error message.
 */
const FATAL_AT_STARTUP: ReadonlySet<ErrorCode> = new Set<ErrorCode>([
  'CONFIG_INVALID',
  'IDENTITY_MISMATCH',
  'DATA_DIR_LOCKED',
  'UPGRADE_UNSUPPORTED',
]);

/**
 * Errors that are fatal only during initial setup. On a host that has run before, the cause may be temporary, such as a
 * mount, an address or a copied file that is not available yet.
 */
const FATAL_DURING_SETUP: ReadonlySet<ErrorCode> = new Set<ErrorCode>([
  'FILE_PERMISSION_DENIED',
  'LISTEN_FAILED',
  'ETCD_NOT_FOUND',
  'ETCD_VERSION_UNSUPPORTED',
  'TIMER_PROFILE_UNSAFE',
  'CA_MISSING',
  'CERT_INVALID',
  'CLUSTER_KEY_INVALID',
  'SNAPSHOT_CORRUPT',
  'PARTIAL_JOIN',
  'JOIN_TOKEN_INVALID',
  'JOIN_TOKEN_EXHAUSTED',
  'JOIN_FINGERPRINT_MISMATCH',
  'JOIN_CLUSTER_TOKEN_MISMATCH',
  'JOIN_VERSION_INCOMPATIBLE',
  'RECOVERY_UNFINISHED',
]);

export type FailedRun = {
  readonly code: ErrorCode;
  /** The error's `data.reason`. */
  readonly reason: unknown;
  /** Whether etcd has already served requests on this host with its current identity. */
  readonly hasServed: boolean;
  /** Whether this is the first run of the process, so that the user who started the process sees why it exits. */
  readonly isFirstRun: boolean;
};

/** Maps a failed run to an exit reason. Errors without special handling map to `waiting`, which retries. */
export const classifyFailure = ({ code, reason, hasServed, isFirstRun }: FailedRun): ExitReason => {
  if (code === 'INTERNAL') return 'internal-error';
  if (code === 'GENERATION_FENCED') return 'left-behind';
  if (code === 'MEMBER_REMOVED') return 'removed';
  if (code === 'DATA_DIR_CORRUPT') return reason === DATA_MISSING ? 'data-missing' : 'data-corrupt';
  if (isFirstRun && FATAL_AT_STARTUP.has(code)) return 'startup-rejected';
  if (isFirstRun && !hasServed && FATAL_DURING_SETUP.has(code)) return 'first-start-failed';
  return 'waiting';
};

/** The `data.reason` of a `DATA_DIR_CORRUPT` error when the host used to have etcd data and now has none. */
export const DATA_MISSING = 'data-missing';
