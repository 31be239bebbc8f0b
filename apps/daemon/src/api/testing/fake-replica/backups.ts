/**
 * The fake replica's cluster backups, backup policy, and restore and recovery plans. No restore, rejoin or key rotation
 * is in progress.
 */

import type { ClusterStatus } from '@quorate/core/api/cluster';
import type { RecoveryPlanOutput } from '@quorate/core/api/recovery';
import type { RestorePlan } from '@quorate/core/api/restore';
import { filterBySearch } from '@quorate/core/api/search';
import type { BackupStatus, Snapshot } from '@quorate/core/cluster-backups/snapshots/reports';
import { toRulesText } from '@quorate/core/cluster-backups/snapshots/rules-text';
import { formatSnapshotName } from '@quorate/core/cluster-backups/snapshots/snapshot-name';
import { BackupConfigSchema } from '@quorate/core/config/backup-schema';
import { AppError } from '@quorate/core/errors/app-error';
import { formatTime } from '@quorate/core/text/format';
import type { ApiServices } from '../../../platform/rpc/services';
import { recoveryPlan, recoveryStatus, survivorReport } from '../fake-recovery';
import { restorePlan } from '../fake-restore';

const HOUR_MS = 3_600_000;
const REPLICAS = ['quorate-0', 'quorate-1', 'quorate-2'];
const CHECKS = ['footer', 'sha256', 'manifest', 'signature', 'restore', 'revision', 'keys', 'ca', 'records'] as const;
const DIR = '/var/lib/quorate/backups';

type BackupServices = Pick<ApiServices, 'backups' | 'backupPolicy' | 'restore' | 'recovery' | 'rejoins'>;

/** Adds sample backups to the read operations of the `base` services. Recovery follows the quorum in `status`. */
export const createFakeBackups = (base: BackupServices, status: () => ClusterStatus): BackupServices => {
  const snapshots = sampleSnapshots();
  const find = (name: string): Snapshot => {
    const found = snapshots.find((snapshot) => snapshot.name === name);
    if (found === undefined) throw new AppError('NOT_FOUND', { message: `backup ${name} does not exist` });
    return found;
  };
  const rules = toRulesText(BackupConfigSchema.parse({ enabled: true, dir: DIR }));
  return {
    backups: {
      ...base.backups,
      list: async ({ search }) => {
        const matches = [...filterBySearch(snapshots, search, ({ name }) => [name])];
        return { snapshots: matches, nextCursor: null, total: matches.length };
      },
      show: async (name) => find(name),
      status: async () => backupStatus(snapshots),
    },
    backupPolicy: {
      ...base.backupPolicy,
      preview: async () => ({
        removed: [],
        next: REPLICAS.map((replica) => ({ replica, at: new Date(Date.now() + 5 * HOUR_MS).toISOString() })),
      }),
      get: async () => ({
        source: 'files',
        rules,
        place: { dir: null, s3: null, pingHost: null },
        differing: [],
        setAt: null,
        setBy: null,
        replicas: REPLICAS.map((replica) => ({
          replica,
          dir: DIR,
          overrides: replica === 'quorate-2' ? [{ key: 'dir', source: '/etc/quorate/quorate.yaml:7' }] : [],
          isFollowing: true,
        })),
        isUnconfirmed: false,
        etag: '0',
      }),
    },
    restore: {
      ...base.restore,
      plan: async (name) => {
        const { takenAt, sizeBytes, revision } = find(name);
        return restorePlan({
          name,
          takenAt,
          sizeBytes,
          revision,
          replicas: REPLICAS,
          checks: REPLICAS.map(passedReplicaCheck),
        });
      },
      status: async () => ({ restore: null, refused: null, review: null }),
    },
    recovery: {
      ...base.recovery,
      status: async () =>
        status().quorum.hasQuorum
          ? recoveryStatus({ name: 'quorate-0', lostForMs: null, rejection: 'the cluster has quorum' })
          : recoveryStatus({ name: 'quorate-0' }),
      plan: async () => buildRecoveryPlan(status()),
    },
    rejoins: { ...base.rejoins, list: async () => [] },
  };
};

