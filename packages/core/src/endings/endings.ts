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
  'asked-to-stop': {
    ends: 'process',
    when: 'SIGTERM or SIGINT',
    decidedBy: 'whoever may signal the process',
    lasts: 'until it is started',
    backBy: 'the next boot, or "systemctl start quorated"',
  },
  'not-this-way': {
    ends: 'process',
    when: 'a process starts with a configuration that cannot be followed, with data of another member, or beside another quorated on the same data',
    decidedBy: 'this host, before it has served in this process',
    lasts: 'until a person corrects what is named',
    backBy: 'nothing: status 78 or 73, for a person on this host',
  },
  'first-start-refused': {
    ends: 'process',
    when: 'a host that has never served lacks something: etcd, the CA, a usable port, a valid join token',
    decidedBy: 'this host; whoever sets it up is there',
    lasts: 'until a person corrects what is named',
    backBy: 'nothing: status 73, 77 or 78. A host that has served waits instead (waiting)',
  },
  'removed-for-good': {
    ends: 'process',
    when: 'its member was removed, and it may not ask to come back (membership.rejoin: never), or somebody refused it',
    decidedBy: 'a quorum of the cluster, and a person',
    lasts: 'for ever: its data cannot be used again',
    backBy: 'nothing: status 78. "quorated join" makes it a new member',
  },
  renewed: {
    ends: 'process',
    when: 'it is the turn of this replica in "quorate upgrade", and another Quorate lies on its host',
    decidedBy: 'the upgrade, one replica at a time, while the others are a quorum',
    lasts: 'seconds',
    backBy: 'itself, in place (Node.js 22.15 and newer), or systemd: status 75 is started again',
  },
  defect: {
    ends: 'process',
    when: 'an error that nobody foresaw',
    decidedBy: 'nobody',
    lasts: 'seconds',
    backBy: 'systemd: status 70 is started again',
  },

  // --- a run: the same process begins anew
  waiting: {
    ends: 'run',
    when: 'a start or a run failed for whatever else there is: a late clock, a slow or full disk, a name that is taken, no quorum, a mount or an address that is not there yet',
    decidedBy: 'this host, for a moment',
    lasts: '2 to 30 seconds, each time anew',
    backBy: 'itself; "quorate cluster status" on the host says what it waits for',
  },
  'left-behind': {
    ends: 'run',
    when: 'the cluster was recovered or restored while this replica had no quorum (a later generation)',
    decidedBy: 'the quorum of the later generation; a quorum that lived through that moment goes on',
    lasts: 'until it is let in again, or the later generation is taken back',
    backBy: 'membership.rejoin: it asks by itself',
  },
  removed: {
    ends: 'run',
    when: 'its member was removed from the cluster',
    decidedBy: 'a quorum of the cluster',
    lasts: 'until it is let in again',
    backBy: 'membership.rejoin: it asks by itself',
  },
  'data-damaged': {
    ends: 'run',
    when: 'etcd, or the daemon, finds that the data of this member cannot be used',
    decidedBy: 'etcd of this member',
    lasts: 'until it is let in again, or other data are there',
    backBy: 'membership.rejoin: it asks by itself',
  },
  'data-away': {
    ends: 'run',
    when: 'this host has an identity under which etcd served, and no data: most likely a disk that is not mounted yet',
    decidedBy: 'this host',
    lasts: 'until the data are there',
    backBy: 'itself, at once; after ten minutes it asks to be let in again as well',
  },
  'asked-to-restart': {
    ends: 'run',
    when: '"quorated join" or root on this host asks for it',
    decidedBy: 'root on this host',
    lasts: 'seconds',
    backBy: 'itself',
  },
  'restart-wished': {
    ends: 'run',
    when: 'an operator asks for it: "quorate cluster member restart", or the page',
    decidedBy: 'an operator; unless forced, only while the others are a quorum that has every write',
    lasts: 'seconds',
    backBy: 'itself',
  },
  'join-pushed': {
    ends: 'run',
    when: 'an administrator pulls this host into another cluster',
    decidedBy: 'an administrator of this host',
    lasts: 'seconds',
    backBy: 'itself: as a learner, or with its old data when the join fails',
  },
  'join-failed': {
    ends: 'run',
    when: 'a join was given up or undone, and this host has data of its own',
    decidedBy: 'the cluster that it joined, or this host before it was admitted',
    lasts: 'seconds',
    backBy: 'itself, with the data it had',
  },
  'ca-rotated': {
    ends: 'run',
    when: 'a step of "quorate ca rotate" needs new certificates in use',
    decidedBy: 'the rotation, one replica at a time, while the others are a quorum',
    lasts: 'seconds',
    backBy: 'itself',
  },
  upgraded: {
    ends: 'run',
    when: 'it is the turn of this replica in "quorate upgrade"',
    decidedBy: 'the upgrade, one replica at a time, while the others are a quorum',
    lasts: 'seconds',
    backBy: 'itself, with the new etcd',
  },
  'upgrade-taken-back': {
    ends: 'run',
    when: 'a new etcd that an upgrade chose does not come up',
    decidedBy: 'this host, before the new one has served',
    lasts: 'seconds',
    backBy: 'itself, with the etcd that it had',
  },
  rebuilt: {
    ends: 'run',
    when: 'its data differ from those of a majority, and it is to join again',
    decidedBy: 'the leader (membership.rebuild_corrupt), or an administrator',
    lasts: 'seconds',
    backBy: 'itself, as a learner',
  },
  restored: {
    ends: 'run',
    when: 'a restore of the whole cluster changes the data on every replica',
    decidedBy: 'an administrator; all voters have to be ready for it',
    lasts: 'seconds',
    backBy: 'itself, with the restored data',
  },
  recovered: {
    ends: 'run',
    when: 'this survivor goes on alone after its quorum was lost, or takes that back',
    decidedBy: 'an administrator, after 20 seconds without a quorum',
    lasts: 'seconds',
    backBy: 'itself',
  },

  // --- etcd alone
  'etcd-ended': {
    ends: 'etcd',
    when: 'etcd ended by itself, after it had served',
    decidedBy: 'etcd',
    lasts: '0.25 to 30 seconds',
    backBy: 'the supervisor, for as long as it takes (condition ETCD_RESTARTING)',
  },
  'data-disowned': {
    ends: 'etcd',
    when: 'a majority holds other data than this member at the same revision',
    decidedBy: 'a majority of the voters, by the leader',
    lasts: 'until its data are replaced',
    backBy: 'membership.rebuild_corrupt: automatic; else "quorate cluster member rebuild"',
  },
  'standing-aside': {
    ends: 'etcd',
    when: 'another survivor recovers the cluster and this one agreed to wait',
    decidedBy: 'an administrator, while there is no quorum',
    lasts: 'until the other serves or gives up, at most minutes',
    backBy: 'itself: released, or after a restart',
  },
  'address-changed': {
    ends: 'etcd',
    when: 'this host got another address, or its own back, while etcd ran: connections from before lead nowhere, which takes minutes to be noticed',
    decidedBy: 'this host, where there are other members',
    lasts: 'less than a second',
    backBy: 'the supervisor, at once',
  },
  'members-elsewhere': {
    ends: 'etcd',
    when: 'it has no leader, and other members are at other addresses than its member list says',
    decidedBy: 'this host, when those members have told it where they are',
    lasts: 'less than a second',
    backBy: 'the supervisor, at once: etcd is led to them',
  },
  'database-full': {
    ends: 'etcd',
    when: 'its database is as large as its quota after everything free was given back, and no write is taken: it gets room for what deletes',
    decidedBy: 'whoever reclaims the space: the leader by itself (maintenance.auto_reclaim), or an operator; one member after the other',
    lasts: 'a second',
    backBy: 'the supervisor, at once',
  },
  'standby-defragments': {
    ends: 'etcd',
    when: 'a standby is to give the free space of its database back: a learner does that only when it starts',
    decidedBy: 'whoever reclaims the space; one member after the other',
    lasts: 'seconds for a gigabyte',
    backBy: 'the supervisor, at once',
  },
  'former-member-connected': {
    ends: 'etcd',
    when: 'a connection to its peer port that belongs to no member is still open some seconds after a removal; etcd checks certificates only when a connection begins',
    decidedBy:
      'this replica, one at a time in the cluster, and not while another voter is down and the quorum depends on this one; the leader hands over first',
    lasts: 'a second or two',
    backBy: 'the supervisor, at once',
  },
  'run-over': {
    ends: 'etcd',
    when: 'the run around it ends for one of the reasons above',
    decidedBy: 'whoever ended the run',
    lasts: 'as long as that',
    backBy: 'the next run',
  },
  orphaned: {
    ends: 'etcd',
    when: 'an etcd of a killed daemon still runs on the data of this replica',
    decidedBy: 'the next start; pid, start time and command line must all say that it is the one',
    lasts: 'less than a second',
    backBy: 'the start that ended it',
  },
} as const satisfies Record<string, Ending>;
export type EndingName = keyof typeof endings;
type Of<Kind extends Ending['ends']> = { [Name in EndingName]: (typeof endings)[Name]['ends'] extends Kind ? Name : never }[EndingName];
/** What may end a run and begin another. */
export type RunEnding = Of<'run'>;
/** What may stop etcd while its run goes on, or with it. */
export type EtcdEnding = Of<'etcd'>;

