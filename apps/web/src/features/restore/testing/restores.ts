/** Test fixtures for the status and the plan of a cluster restore. */
import type { RestorePlan, RestoreStatus } from '@quorate/core/api/restore';
import type { RestorePhase } from '@quorate/core/cluster-restore/restore/operation';

export const SNAPSHOT = 'quorate-20261121T031500Z.db';

/**
 * Creates a restore status as reported by r1. `others` holds the phase of each other replica, or "silent" for an
 * unreachable replica.
 */
export const createRestoreStatus = (
  phase: RestorePhase,
  others: readonly (RestorePhase | 'silent' | null)[],
  overrides: Partial<RestoreStatus> = {},
): RestoreStatus => ({
  id: '00112233445566aa',
  kind: 'restore',
  name: SNAPSHOT,
  coordinator: 'r1',
  by: 'ada',
  startedAt: '2026-11-21T04:00:00.000Z',
  fromGeneration: 1,
  toGeneration: 2,
  phase,
  reason: null,
  reportedBy: 'r1',
  canUndo: false,
  counts: null,
  steps: [
    { at: '2026-11-21T04:00:00.000Z', text: 'preparing' },
    { at: '2026-11-21T04:00:08.000Z', text: 'served with quorum' },
  ],
  replicas: [
    { name: 'r1', isReachable: true, phase },
    ...others.map((replicaPhase, index) => ({
      name: `r${index + 2}`,
      isReachable: replicaPhase !== 'silent',
      phase: replicaPhase === 'silent' ? null : replicaPhase,
    })),
  ],
  ...overrides,
});

/** Creates a restore plan for three replicas that allows the restore. */
export const createRestorePlan = (overrides: Partial<RestorePlan> = {}): RestorePlan => ({
  name: SNAPSHOT,
  takenAt: '2026-11-21T03:15:00.000Z',
  sizeBytes: 20_480,
  revision: '7',
  replicas: ['r1', 'r2', 'r3'],
  checks: [],
  changes: [],
  preview: null,
  consequences: [],
  isAllowed: true,
  ...overrides,
});
