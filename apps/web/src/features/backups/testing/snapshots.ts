/** Hand-made snapshots and statuses for the tests of pure functions. */
import type { BackupStatus, Snapshot } from '@quorate/core/api/backups';

export type Copy = Snapshot['copies'][number];
export type ReplicaStatus = BackupStatus['replicas'][number];

export const copyOf = (
  replica: string,
  part: Partial<Copy> = {},
  state: Copy['verification']['state'] = 'verified',
): Copy => ({
  replica,
  copiedFrom: null,
  isReachable: true,
  verification: {
    state,
    at: state === 'not-yet' ? null : '2026-11-21T03:16:00.000Z',
    checks:
      state === 'failed'
        ? [{ check: 'footer', outcome: 'failed', detail: 'the last 32 bytes are not the hash of the rest' }]
        : [],
    restoreMs: state === 'verified' ? 1_200 : null,
  },
  ...part,
});

/** Verified, on r1, taken at this time; override what the case is about. */
export const snapshotAt = (takenAt: string, part: Partial<Snapshot> = {}): Snapshot => ({
  name: `quorate-${takenAt.slice(0, 19).replaceAll(/[-:]/g, '')}Z.db`,
  origin: 'scheduled',
  takenAt,
  currentAt: takenAt,
  sizeBytes: 1_048_608,
  sha256: 'ab'.repeat(32),
  revision: '42',
  keys: { jobs: 3, access: 12 },
  isOfThisCluster: true,
  generation: 0,
  durationMs: 80,
  copies: [copyOf('r1', {}, part.state)],
  state: 'verified',
  ...part,
});

/** Takes backups every six hours, and the last one succeeded. */
export const replicaStatus = (replica: string, part: Partial<ReplicaStatus> = {}): ReplicaStatus => ({
  replica,
  enabled: true,
  intervalMs: 21_600_000,
  dir: '/var/backups/quorate',
  retention: { newest: 7, hourly: 0, daily: 0, weekly: 0, monthly: 0 },
  freeBytes: 10_737_418_240,
  lastSuccessAt: '2026-11-21T03:15:00.000Z',
  lastFailure: null,
  nextAt: '2026-11-21T09:15:00.000Z',
  ...part,
});

export const statusOf = (part: Partial<BackupStatus> = {}): BackupStatus => ({
  replicas: [replicaStatus('r1')],
  newestVerifiedAgeMs: 600_000,
  newestOffHostAgeMs: 600_000,
  targetAgeMs: 43_200_000,
  restoreMs: 1_200,
  ...part,
});