/** Nothing that passes: a person on this very host has to do something, and whoever started the process is there to read it. */
const NOT_THIS_WAY: ReadonlySet<ErrorCode> = new Set<ErrorCode>(['CONFIG_INVALID', 'IDENTITY_MISMATCH', 'DATA_DIR_LOCKED']);

/** The same on a host that is being set up. On one that has served it may be a mount, an address or a copy that is not there yet. */
const AT_FIRST_START: ReadonlySet<ErrorCode> = new Set<ErrorCode>([
  'FILE_DENIED',
  'LISTEN_FAILED',
  'ETCD_NOT_FOUND',
  'ETCD_VERSION_UNSUPPORTED',
  'TIMER_PROFILE_UNSAFE',
  'CA_MISSING',
  'CERT_INVALID',
  'CLUSTER_KEY_INVALID',
  'SNAPSHOT_BROKEN',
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
  if (code === 'INTERNAL') return 'defect';
  if (code === 'GENERATION_FENCED') return 'left-behind';
  if (code === 'MEMBER_REMOVED') return 'removed';
  if (code === 'DATA_DIR_DAMAGED') return reason === DATA_AWAY ? 'data-away' : 'data-damaged';
  if (isFirstRun && NOT_THIS_WAY.has(code)) return 'not-this-way';
  if (isFirstRun && !hasServed && AT_FIRST_START.has(code)) return 'first-start-refused';
  return 'waiting';
};

/** `data.reason` of a DATA_DIR_DAMAGED: there are none, and there were some. */
export const DATA_AWAY = 'data-away';