const passedReplicaCheck = (replica: string): RestorePlan['checks'][number] => ({
  id: 'replica',
  host: replica,
  verdict: 'pass',
  detail: 'the replica is reachable, has matching keys and versions, and has 10 GiB free',
  fix: null,
});

/** Builds the recovery plan for the case that only this replica is reachable. */
const buildRecoveryPlan = ({ members, clusterId }: ClusterStatus): RecoveryPlanOutput => {
  const voters = members.filter(({ role }) => role === 'voter');
  const voterSummaries = voters.map(({ id, name, role }) => ({ id, name, role }));
  const [self, ...missing] = voters;
  if (self === undefined) throw new Error('the fake cluster must have at least one voter');
  const nowMs = Date.now();
  const report = survivorReport({
    clusterId,
    memberName: self.name,
    memberId: self.id,
    members: voterSummaries,
    lastWriteAtMs: nowMs - HOUR_MS,
    takenAtMs: nowMs,
  });
  const names = missing.map(({ name }) => name);
  return recoveryPlan({
    memberName: self.name,
    clusterId,
    members: voters.map(({ id, name, role }) => ({
      id,
      name,
      role,
      isSelf: name === self.name,
      report: name === self.name ? report : null,
      reachableAddresses: [],
      generation: name === self.name ? 1 : null,
      rejection: null,
    })),
    survivors: [{ ...report, entriesBehind: '0' }],
    mostRecent: self.name,
    missing: names,
    losses: [
      `writes acknowledged only by ${names.join(' and ')} after ${formatTime(nowMs - HOUR_MS)}, the time of the last log write on ${self.name}`,
    ],
    confirmation: `${self.name}-g2`,
  });
};

/** Builds one backup every six hours for ten days. One backup has a corrupt copy on one replica. */
const sampleSnapshots = (): Snapshot[] =>
  Array.from({ length: 40 }, (_, index) => {
    const takenAtMs = Date.now() - HOUR_MS - index * 6 * HOUR_MS;
    const takenAt = new Date(takenAtMs).toISOString();
    const isCorrupt = index === 5;
    const buildCopy = (replica: string, isIntact: boolean): Snapshot['copies'][number] => ({
      replica,
      copiedFrom: replica === 'quorate-0' ? null : 'quorate-0',
      isReachable: true,
      verification: {
        state: isIntact ? 'verified' : 'failed',
        at: new Date(takenAtMs + 60_000).toISOString(),
        checks: CHECKS.map((check) => ({
          check,
          outcome: !isIntact && check === 'sha256' ? 'failed' : 'passed',
          detail: 'matches the manifest',
        })),
        restoreMs: isIntact ? 1_240 : null,
      },
    });
    return {
      name: formatSnapshotName(takenAtMs),
      origin: index === 2 ? 'on-demand' : 'scheduled',
      takenAt,
      currentAt: takenAt,
      sizeBytes: 3_145_760 - index * 8_192,
      sha256: 'ab'.repeat(32),
      revision: String(48_211 - index * 600),
      keys: { access: 14, events: 120, jobs: 310 - index },
      isOfThisCluster: true,
      generation: 1,
      durationMs: 84,
      copies: [buildCopy('quorate-0', true), buildCopy('quorate-2', !isCorrupt)],
      state: 'verified',
    };
  });

const backupStatus = ([newest]: readonly Snapshot[]): BackupStatus => ({
  replicas: REPLICAS.map((replica) => ({
    replica,
    enabled: true,
    intervalMs: 6 * HOUR_MS,
    dir: DIR,
    retention: { newest: 7, hourly: 0, daily: 7, weekly: 4, monthly: 0 },
    freeBytes: 10_737_418_240,
    lastSuccessAt: replica === 'quorate-0' ? (newest?.takenAt ?? null) : null,
    lastFailure: null,
    nextAt: new Date(Date.now() + 5 * HOUR_MS).toISOString(),
  })),
  newestVerifiedAgeMs: HOUR_MS,
  newestOffHostAgeMs: HOUR_MS,
  targetAgeMs: 12 * HOUR_MS,
  restoreMs: 1_240,
  continuous: {
    replica: 'quorate-1',
    place: 's3:acme@s3.example.com',
    base: newest?.name ?? null,
    lagMs: 1_080,
    problem: null,
    isBehind: false,
  },
});
