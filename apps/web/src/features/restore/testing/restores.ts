/** Hand-made restores for the tests of pure functions. */
import type { RestorePlan, RestoreStatus } from '@quorate/core/api/restore';
import type { RestorePhase } from '@quorate/core/restore/operation';

export const SNAPSHOT = 'quorate-20261121T031500Z.db';

/** As r1 tells it; each other replica by its phase, or "silent". */
export const restoreOf = (
  phase: RestorePhase,
  others: readonly (RestorePhase | 'silent' | null)[],
  part: Partial<RestoreStatus> = {},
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
    ...others.map((one, at) => ({
      name: `r${at + 2}`,
      isReachable: one !== 'silent',
      phase: one === 'silent' ? null : one,
    })),
  ],
  ...part,
});

export const planOf = (part: Partial<RestorePlan> = {}): RestorePlan => ({
  name: SNAPSHOT,
  takenAt: '2026-11-21T03:15:00.000Z',
  sizeBytes: 20_480,
  revision: '7',
  replicas: ['r1', 'r2', 'r3'],
  checks: [],
  changes: [],
  consequences: [],
  isAllowed: true,
  ...part,
});
