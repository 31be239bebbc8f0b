/**
 * The catalog of health check messages. For each code, a function turns the observed facts into a severity, a title, an
 * explanation, evidence and a remedy. The `*-checks.ts` files decide whether a check fails.
 *
 * A code does not compile unless it has an entry here and its facts are declared.
 */

import { describeNewerGenerationRemedy } from '../cluster-backups/recovery/generation';
import {
  describeChangeCounts,
  describeReviewState,
  HOLD_EFFECTS,
  listReviewWarnings,
} from '../cluster-backups/restore/review-text';
import { formatBytes, formatTime } from '../text/format';
import { addressMessages } from './address-messages';
import { backupMessages } from './backup-messages';
import type { HealthCheckCode } from './codes';
import { computeMessages } from './compute-messages';
import { diskMessages } from './disk-messages';
import type { HealthCheckFacts } from './facts';
import { formatList } from './format-list';
import { formatCoarseDuration, formatTimeAgo } from './format-time';
import type { HealthCheck } from './health-check';
import { hostMessages } from './host-messages';
import { networkMessages } from './network-messages';
import { pendingMessages } from './pending-messages';
import { describeLocalEtcdDown, describeNoQuorum, describeSlowReplicas } from './quorum-messages';
import { replicatedStorageMessages } from './replicated-storage-messages';
import { settingsMessages } from './settings-messages';
import { describeHostDown, describeNodeNotReady } from './silent-host-messages';
import { suspensionMessages } from './suspension-messages';
import { timeMessages } from './time-messages';
import { versionMessages } from './version-messages';

const NODE_RECONNECT_MS = 30_000;

type Entry<Code extends HealthCheckCode> = (facts: HealthCheckFacts[Code]) => Omit<HealthCheck, 'code'>;

/** Preparing a large backup takes minutes. A restore that takes longer than this needs an operator's attention. */
export const RESTORE_OVERDUE_MS = 900_000;
/** The fraction of the quota above which the database size is critical. */
export const DATABASE_CRITICAL_RATIO = 0.95;

const quorumMessages = {
  NO_QUORUM: describeNoQuorum,
  NO_LEADER: ({ reachable, voters }) => ({
    severity: 'critical',
    title: 'The cluster has no leader, so writes are blocked.',
    impact: 'A leader election is in progress or is failing. An election usually takes one or two election timeouts.',
    evidence: `${reachable} of ${voters} voters are up, but none is the leader`,
    remedy:
      'Wait a few seconds. If the problem persists, check the network between the replicas, and their clocks and disks.',
    subject: null,
  }),
  TOLERANCE_ZERO: ({ voters, reachable, down }) =>
    voters === 1
      ? {
          severity: 'info',
          title: 'The cluster has only one replica and is not highly available.',
          impact:
            'If this replica fails, the cluster will be unavailable. If its disk fails, the cluster data will be lost.',
          evidence: '1 voter',
          remedy:
            'Add two replicas. Run "quorate cluster join-token create --max-uses 2", then run "quorated join" on each new host.',
          subject: null,
        }
      : {
          severity: 'warning',
          title: 'One more voter failure will cause a loss of quorum.',
          impact: 'Only the minimum number of voters is up. Without quorum, the cluster cannot accept writes.',
          evidence: `${reachable} of ${voters} voters are up${down.length > 0 ? `; down: ${formatList(down)}` : ''}`,
          remedy:
            down.length > 0
              ? `Restart or replace ${formatList(down)}.`
              : 'Add a replica. Run "quorate cluster join-token create", then run "quorated join" on the new host.',
          subject: null,
        },
  EVEN_VOTERS: ({ voters, toleranceNominal }) => ({
    severity: 'info',
    title: 'The cluster has an even number of voters.',
    impact: `${voters} voters tolerate no more failures than ${voters - 1}, but every write needs one more acknowledgment.`,
    evidence: `${voters} voters, failure tolerance ${toleranceNominal}`,
    remedy: 'Add or remove one replica.',
    subject: null,
  }),
  GENERATIONS_DIVERGED: ({ generation, other, otherGeneration }) => ({
    severity: 'critical',
    title: 'Split brain: two clusters with the same identity are running.',
    impact:
      'One cluster was recovered or restored while the other still had quorum. Both accept writes, so their data is diverging.',
    evidence: `this cluster is at generation ${generation}, but ${other} is at generation ${otherGeneration}`,
    remedy:
      'Decide which cluster to keep. On each host of the other cluster, stop quorated or run "quorated join --invite qri_… --force". The join moves the old data to the set-aside directory.',
    subject: null,
  }),
  RECOVERED_SINGLE_REPLICA: ({ name, at, fromGeneration }) => ({
    severity: 'warning',
    title: `${name} is the only replica after a quorum recovery.`,
    impact: 'The cluster has no redundancy. If the disk of this replica fails, the cluster data will be lost.',
    evidence: `recovered from generation ${fromGeneration} at ${formatTime(at)}; 1 voter`,
    remedy:
      'Add replicas now. Run "quorate cluster join-token create", then run "quorated join --invite qri_… --force" on each new or old host.',
    subject: name,
  }),
} satisfies Partial<{ [Code in HealthCheckCode]: Entry<Code> }>;

