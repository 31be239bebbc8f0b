import type { DatabaseUsage } from '@quorate/core/api/database';
import type { DefragmentStatus } from '@quorate/core/cluster/defragmentation';
import type { ApiServices } from '../../platform/rpc/services';

const databaseUsage: DatabaseUsage = {
  replica: 'n1',
  quotaBytes: 2_147_483_648,
  members: [{ id: '6e31', name: 'n1', sizeBytes: 1_900_000_000 }],
  inUseBytes: 400_000_000,
  oldRevisionBytes: 99_996_000,
  freePageBytes: 1_500_000_000,
  reservedBytes: 644_245_094,
  budgets: [
    {
      name: 'jobHistory',
      limitBytes: 536_870_912,
      usedBytes: 300_000_000,
      count: 40_000,
      oldestAt: '2026-01-01T03:04:05.000Z',
    },
  ],
  fullInMs: 200_000_000,
  isFull: false,
  families: [
    { name: 'jobs/log', keys: 40_000, bytes: 300_000_000 },
    { name: 'events', keys: 12, bytes: 4_000 },
  ],
  isComplete: true,
  countedAgoMs: 0,
};

const defragmentState = (overrides: Partial<DefragmentStatus>): DefragmentStatus => ({
  phase: 'none',
  replica: 'n1',
  startedAt: '2026-01-02T03:04:05.000Z',
  endedAt: null,
  steps: [
    {
      action: 'defragment',
      member: 'n1',
      phase: 'done',
      message: 'took 9 ms',
      bytesBefore: 1_900_000_000,
      bytesAfter: 400_000_000,
    },
  ],
  error: null,
  ...overrides,
});

/** Creates a fake database service, whose file consists mostly of free pages. */
export const fakeDatabase = (record: <T>(name: string, args: unknown[], result: T) => T): ApiServices['database'] => ({
  usage: async () => databaseUsage,
  startDefragmentation: (request) => record('reclaim', [request], defragmentState({ phase: 'running' })),
  defragmentationState: () => defragmentState({ phase: 'done', endedAt: '2026-01-02T03:04:09.000Z' }),
  waitForSpace: async () => false,
});
