/** Test fixtures for backups and backup statuses. */
import type { BackupStatus, Snapshot } from '@quorate/core/cluster-backups/snapshots/reports';

export type Copy = Snapshot['copies'][number];
export type ReplicaStatus = BackupStatus['replicas'][number];

/** Creates a reachable copy of a backup with the given verification state. */
export const createCopy = (
  replica: string,
  overrides: Partial<Copy> = {},
  state: Copy['verification']['state'] = 'verified',
): Copy => ({
  replica,
  copiedFrom: null,
  isReachable: true,
  verification: {
    state,
    at: state === 'pending' ? null : '2026-11-21T03:16:00.000Z',
    checks:
      state === 'failed'
        ? [{ check: 'footer', outcome: 'failed', detail: 'the last 32 bytes are not the hash of the rest' }]
        : [],
    restoreMs: state === 'verified' ? 1_200 : null,
  },
  ...overrides,
});

/** Creates a verified backup that was taken at `takenAt` and is stored on r1. */
export const createSnapshot = (takenAt: string, overrides: Partial<Snapshot> = {}): Snapshot => ({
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
  copies: [createCopy('r1', {}, overrides.state)],
  state: 'verified',
  ...overrides,
});

/** Creates the status of a replica that backs up every six hours and whose last backup succeeded. */
export const createReplicaStatus = (replica: string, overrides: Partial<ReplicaStatus> = {}): ReplicaStatus => ({
  replica,
  enabled: true,
  intervalMs: 21_600_000,
  dir: '/var/backups/quorate',
  retention: { newest: 7, hourly: 0, daily: 0, weekly: 0, monthly: 0 },
  freeBytes: 10_737_418_240,
  lastSuccessAt: '2026-11-21T03:15:00.000Z',
  lastFailure: null,
  nextAt: '2026-11-21T09:15:00.000Z',
  ...overrides,
});

/** Creates a healthy status with one replica and a verified backup that is 10 minutes old. */
export const createBackupStatus = (overrides: Partial<BackupStatus> = {}): BackupStatus => ({
  replicas: [createReplicaStatus('r1')],
  newestVerifiedAgeMs: 600_000,
  newestOffHostAgeMs: 600_000,
  targetAgeMs: 43_200_000,
  restoreMs: 1_200,
  ...overrides,
});
