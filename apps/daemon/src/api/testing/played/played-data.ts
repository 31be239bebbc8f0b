/**
 * Snapshots with copies and verifications, and the policy they are taken by. Nothing is being restored or replaced, and what could be recovered without a
 * quorum is known.
 */

import type { BackupStatus, Snapshot } from '@quorate/core/api/backups';
import type { ClusterStatus } from '@quorate/core/api/cluster';
import type { RecoveryPlanOutput } from '@quorate/core/api/recovery';
import type { RestorePlan } from '@quorate/core/api/restore';
import { searched } from '@quorate/core/api/search';
import { rulesTextOf } from '@quorate/core/backup/rules-text';
import { snapshotNameAt } from '@quorate/core/backup/snapshot-name';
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

type Played = Pick<ApiServices, 'backups' | 'backupPolicy' | 'restore' | 'recovery' | 'rejoins' | 'ca' | 'clusterKey'>;

export const playData = (others: Played, status: () => ClusterStatus): Played => {
  const snapshots = pastSnapshots();
  const find = (name: string): Snapshot => {
    const found = snapshots.find((snapshot) => snapshot.name === name);
    if (found === undefined) throw new AppError('NOT_FOUND', { message: `backup ${name} does not exist` });
    return found;
  };
  const rules = rulesTextOf(BackupConfigSchema.parse({ enabled: true, dir: DIR }));
  return {
    backups: {
      ...others.backups,
      list: async ({ search }) => ({
        snapshots: [...searched(snapshots, search, ({ name }) => [name])],
        nextCursor: null,
      }),
      show: async (name) => find(name),
      status: async () => backupStatus(snapshots),
    },
    backupPolicy: {
      ...others.backupPolicy,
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
      ...others.restore,
      plan: async (name) => {
        const { takenAt, sizeBytes, revision } = find(name);
        return restorePlan({
          name,
          takenAt,
          sizeBytes,
          revision,
          replicas: REPLICAS,
          checks: REPLICAS.map(fitsRestore),
        });
      },
      status: async () => ({ restore: null, refused: null }),
    },
    recovery: {
      ...others.recovery,
      status: async () =>
        status().quorum.hasQuorum
          ? recoveryStatus({ name: 'quorate-0', lostForMs: null, refusal: 'the cluster has quorum' })
          : recoveryStatus({ name: 'quorate-0' }),
      plan: async () => planOf(status()),
    },
    rejoins: { ...others.rejoins, list: async () => [] },
    ca: { ...others.ca, rotation: async () => ({ rotation: null }) },
    clusterKey: { ...others.clusterKey, rotation: async () => ({ rotation: null }) },
  };
};

const fitsRestore = (replica: string): RestorePlan['checks'][number] => ({
  check: 'replica',
  replica,
  outcome: 'passed',
  detail: 'the replica is reachable, has matching keys and versions, and has 10 GiB free',
  fix: null,
});

/** What is left when only this replica answers. */
const planOf = ({ members, clusterId }: ClusterStatus): RecoveryPlanOutput => {
  const voters = members.filter(({ role }) => role === 'voter');
  const known = voters.map(({ id, name, role }) => ({ id, name, role }));
  const [self, ...gone] = voters;
  if (self === undefined) throw new Error('a cluster has a voter');
  const nowMs = Date.now();
  const report = survivorReport({
    clusterId,
    memberName: self.name,
    memberId: self.id,
    members: known,
    lastWriteAtMs: nowMs - HOUR_MS,
    takenAtMs: nowMs,
  });
  const names = gone.map(({ name }) => name);
  return recoveryPlan({
    memberName: self.name,
    clusterId,
    members: voters.map(({ id, name, role }) => ({
      id,
      name,
      role,
      isSelf: name === self.name,
      report: name === self.name ? report : null,
      answersAt: [],
      generation: name === self.name ? 1 : null,
      refusal: null,
    })),
    survivors: [{ ...report, entriesBehind: '0' }],
    freshest: self.name,
    missing: names,
    losses: [
      `writes acknowledged only by ${names.join(' and ')} after ${formatTime(nowMs - HOUR_MS)}, the time of the last log write on ${self.name}`,
    ],
    confirmation: `${self.name}-g2`,
  });
};

/** One every six hours for ten days; one of them is broken on one replica. */
const pastSnapshots = (): Snapshot[] =>
  Array.from({ length: 40 }, (_, at) => {
    const takenAtMs = Date.now() - HOUR_MS - at * 6 * HOUR_MS;
    const takenAt = new Date(takenAtMs).toISOString();
    const isBroken = at === 5;
    const copyOf = (replica: string, isGood: boolean): Snapshot['copies'][number] => ({
      replica,
      copiedFrom: replica === 'quorate-0' ? null : 'quorate-0',
      isReachable: true,
      verification: {
        state: isGood ? 'verified' : 'failed',
        at: new Date(takenAtMs + 60_000).toISOString(),
        checks: CHECKS.map((check) => ({
          check,
          outcome: !isGood && check === 'sha256' ? 'failed' : 'passed',
          detail: 'matches the manifest',
        })),
        restoreMs: isGood ? 1_240 : null,
      },
    });
    return {
      name: snapshotNameAt(takenAtMs),
      origin: at === 2 ? 'on-demand' : 'scheduled',
      takenAt,
      currentAt: takenAt,
      sizeBytes: 3_145_760 - at * 8_192,
      sha256: 'ab'.repeat(32),
      revision: String(48_211 - at * 600),
      keys: { access: 14, events: 120, jobs: 310 - at },
      isOfThisCluster: true,
      generation: 1,
      durationMs: 84,
      copies: [copyOf('quorate-0', true), copyOf('quorate-2', !isBroken)],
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