const memberMessages = {
  MEMBER_UNREACHABLE: ({ name, lastContactAt, reportedError: report, isStandby, isSelf }) =>
    isSelf
      ? describeLocalEtcdDown(name)
      : {
          severity: 'warning',
          title: report === null ? `${name} is unreachable.` : `etcd on ${name} is unavailable.`,
          impact: `${report === null ? 'The replica or its network connection may be down' : 'quorated is running on that host and has reported the cause'}. ${isStandby ? 'The replica is a standby, so quorum is not affected' : 'Failure tolerance is reduced by one until the replica recovers'}.`,
          evidence:
            report?.reason ??
            (lastContactAt === null
              ? 'no contact since this replica started'
              : `last seen at ${formatTime(lastContactAt)}`),
          remedy:
            report?.remedy ??
            `Check that quorated is running on ${name} and that its replica port is open. If its data is intact, the replica reconnects automatically, even after a long outage. If its data is corrupt, it requests to rejoin, and a health check reports the request.`,
          subject: name,
        },
  REPLICAS_SLOW: describeSlowReplicas,
  MEMBER_IN_MAINTENANCE: ({ name, until, reason, by, isUp }) => ({
    severity: 'info',
    title: `${name} is in maintenance mode${isUp ? '' : ' and is down'}.`,
    impact: 'The replica will not become the leader or run jobs, and warnings about it are suppressed.',
    evidence: `${reason === '' ? '' : `${reason}; `}set by ${by} until ${formatTime(until)}`,
    remedy: `Maintenance mode expires automatically. To end it now, run "quorate cluster member uncordon ${name}".`,
    subject: name,
  }),
  LEARNER_STALLED: ({ name, reason }) => ({
    severity: 'warning',
    title: `The join of ${name} has stalled.`,
    impact:
      'Replicas join one at a time, so other joins are blocked. The learner will be evicted if it continues to make no progress.',
    evidence: reason,
    remedy: `Check the quorated log on ${name}. Run the same "quorated join" command to resume the join, or to start over after an eviction.`,
    subject: name,
  }),
  LEARNER_DANGLING: ({ id, name, peerUrl }) => ({
    severity: 'warning',
    title: `Learner ${name || id} is not part of any active join.`,
    impact: 'A dangling learner does not affect quorum, but it blocks other joins until it is removed or promoted.',
    evidence: `member ${id} at ${peerUrl} has no join record`,
    remedy: `Run "quorate cluster member remove ${id}". Otherwise, the learner will be evicted automatically if it makes no progress.`,
    subject: name || id,
  }),
  JOIN_ROLLED_BACK: ({ name, reason, agoMs }) => ({
    severity: 'warning',
    title: `The join of ${name} was rolled back.`,
    impact:
      'The cluster membership is unchanged, and the attempt does not count toward the usage limit of the join token.',
    evidence: `${reason || 'no reason was recorded'}; ${formatTimeAgo(agoMs)}`,
    remedy: `Run the same "quorated join" command on ${name} again. The command repeats every check and prints the fix for each one that fails.`,
    subject: name,
  }),
  MEMBER_CORRUPT: ({ name, revision, hash, majorityHash, majority }) => ({
    severity: 'critical',
    title: `The data on ${name} is corrupt, and its etcd was stopped.`,
    impact:
      'The database of this replica differs from the majority, so etcd would have returned wrong values. The other replicas keep running, with failure tolerance reduced by one.',
    evidence: `at revision ${revision}, the hash is ${hash} on ${name} but ${majorityHash} on ${formatList(majority)}`,
    remedy: `Check the disk and memory of the host. Then run "quorate cluster member rebuild ${name}" on another replica. The command removes the member, moves its data to the set-aside directory and joins it again.`,
    subject: name,
  }),
  ETCD_RESTARTING: ({ name, restarts, reason, remedy }) => ({
    severity: 'critical',
    title: `etcd on ${name} is crashing repeatedly.`,
    impact: 'The replica is unavailable while its etcd is not running.',
    evidence: `${restarts === 1 ? '1 restart' : `${restarts} restarts`}; last reason: ${reason}`,
    remedy: remedy ?? 'Run "journalctl -u quorated" on that host and check the last lines of the etcd log.',
    subject: name,
  }),
  NEWER_GENERATION_REPORTED: ({ generation, holder, newerGeneration, isBlocking }) => ({
    severity: 'critical',
    title: 'The cluster was recovered or restored elsewhere, and these replicas have outdated data.',
    impact: isBlocking
      ? 'This replica rejects API tokens, sessions and join tokens, because they may have been revoked. VMs keep running, and root can still run commands.'
      : 'This replica accepts credentials that the other cluster may have revoked.',
    evidence: `this cluster is at generation ${generation}, but ${holder} has a certificate of generation ${newerGeneration}`,
    remedy: describeNewerGenerationRemedy(),
    subject: null,
  }),
  HOST_DOWN: describeHostDown,
  NODE_NOT_READY: describeNodeNotReady,
  NODE_SHARED_USER: ({ name }) => ({
    severity: 'warning',
    title: `VMs on node ${name} run as the same user as the daemon.`,
    impact: "A guest that exploits a flaw in QEMU could read the daemon's keys and use its admin socket.",
    evidence: 'the daemon is not running as root, or is not allowed to start processes as another user',
    remedy:
      'Run the daemon as root (the default for package installations) and restart the VMs. If you trust all guests, set "node.allow_shared_user: true" on that host.',
    subject: name,
  }),
  FILES_UNDER_REPLICATED: ({ name, files }) => ({
    severity: 'warning',
    title: `${name} cannot replicate ${files.length === 1 ? 'a file' : `${files.length} files`}.`,
    impact: 'The affected files have fewer copies than intended, and backups do not include file contents.',
    evidence: files
      .slice(0, 3)
      .map(({ file, reason }) => `${file}: ${reason}`)
      .join('; '),
    remedy:
      'Run "quorate file list" to see which replicas store the files. Free up disk space, start a replica that has a copy, or upload the files again. Do not remove any replica until this is resolved.',
    subject: name,
  }),
  CA_KEY_MISSING: ({ name }) => ({
    severity: 'warning',
    title: `Voter ${name} does not have the CA key.`,
    impact: 'The replica cannot accept joins or renew its own certificates.',
    evidence: 'the CA key file is missing; a new voter downloads it from another voter',
    remedy:
      'The replica retries the download automatically while other voters are up. If the problem persists, check that it can reach their replica port (8443).',
    subject: name,
  }),
  CLUSTER_KEY_MISSING: ({ name }) => ({
    severity: 'warning',
    title: `Voter ${name} does not have the cluster key.`,
    impact:
      'The replica cannot encrypt or decrypt stored secrets. Signing in through this replica may fail, and it cannot provide the key to other replicas.',
    evidence: 'the file cluster.key is missing and has not been downloaded from another voter yet',
    remedy:
      'The replica retries the download automatically while other voters are up. If the problem persists, check that it can reach their replica port (8443). Alternatively, copy cluster.key from the recovery kit to the directory of the CA key and restart the replica.',
    subject: name,
  }),
  UPGRADE_RUNNING: ({ version }) => ({
    severity: 'info',
    title: 'An upgrade is in progress.',
    impact: 'The replicas restart one at a time, and run different versions until the upgrade finishes.',
    evidence: `the target is Quorate ${version} with the installed etcd`,
    remedy: 'No action is needed. Run "quorate task show host.upgrade" to see the progress.',
    subject: null,
  }),
} satisfies Partial<{ [Code in HealthCheckCode]: Entry<Code> }>;

