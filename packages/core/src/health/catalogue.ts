/**
 * The words of every condition: what is wrong, why it matters, what shows it, what to do.
 *
 * A code without an entry does not compile, and neither does an entry whose facts are not declared. Deciding whether a condition holds
 * is `evaluate.ts`; a condition never decides anything itself.
 */
import type { Maintenance } from '../cluster/member';
import type { RestorePhase } from '../restore/operation';
import { type AddressFacts, aboutAddresses } from './address-conditions';
import { aboutBackups, type BackupFacts } from './backup-words';
import type { Condition, ConditionCode } from './condition';
import { aboutDisks, type DiskFacts } from './disk-words';
import { list } from './list';
import { aboutOutward, type OutwardFacts } from './outward-words';
import { describeNoQuorum, describeOwnEtcdDown, describeSlowReplicas, type NoQuorumFacts } from './quorum-conditions';
import { ago, duration } from './spans';
import { aboutTime, type TimeFacts } from './time-words';
import { aboutVersions, type VersionFacts } from './version-words';
import { aboutWaits, type WaitsFacts } from './waits-words';

/** What each condition needs to know. Sizes in bytes, times in milliseconds. */
export type ConditionFacts = AddressFacts &
  VersionFacts &
  TimeFacts &
  WaitsFacts &
  BackupFacts &
  OutwardFacts &
  DiskFacts & {
    NO_QUORUM: NoQuorumFacts;
    NO_LEADER: { readonly reachable: number; readonly voters: number };
    TOLERANCE_ZERO: { readonly voters: number; readonly reachable: number; readonly down: readonly string[] };
    EVEN_VOTERS: { readonly voters: number; readonly toleranceNominal: number };
    RECOVERED_ALONE: { readonly name: string; readonly at: string; readonly fromGeneration: number };
    /** `other`: who runs as another generation of the same cluster, a name or a URL. */
    GENERATIONS_DIVERGED: { readonly generation: number; readonly other: string; readonly otherGeneration: number };
    /** `told`: its quorated answers, and says why its etcd does not serve; null: it does not answer. */
    MEMBER_UNREACHABLE: {
      readonly isStandby?: boolean;
      readonly isSelf?: boolean;
      readonly name: string;
      readonly lastContactAt: string | null;
      readonly told: { readonly reason: string; readonly remedy: string } | null;
    };
    REPLICAS_SLOW: { readonly names: readonly string[] };
    MEMBER_IN_MAINTENANCE: Maintenance & { readonly name: string; readonly isUp: boolean };
    LEARNER_STALLED: { readonly name: string; readonly reason: string };
    LEARNER_DANGLING: { readonly id: string; readonly name: string; readonly peerUrl: string };
    JOIN_UNDONE: { readonly name: string; readonly reason: string; readonly agoMs: number };
    /** `fullInMs`: until it is full if it goes on as it did; null: not known, or it does not grow. */
    DATABASE_NEARLY_FULL: { readonly name: string; readonly sizeBytes: number; readonly quotaBytes: number; readonly fullInMs: number | null };
    ALARM_NOSPACE: { readonly message: string };
    ALARM_CORRUPT: { readonly message: string };
    MEMBER_CORRUPT: {
      readonly name: string;
      readonly revision: string;
      readonly hash: string;
      readonly majorityHash: string;
      readonly majority: readonly string[];
    };
    /** `remedy`: where the reason is known. */
    ETCD_RESTARTING: { readonly name: string; readonly restarts: number; readonly reason: string; readonly remedy: string | null };
    TLS_FILES_BROKEN: { readonly name: string; readonly reason: string };
    CA_KEY_MISSING: { readonly name: string };
    NODE_NOT_READY: { readonly name: string; readonly since: string };
    NODE_SHARED_USER: { readonly name: string };
    FILES_LACKING: { readonly name: string; readonly files: readonly { readonly file: string; readonly why: string }[] };
    CLUSTER_KEY_MISSING: { readonly name: string };
    /** `stoppedWhy`: nobody restarts until a person lets it go on; null: it goes on by itself. */
    UPGRADE_RUNNING: { readonly to: string; readonly now: string | null; readonly stoppedWhy: string | null; readonly sinceMs: number };
    MODE_IGNORED: { readonly name: string };
    SNAPSHOT_BROKEN_FOUND: { readonly replica: string; readonly name: string; readonly check: string; readonly detail: string; readonly hasOther: boolean };
    RECORD_UNREADABLE: { readonly keys: readonly string[] };
    /** `name`: of the snapshot; null: an earlier restore is taken back. */
    RESTORE_RUNNING: { readonly id: string; readonly name: string | null; readonly phase: RestorePhase; readonly coordinator: string; readonly agoMs: number };
  };

