/**
 * Every way in which a replica ends by itself, or stops its etcd: who may decide it, for how long it holds, and what brings the replica back unattended.
 *
 * A living quorum outranks any single replica, file, answer or moment. So whoever ends a run or stops etcd has to name one of these, and a failure that
 * `endingOf` does not know to be for a person on this very host cannot end the process: the daemon says why it waits, and tries again.
 */
import type { ErrorCode } from '../errors/codes';

export type Ending = {
  /** `process`: the daemon ends. `run`: etcd and listeners end and begin anew in the same process. `etcd`: etcd alone, while the daemon tells why. */
  readonly ends: 'process' | 'run' | 'etcd';
  readonly when: string;
  readonly decidedBy: string;
  readonly lasts: string;
  readonly backBy: string;
};

export const endings = {
  // --- the process
  'stop-requested': {
    ends: 'process',
    when: 'The daemon receives SIGTERM or SIGINT',
    decidedBy: 'Any user who is allowed to signal the process',
    lasts: 'Until the daemon is started again',
    backBy: 'The next boot, or "systemctl start quorated"',
  },
  'startup-rejected': {
    ends: 'process',
    when: 'At startup, the configuration is invalid, the data belongs to another member or requires an upgrade to 0.3.2 first, or another quorated process uses the data directory',
    decidedBy: 'This host, during startup',
    lasts: 'Until an administrator fixes the reported problem',
    backBy: 'Manual: the daemon exits with status 78 or 73 and is not restarted',
  },
  'first-start-failed': {
    ends: 'process',
    when: 'On the first start, a requirement is missing: etcd, the CA, a free port or a valid join token',
    decidedBy: 'This host, during initial setup',
    lasts: 'Until an administrator fixes the reported problem',
    backBy:
      'Manual: the daemon exits with status 73, 77 or 78. If the replica has run before, the daemon retries instead (see "waiting")',
  },
  'removed-permanently': {
    ends: 'process',
    when: 'The member was removed, and rejoining is disabled (membership.rejoin: never) or an administrator denied the rejoin request',
    decidedBy: 'A quorum of the cluster and an administrator',
    lasts: 'Permanent: the data of the replica cannot be reused',
    backBy: 'Manual: the daemon exits with status 78. Run "quorated join" to add the host as a new member',
  },
  'version-changed': {
    ends: 'process',
    when: '"quorate upgrade" reaches this replica, and a different Quorate version is installed on its host',
    decidedBy: 'The rolling upgrade, one replica at a time, while the other voters have quorum',
    lasts: 'A few seconds',
    backBy:
      'Automatic: the daemon exits with status 75 and systemd restarts it. Without systemd, the daemon re-executes itself (Node.js 22.15 or newer)',
  },
  'internal-error': {
    ends: 'process',
    when: 'An unexpected internal error occurs',
    decidedBy: 'Not applicable',
    lasts: 'A few seconds',
    backBy: 'Automatic: the daemon exits with status 70 and systemd restarts it',
  },

  // --- a run: the same process begins anew
  waiting: {
    ends: 'run',
    when: 'The replica fails for any other reason, such as a wrong clock, a slow or full disk, a name conflict, no quorum, or a mount or address that is not available yet',
    decidedBy: 'This host',
    lasts: '2 to 30 seconds between retries',
    backBy: 'Automatic retry. Run "quorate cluster status" on the host to see the cause',
  },
  'left-behind': {
    ends: 'run',
    when: 'The cluster was recovered or restored to a new generation while this replica had no quorum',
    decidedBy: 'The quorum of the new generation. Replicas that kept their own quorum continue to run',
    lasts: 'Until the replica rejoins, or the recovery or restore is undone',
    backBy: 'The replica automatically requests to rejoin, subject to membership.rejoin',
  },
  removed: {
    ends: 'run',
    when: 'The member was removed from the cluster',
    decidedBy: 'A quorum of the cluster',
    lasts: 'Until the replica rejoins',
    backBy: 'The replica automatically requests to rejoin, subject to membership.rejoin',
  },
  'data-corrupt': {
    ends: 'run',
    when: "etcd or the daemon detects that the member's data is corrupt",
    decidedBy: 'The local etcd member',
    lasts: 'Until the replica rejoins, or its data is replaced',
    backBy: 'The replica automatically requests to rejoin, subject to membership.rejoin',
  },
  'data-missing': {
    ends: 'run',
    when: 'The host has a member identity but no etcd data, most likely because a disk is not mounted yet',
    decidedBy: 'This host',
    lasts: 'Until the data is available',
    backBy: 'Automatic, as soon as the data is available. After 10 minutes, the replica also requests to rejoin',
  },
  'local-restart-requested': {
    ends: 'run',
    when: '"quorated join" or root on this host requests a restart',
    decidedBy: 'The root user on this host',
    lasts: 'A few seconds',
    backBy: 'Automatic',
  },
  'restart-requested': {
    ends: 'run',
    when: 'An operator requests a restart with "quorate cluster member restart" or from the dashboard',
    decidedBy: 'An operator. Unless the restart is forced, the other voters must have quorum and be up to date',
    lasts: 'A few seconds',
    backBy: 'Automatic',
  },
  'join-pushed': {
    ends: 'run',
    when: 'An administrator adds this host to another cluster',
    decidedBy: 'An administrator of this host',
    lasts: 'A few seconds',
    backBy: 'Automatic: the replica restarts as a learner, or with its previous data if the join fails',
  },
  'join-failed': {
    ends: 'run',
    when: 'A join was aborted or rolled back, and this host has data from before the join',
    decidedBy: 'The target cluster, or this host if the join was not yet accepted',
    lasts: 'A few seconds',
    backBy: 'Automatic: the replica restarts with its previous data',
  },
  'ca-rotated': {
    ends: 'run',
    when: 'A step of "quorate ca rotate" requires the replica to load new certificates',
    decidedBy: 'The CA rotation, one replica at a time, while the other voters have quorum',
    lasts: 'A few seconds',
    backBy: 'Automatic',
  },
  upgraded: {
    ends: 'run',
    when: '"quorate upgrade" reaches this replica',
    decidedBy: 'The rolling upgrade, one replica at a time, while the other voters have quorum',
    lasts: 'A few seconds',
    backBy: 'Automatic: the replica restarts with the new etcd version',
  },
  'upgrade-rolled-back': {
    ends: 'run',
    when: 'The new etcd version fails to start during an upgrade',
    decidedBy: 'This host, before the new version has served any request',
    lasts: 'A few seconds',
    backBy: 'Automatic: the replica restarts with the previous etcd version',
  },
  rebuilt: {
    ends: 'run',
    when: "The replica's data differs from the majority, and the replica is being rebuilt",
    decidedBy: 'The leader (membership.rebuild_corrupt) or an administrator',
    lasts: 'A few seconds',
    backBy: 'Automatic: the replica rejoins as a learner',
  },
  restored: {
    ends: 'run',
    when: 'A cluster restore replaces the data on every replica',
    decidedBy: 'An administrator. All voters must be ready for the restore',
    lasts: 'A few seconds',
    backBy: 'Automatic: the replica restarts with the restored data',
  },
  recovered: {
    ends: 'run',
    when: 'This replica becomes a single-member cluster after a loss of quorum, or that recovery is undone',
    decidedBy: 'An administrator, after 20 seconds without quorum',
    lasts: 'A few seconds',
    backBy: 'Automatic',
  },

  // --- etcd alone
  'etcd-exited': {
    ends: 'etcd',
    when: 'etcd exits unexpectedly after a successful start',
    decidedBy: 'etcd',
    lasts: '0.25 to 30 seconds',
    backBy: 'Automatic: the supervisor keeps restarting etcd (health check ETCD_RESTARTING)',
  },
  'data-inconsistent': {
    ends: 'etcd',
    when: "The member's data differs from the majority at the same revision",
    decidedBy: 'The leader, based on the hashes reported by a majority of voters',
    lasts: "Until the member's data is replaced",
    backBy: 'Automatic if membership.rebuild_corrupt is "automatic". Otherwise, run "quorate cluster member rebuild"',
  },
  'recovery-in-progress': {
    ends: 'etcd',
    when: 'Another surviving replica is recovering the cluster, and this replica has agreed to wait',
    decidedBy: 'An administrator, while the cluster has no quorum',
    lasts: 'Until the recovery finishes or is aborted, a few minutes at most',
    backBy: 'Automatic, when the recovering replica releases this replica or after a restart',
  },
  'address-changed': {
    ends: 'etcd',
    when: "The host's IP address changed while etcd was running. etcd would take minutes to detect its broken connections",
    decidedBy: 'This host, if the cluster has other members',
    lasts: 'Less than a second',
    backBy: 'Automatic: the supervisor restarts etcd immediately',
  },
  'peer-addresses-changed': {
    ends: 'etcd',
    when: 'etcd has no leader, and the addresses of other members differ from its member list',
    decidedBy: 'This host, after those members have reported their new addresses',
    lasts: 'Less than a second',
    backBy: 'Automatic: the supervisor restarts etcd immediately and redirects it to the new addresses',
  },
  'database-full': {
    ends: 'etcd',
    when: 'The database is still at its quota after defragmentation. etcd restarts with a temporarily higher quota so that data can be deleted',
    decidedBy: 'The leader (maintenance.auto_defragment) or an operator, one member at a time',
    lasts: 'About a second',
    backBy: 'Automatic: the supervisor restarts etcd immediately',
  },
  'standby-defragments': {
    ends: 'etcd',
    when: 'The database of a standby needs defragmentation, which an etcd learner performs only at startup',
    decidedBy: 'The leader or operator that started the defragmentation, one member at a time',
    lasts: 'A few seconds per GiB',
    backBy: 'Automatic: the supervisor restarts etcd immediately',
  },
  'former-member-connected': {
    ends: 'etcd',
    when: 'A removed member is still connected to the peer port several seconds after its removal. etcd checks certificates only for new connections',
    decidedBy:
      'This replica. Replicas restart etcd one at a time, and only if quorum is preserved. A leader transfers leadership before the restart',
    lasts: '1 to 2 seconds',
    backBy: 'Automatic: the supervisor restarts etcd immediately',
  },
  'replica-stopping': {
    ends: 'etcd',
    when: 'The replica stops or restarts for one of the reasons above',
    decidedBy: 'Depends on why the replica stopped or restarted',
    lasts: 'Depends on why the replica stopped or restarted',
    backBy: 'etcd starts when the replica starts again',
  },
  orphaned: {
    ends: 'etcd',
    when: "An etcd process left over from a killed daemon is still using this replica's data",
    decidedBy: 'The daemon at its next start, after verifying the PID, start time and command line of the process',
    lasts: 'Less than a second',
    backBy: 'Automatic: the daemon starts a new etcd process',
  },
} as const satisfies Record<string, Ending>;
export type EndingName = keyof typeof endings;
type Of<Kind extends Ending['ends']> = {
  [Name in EndingName]: (typeof endings)[Name]['ends'] extends Kind ? Name : never;
}[EndingName];
/** What may end a run and begin another. */
export type RunEnding = Of<'run'>;
/** What may stop etcd while its run goes on, or with it. */
export type EtcdEnding = Of<'etcd'>;

