import type { DatabaseUsage } from '@quorate/core/api/database';
import type { ApiServices } from '../../platform/rpc/services';
import type { AddTask } from './fake-operations';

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

/** Creates a fake database service, whose file consists mostly of free pages. */
export const fakeDatabase = (
  record: <T>(name: string, args: unknown[], result: T) => T,
  addTask: AddTask,
): ApiServices['database'] => ({
  usage: async () => databaseUsage,
  startDefragmentation: async (request) => {
    const notes = ['n1: 1.8 GiB → 381.5 MiB in 9 ms'];
    return record(
      'reclaim',
      [request],
      addTask({ kind: 'database.defragment', title: 'Defragmentation of the database', notes }),
    );
  },
  describeReclaim: () => null,
  waitForSpace: async () => false,
});