type Entry<Code extends ConditionCode> = (facts: ConditionFacts[Code]) => Omit<Condition, 'code'>;

/** Preparing a large snapshot takes minutes; more than that needs somebody. */
export const RESTORE_LEFT_MS = 900_000;
/** A phase takes seconds; one that takes this long waits for somebody. */
const ROTATION_SLOW_MS = 10 * 60_000;
/** Above this part of its quota the database needs somebody today. */
export const DATABASE_CRITICAL_PART = 0.95;

const aboutQuorum = {
  NO_QUORUM: describeNoQuorum,
  NO_LEADER: ({ reachable, voters }) => ({
    severity: 'critical',
    title: 'There is no leader: writes wait.',
    why: 'An election is in progress or cannot be won. It usually takes one or two election time-outs.',
    evidence: `${reachable} of ${voters} voters are up, none leads`,
    remedy: 'Wait a few seconds. If it lasts, look at the network between the replicas and at their clocks and disks.',
    subject: null,
  }),
  TOLERANCE_ZERO: ({ voters, reachable, down }) =>
    voters === 1
      ? {
          severity: 'info',
          title: 'There is one replica: its loss is the loss of the service and its data.',
          why: 'A cluster of one has no redundancy.',
          evidence: '1 voter',
          remedy: 'Add two replicas: "quorate cluster join-token create --max-uses 2", then "quorated join" on each.',
          subject: null,
        }
      : {
          severity: 'warning',
          title: 'The next failure stops all writes.',
          why: 'Exactly as many voters are up as a majority needs.',
          evidence: `${reachable} of ${voters} voters are up${down.length > 0 ? `; down: ${list(down)}` : ''}`,
          remedy:
            down.length > 0
              ? `Bring ${list(down)} back, or replace it.`
              : 'Add a replica: "quorate cluster join-token create", then "quorated join" on a new host.',
          subject: null,
        },
  EVEN_VOTERS: ({ voters, toleranceNominal }) => ({
    severity: 'info',
    title: 'The number of voters is even.',
    why: `${voters} voters survive no more failures than ${voters - 1}, and need one more vote for every write.`,
    evidence: `${voters} voters, tolerance ${toleranceNominal}`,
    remedy: 'Add one replica, or remove one.',
    subject: null,
  }),
  GENERATIONS_DIVERGED: ({ generation, other, otherGeneration }) => ({
    severity: 'critical',
    title: 'Two clusters with the same identity run side by side.',
    why: 'One was recovered or restored while the other still had a quorum. Each takes writes that the other never sees.',
    evidence: `this cluster is of generation ${generation}, ${other} runs as generation ${otherGeneration}`,
    remedy:
      'Choose which one is to stay. On each host of the other: "quorated join --invite qri_… --force" makes it a replica of the one that stays and sets its data aside; or stop quorated there.',
    subject: null,
  }),
  RECOVERED_ALONE: ({ name, at, fromGeneration }) => ({
    severity: 'warning',
    title: `${name} goes on alone since the quorum was lost.`,
    why: 'It is all that is left of the cluster: losing its disk now would lose everything.',
    evidence: `recovered from generation ${fromGeneration} at ${at}; 1 voter`,
    remedy:
      'Grow again now: "quorate cluster join-token create", then "quorated join --invite qri_… --force" on each new, wiped or old host. If the lost hosts turn out to be whole, it can be taken back until then: "quorate recover undo".',
    subject: name,
  }),
} satisfies Partial<{ [Code in ConditionCode]: Entry<Code> }>;