/** Nothing that passes: a person on this very host has to do something, and whoever started the process is there to read it. */
const NOT_THIS_WAY: ReadonlySet<ErrorCode> = new Set<ErrorCode>([
  'CONFIG_INVALID',
  'IDENTITY_MISMATCH',
  'DATA_DIR_LOCKED',
  'UPGRADE_UNSUPPORTED',
]);

/** The same on a host that is being set up. On one that has served it may be a mount, an address or a copy that is not there yet. */
const AT_FIRST_START: ReadonlySet<ErrorCode> = new Set<ErrorCode>([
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
  /** `data.reason` of the error. */
  readonly reason: unknown;
  /** etcd has served on this host, under the identity that it has. */
  readonly hasServed: boolean;
  /** Whoever started the process is there to read why it ends. */
  readonly isFirstRun: boolean;
};

/** What a run that failed comes to. Every code has an answer, and it is `waiting` unless there is a reason for another. */
export const endingOf = ({ code, reason, hasServed, isFirstRun }: FailedRun): EndingName => {
  if (code === 'INTERNAL') return 'internal-error';
  if (code === 'GENERATION_FENCED') return 'left-behind';
  if (code === 'MEMBER_REMOVED') return 'removed';
  if (code === 'DATA_DIR_CORRUPT') return reason === DATA_AWAY ? 'data-missing' : 'data-corrupt';
  if (isFirstRun && NOT_THIS_WAY.has(code)) return 'startup-rejected';
  if (isFirstRun && !hasServed && AT_FIRST_START.has(code)) return 'first-start-failed';
  return 'waiting';
};

/** `data.reason` of a DATA_DIR_CORRUPT: there are none, and there were some. */
export const DATA_AWAY = 'data-missing';