const replicaMessages = {
  DATABASE_NEARLY_FULL: ({ name, sizeBytes, quotaBytes, fullInMs }) => ({
    severity: sizeBytes >= DATABASE_CRITICAL_RATIO * quotaBytes ? 'critical' : 'warning',
    title:
      fullInMs === null
        ? `The database on ${name} is nearly full.`
        : `The database on ${name} is expected to be full in ${formatCoarseDuration(fullInMs)}.`,
    impact: 'When the database reaches its quota, the cluster will reject all writes.',
    evidence: `${formatBytes(sizeBytes)} of ${formatBytes(quotaBytes)} used (${Math.floor((100 * sizeBytes) / quotaBytes)}%)${fullInMs === null ? '' : `; full in ${formatCoarseDuration(fullInMs)} at the current growth rate`}`,
    remedy:
      'Run "quorate cluster defrag" to see what uses the space and to reclaim unused space. If that is not enough, delete unneeded data, or raise etcd.quota_backend_bytes on every replica and restart the replicas one at a time.',
    subject: name,
  }),
  ALARM_NOSPACE: ({ message }) => ({
    severity: 'critical',
    title: 'The database is full, so only reads and deletes are accepted.',
    impact:
      'An etcd member reached its quota and raised the NOSPACE alarm. The alarm blocks writes on the whole cluster until it is disarmed.',
    evidence: message,
    remedy:
      'Run "quorate cluster defrag" to compact and defragment every member and disarm the alarm. If the database is still too large, the command temporarily adds some space. Then delete the largest items that the command lists, or raise etcd.quota_backend_bytes.',
    subject: null,
  }),
  ALARM_CORRUPT: ({ message }) => ({
    severity: 'critical',
    title: 'etcd detected data corruption on a member.',
    impact:
      'The data hashes of the members differ, so etcd raised the CORRUPT alarm and rejects all writes. Reads still work, but may return corrupt data.',
    evidence: message,
    remedy:
      'Identify the corrupt member, remove it from the cluster, move its data directory to a backup location, and join it again.',
    subject: null,
  }),
  TLS_FILES_INVALID: ({ name, reason }) => ({
    severity: 'warning',
    title: `${name} cannot load its TLS certificate or key.`,
    impact:
      'The public listener keeps using the previous certificate, or a certificate from the cluster CA if there was none. That certificate may expire, or browsers may not trust it.',
    evidence: reason,
    remedy:
      'Fix the files set in listeners.public.cert_file and key_file. They are reloaded within a minute, without a restart.',
    subject: name,
  }),
  MODE_IGNORED: ({ name }) => ({
    severity: 'info',
    title: `The etcd.mode setting on ${name} is ignored.`,
    impact:
      'The configuration requests a join, but the replica already has data from its own cluster. A replica always starts with its existing data.',
    evidence: 'etcd.mode is "join", but the data directory was not created by a join',
    remedy:
      'To join the other cluster, run "quorated join" on that host. The command moves the existing data to the set-aside directory. To keep the current cluster, set etcd.mode to "single".',
    subject: name,
  }),
  BACKUP_CORRUPT: ({ replica, name, check, detail, hasOther }) => ({
    severity: 'warning',
    title: `Cluster backup ${name} on ${replica} is corrupt.`,
    impact: hasOther
      ? 'This copy failed a test restore. Another replica has a verified copy.'
      : 'This copy failed a test restore, and no other copy has been verified.',
    evidence: `the check "${check}" failed: ${detail}`,
    remedy:
      `Check the disk of ${replica}, then delete this copy on the Cluster backups page or with "quorate backup delete ${name}". ${hasOther ? '' : 'Create a new backup with "quorate backup create".'}`.trim(),
    subject: replica,
  }),
  RECORD_UNREADABLE: ({ keys }) => ({
    severity: 'warning',
    title: 'Some stored records have an invalid format.',
    impact: 'Quorate ignores these records. They were written by a different version or edited manually.',
    evidence: formatList(keys),
    remedy:
      'Upgrade all replicas to the same version. If the problem persists, report it as a bug and include the listed keys.',
    subject: null,
  }),
} satisfies Partial<{ [Code in HealthCheckCode]: Entry<Code> }>;