const aboutMembers = {
  MEMBER_UNREACHABLE: ({ name, lastContactAt, told, isStandby, isSelf }) =>
    isSelf
      ? describeOwnEtcdDown(name)
      : {
          severity: 'warning',
          title: told === null ? `${name} does not answer.` : `etcd on ${name} does not serve.`,
          why: `${told === null ? 'It may be down, or the network in between' : 'Its quorated runs, and says why'}. ${isStandby ? 'It is a standby: the quorum does not need it' : 'Until it is back the cluster survives one failure less'}.`,
          evidence: told?.reason ?? (lastContactAt === null ? 'never heard of since this replica started' : `last heard of at ${lastContactAt}`),
          remedy:
            told?.remedy ??
            `Look at the host of ${name}: is quorated running, is its replica port open? With its data whole it goes on by itself, after any absence; where they are damaged it asks to be let in again, and that is told here.`,
          subject: name,
        },
  REPLICAS_SLOW: describeSlowReplicas,
  MEMBER_IN_MAINTENANCE: ({ name, until, reason, by, isUp }) => ({
    severity: 'info',
    title: `${name} is under maintenance${isUp ? '' : ', and down'}.`,
    why: 'It does not lead and takes no jobs, and nobody is warned about it.',
    evidence: `${reason === '' ? '' : `${reason}; `}by ${by}, until ${until}`,
    remedy: `Nothing: that ends by itself. To end it now: "quorate cluster member resume ${name}".`,
    subject: name,
  }),
  LEARNER_STALLED: ({ name, reason }) => ({
    severity: 'warning',
    title: `${name} is joining and does not get on.`,
    why: 'One replica joins at a time: others wait for it. It is removed when this lasts.',
    evidence: reason,
    remedy: `Look at the log of quorated on ${name}. The same "quorated join" command continues, or starts again once it was removed.`,
    subject: name,
  }),
  LEARNER_DANGLING: ({ id, name, peerUrl }) => ({
    severity: 'warning',
    title: `Learner ${name || id} belongs to no join.`,
    why: 'It has no vote and does no harm, but nobody else can join before it is gone or promoted.',
    evidence: `member ${id}, ${peerUrl}, and no record of a join`,
    remedy: `Remove it: "quorate cluster member remove ${id}". Otherwise it is removed by itself when it makes no progress.`,
    subject: name || id,
  }),
  JOIN_UNDONE: ({ name, reason, agoMs }) => ({
    severity: 'warning',
    title: `The join of ${name} was undone.`,
    why: 'The cluster is as it was before, and the use of the token was given back.',
    evidence: `${reason || 'no reason was recorded'}; ${ago(agoMs)}`,
    remedy: `Run the same "quorated join" command on ${name} again. The command repeats every check and prints the fix for each one that fails.`,
    subject: name,
  }),
  MEMBER_CORRUPT: ({ name, revision, hash, majorityHash, majority }) => ({
    severity: 'critical',
    title: `${name} holds other data than the majority; its etcd is stopped.`,
    why: 'A value in its database file changed on disk. etcd would have served it without a word. The other replicas go on; one failure less is survived.',
    evidence: `at revision ${revision} the hash of ${name} is ${hash}, that of ${list(majority)} is ${majorityHash}`,
    remedy: `Check disk and memory of its host. Then "quorate cluster member rebuild ${name}", asked of another replica: it is removed, sets its data aside and joins again.`,
    subject: name,
  }),
  ETCD_RESTARTING: ({ name, restarts, reason, remedy }) => ({
    severity: 'critical',
    title: `etcd on ${name} keeps stopping.`,
    why: 'This replica counts as down while its etcd is.',
    evidence: `${restarts === 1 ? '1 restart' : `${restarts} restarts`}; last reason: ${reason}`,
    remedy: remedy ?? 'Read the last lines of its log: "journalctl -u quorated" on that host.',
    subject: name,
  }),
  NODE_NOT_READY: ({ name, since }) => ({
    severity: 'warning',
    title: `The node ${name} is not ready.`,
    why: 'Nobody knows what its machines do, and none of them can be changed. Those with ha start elsewhere.',
    evidence: `no heartbeat since ${since}`,
    remedy: `See that the host runs and reaches port 8443 of the replicas. Off on purpose: "quorate node drain ${name}"; gone for good: "quorate node remove ${name}".`,
    subject: name,
  }),
  NODE_SHARED_USER: ({ name }) => ({
    severity: 'warning',
    title: `VMs on the node ${name} run as the daemon's user.`,
    why: "A guest that exploits a flaw in QEMU or in the network switch could read the daemon's keys and use its admin socket.",
    evidence: 'the daemon is not root, or is not allowed to start processes as another user',
    remedy: 'Run the daemon as root, as the packages do, and restart the VMs. If you trust all guests, set "node.allow_shared_user: true" on that host.',
    subject: name,
  }),
  FILES_LACKING: ({ name, files }) => ({
    severity: 'warning',
    title: `${name} cannot get its copy of ${files.length === 1 ? 'a file' : `${files.length} files`}.`,
    why: 'There are fewer copies than replicas, and no backup holds the bytes of files.',
    evidence: files
      .slice(0, 3)
      .map(({ file, why }) => `${file}: ${why}`)
      .join('; '),
    remedy: 'See who has them: "quorate file list". Make room on that disk, start a replica that has them, or put them again. Remove no replica meanwhile.',
    subject: name,
  }),
  CA_KEY_MISSING: ({ name }) => ({
    severity: 'warning',
    title: `${name} is a voter without the CA key.`,
    why: 'It cannot admit joiners or renew its own certificates.',
    evidence: 'the file is missing; a new voter fetches it from another one',
    remedy: 'Nothing while other voters are up: it tries again by itself. If it lasts, look at the replica port (8443) of the other voters.',
    subject: name,
  }),
  CLUSTER_KEY_MISSING: ({ name }) => ({
    severity: 'warning',
    title: `${name} is a voter without the cluster key.`,
    why: 'It can neither open nor seal the secrets that the cluster keeps: sign-in through it may fail, and it cannot pass the key on.',
    evidence: 'the file cluster.key is missing, and no other voter has given it yet',
    remedy:
      'Nothing while other voters are up: it tries again by itself. If it lasts, look at the replica port (8443) of the other voters, or copy cluster.key from the recovery kit to where its CA key lies and restart it.',
    subject: name,
  }),
  UPGRADE_RUNNING: ({ to, now, stoppedWhy, sinceMs }) => ({
    severity: stoppedWhy !== null || sinceMs > ROTATION_SLOW_MS ? 'warning' : 'info',
    title: stoppedWhy === null ? `Replicas go over to ${to}, one after the other.` : `The upgrade to ${to} has stopped.`,
    why: 'Replicas of two versions work side by side; it is not meant to stay.',
    evidence: `${stoppedWhy ?? now ?? 'it goes on'}; in this round for ${duration(sinceMs)}`,
    remedy:
      stoppedWhy === null
        ? 'Nothing: it goes on by itself. "quorate upgrade status" says whom it waits for.'
        : 'Run "quorate upgrade plan" to see which check fails and on which replica. After you fix the cause, run "quorate upgrade resume".',
    subject: null,
  }),
} satisfies Partial<{ [Code in ConditionCode]: Entry<Code> }>;

const aboutThisReplica = {
  DATABASE_NEARLY_FULL: ({ name, sizeBytes, quotaBytes, fullInMs }) => ({
    severity: sizeBytes >= DATABASE_CRITICAL_PART * quotaBytes ? 'critical' : 'warning',
    title: fullInMs === null ? `The database on ${name} is nearly full.` : `The database on ${name} is full in ${duration(fullInMs)}.`,
    why: 'At its quota the cluster refuses every write.',
    evidence: `${mebibytes(sizeBytes)} of ${mebibytes(quotaBytes)} (${Math.floor((100 * sizeBytes) / quotaBytes)} %)${fullInMs === null ? '' : `, growing: full in ${duration(fullInMs)} at this pace`}`,
    remedy:
      'Run "quorate cluster reclaim": it shows what fills the database and gives free space back. If that is not enough, delete what is not needed, or raise etcd.quota_backend_bytes on every replica and restart them one after the other.',
    subject: name,
  }),
  ALARM_NOSPACE: ({ message }) => ({
    severity: 'critical',
    title: 'The database is full: only reads and deletes are accepted.',
    why: 'A member reached its quota and raised the NOSPACE alarm, which holds for the whole cluster until it is disarmed.',
    evidence: message,
    remedy:
      'Run "quorate cluster reclaim": it compacts, defragments every member and disarms the alarm. If too much is in use, there is some room afterwards: delete what it shows as largest, or raise etcd.quota_backend_bytes.',
    subject: null,
  }),
  ALARM_CORRUPT: ({ message }) => ({
    severity: 'critical',
    title: 'A member holds other data than the rest.',
    why: 'etcd found it by comparing hashes and refuses every write, so that nothing is built on wrong data. Reads go on, and may show them.',
    evidence: message,
    remedy: 'Find the member that differs, remove it, set its data aside and join it again.',
    subject: null,
  }),
  TLS_FILES_BROKEN: ({ name, reason }) => ({
    severity: 'warning',
    title: `The TLS files of ${name} cannot be used.`,
    why: 'Its public listener goes on with the pair it had, or with a certificate of the cluster CA when it had none; that one may expire, or be unknown to browsers.',
    evidence: reason,
    remedy: 'Correct listeners.public.cert_file and key_file: they are taken up within a minute, without a restart.',
    subject: name,
  }),
  MODE_IGNORED: ({ name }) => ({
    severity: 'info',
    title: `etcd.mode on ${name} has no effect.`,
    why: 'A replica with data always resumes with it. Its configuration asks for a join, and it belongs to its own cluster.',
    evidence: 'etcd.mode is join, and the data were not made by a join',
    remedy: 'To join the other cluster run "quorated join" there: it sets these data aside. To stay, set etcd.mode: single.',
    subject: name,
  }),
  SNAPSHOT_BROKEN_FOUND: ({ replica, name, check, detail, hasOther }) => ({
    severity: 'warning',
    title: `The snapshot ${name} on ${replica} is broken.`,
    why: hasOther
      ? 'It was restored on trial and does not hold what it should. Another replica has a copy that does.'
      : 'It was restored on trial and does not hold what it should. No other copy of it is known to be good.',
    evidence: `the check "${check}" failed: ${detail}`,
    remedy:
      `Check the disk of ${replica}, then delete this copy ("quorate backup delete ${name}"; the page Backups). ${hasOther ? '' : 'Take a new snapshot: "quorate backup create".'}`.trim(),
    subject: replica,
  }),
  RECORD_UNREADABLE: ({ keys }) => ({
    severity: 'warning',
    title: 'Stored records do not have the expected form.',
    why: 'They are skipped. They were written by another version or by hand.',
    evidence: list(keys),
    remedy: 'Bring all replicas to the same version. If it stays, report it with the named keys.',
    subject: null,
  }),
} satisfies Partial<{ [Code in ConditionCode]: Entry<Code> }>;