const restoreMessages = {
  CLUSTER_ON_HOLD: (review) => ({
    // Nodes need a moment to reconnect, and the hold then ends without a command.
    severity: review.state === 'pending' || review.agoMs >= NODE_RECONNECT_MS ? 'critical' : 'warning',
    title: 'The cluster is on hold after a restore or a recovery.',
    impact: [HOLD_EFFECTS, ...listReviewWarnings(review)].join(' '),
    evidence: `Review ${review.id}. ${describeChangeCounts(review)}`,
    remedy: describeReviewState(review),
    subject: null,
  }),
  RESTORE_RUNNING: ({ id, name, phase, coordinator, agoMs }) => {
    const isOverdue = agoMs >= RESTORE_OVERDUE_MS;
    const operation = name === null ? 'The rollback of a cluster restore' : 'A cluster restore';
    const isCommitted = phase !== 'preparing' && phase !== 'prepared';
    return {
      severity: isOverdue ? 'warning' : 'info',
      title: isOverdue ? `${operation} is taking longer than expected.` : `${operation} is in progress.`,
      impact: isCommitted
        ? 'The operation is committed, and every replica applies it, including replicas that come online later. Writes to a replica that has not switched yet are kept only in its archived data.'
        : 'No data has been replaced yet. When the operation is committed, the current data will be archived, including any writes made in the meantime. No other restore can start until this one finishes.',
      evidence: `${name ?? 'undo'} (ID ${id}), requested on ${coordinator} ${formatTimeAgo(agoMs)}; phase on this replica: ${phase}`,
      remedy: isCommitted
        ? 'Check "quorate restore status" or the Cluster backups page, and start any replicas that are down.'
        : `Check "quorate restore status" or the Cluster backups page. The operation continues automatically when a majority of voters is up. To abort it, run "quorate restore abort ${id}".`,
      subject: null,
    };
  },
} satisfies Partial<{ [Code in HealthCheckCode]: Entry<Code> }>;

const catalog: { readonly [Code in HealthCheckCode]: Entry<Code> } = {
  ...quorumMessages,
  ...memberMessages,
  ...addressMessages,
  ...settingsMessages,
  ...versionMessages,
  ...replicaMessages,
  ...restoreMessages,
  ...backupMessages,
  ...computeMessages,
  ...networkMessages,
  ...hostMessages,
  ...replicatedStorageMessages,
  ...timeMessages,
  ...diskMessages,
  ...pendingMessages,
  ...suspensionMessages,
};

/** Builds the health check with this code, and fills in its messages from the facts. */
export const buildHealthCheck = <Code extends HealthCheckCode>(
  code: Code,
  facts: HealthCheckFacts[Code],
): HealthCheck => ({
  code,
  ...catalog[code](facts),
});