const aboutRestore = {
  RESTORE_RUNNING: ({ id, name, phase, coordinator, agoMs }) => {
    const isLeft = agoMs >= RESTORE_LEFT_MS;
    const words = name === null ? 'A restore of the whole cluster is being taken back' : 'The whole cluster is being restored';
    const isDecided = phase !== 'preparing' && phase !== 'prepared';
    return {
      severity: isLeft ? 'warning' : 'info',
      title: isLeft ? `${words}, and that does not come to its end.` : `${words}.`,
      why: isDecided
        ? 'It is decided: every replica goes forward, also one that comes back later. What is written now on a replica that has not changed over yet is set aside.'
        : 'Nothing has changed yet. What is written from now on is set aside with the present data when it is decided. No other restore can begin meanwhile.',
      evidence: `${name ?? 'undo'}, ${id}, asked for at ${coordinator} ${ago(agoMs)}; this replica: ${phase}`,
      remedy: isDecided
        ? 'See "quorate restore status", or the page Backups: start the replicas that do not answer.'
        : `See "quorate restore status", or the page Backups. It goes on by itself as soon as a majority of voters is up; to give it up: "quorate restore abort ${id}".`,
      subject: null,
    };
  },
} satisfies Partial<{ [Code in ConditionCode]: Entry<Code> }>;

const catalogue: { readonly [Code in ConditionCode]: Entry<Code> } = {
  ...aboutQuorum,
  ...aboutMembers,
  ...aboutAddresses,
  ...aboutVersions,
  ...aboutThisReplica,
  ...aboutRestore,
  ...aboutBackups,
  ...aboutTime,
  ...aboutDisks,
  ...aboutWaits,
  ...aboutOutward,
};

/** The condition of this code with its words filled in. */
export const buildCondition = <Code extends ConditionCode>(code: Code, facts: ConditionFacts[Code]): Condition => ({ code, ...catalogue[code](facts) });

const mebibytes = (bytes: number): string => `${Math.round(bytes / 1_048_576)} MiB`;
