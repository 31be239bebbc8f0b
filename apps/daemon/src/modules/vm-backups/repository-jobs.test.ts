// Tests what a prune does after restic has failed.
import { AppError } from '@quorate/core/errors/app-error';
import { expect, it, onTestFinished, vi } from 'vitest';
import type { JobRun } from '../jobs/job-kind';
import * as corruption from './corruption';
import * as deletedBackups from './deleted-backups';
import type { BackupsDeps } from './deps';
import * as inspection from './inspection';
import * as locations from './locations';
import * as maintenance from './maintenance';
import * as repositories from './repositories';
import { runPruneJob } from './repository-jobs';

const run = { signal: new AbortController().signal, log: vi.fn(), progress: vi.fn() } as unknown as JobRun;
const RESTIC_FAILED = new AppError('RESTIC_FAILED', { message: 'a tree is missing' });

/** The first prune fails with `error`. If there are `problems`, the inspection marks the snapshot `bad`. */
const setUp = (error: AppError, report: { readonly problems: string[]; readonly isReadable: boolean }) => {
  const backups = [
    { snapshotId: 'good', phase: 'kept', isCorrupt: false },
    { snapshotId: 'bad', phase: 'deleted', isCorrupt: false },
  ];
  const inspect = async () => {
    for (const backup of backups) backup.isCorrupt = backup.snapshotId === 'bad' && report.problems.length > 0;
    return report;
  };
  const spies = [
    vi.spyOn(repositories, 'getRepository').mockResolvedValue({} as never),
    vi.spyOn(repositories, 'isWritable').mockResolvedValue(true),
    vi.spyOn(repositories, 'openRepository').mockResolvedValue({ id: 'id', node: 'n1' } as never),
    vi.spyOn(repositories, 'listSnapshots').mockResolvedValue([]),
    vi.spyOn(repositories, 'updateRepository').mockResolvedValue(undefined),
    vi.spyOn(deletedBackups, 'removeExpiredBackups').mockResolvedValue(undefined as never),
    vi.spyOn(locations, 'claimLocation').mockResolvedValue(undefined),
    vi.spyOn(maintenance, 'cleanUpBackups').mockResolvedValue(undefined),
    vi.spyOn(corruption, 'recordFailedCheck').mockResolvedValue(undefined as never),
    vi.spyOn(inspection, 'inspectRepository').mockImplementation(inspect as never),
    vi.spyOn(inspection, 'describeCorruptBackups').mockResolvedValue([]),
  ];
  onTestFinished(() => {
    for (const spy of spies) spy.mockRestore();
  });
  const prunes: string[][] = [];
  const call = async (_to: unknown, { corruptSnapshotIds }: { readonly corruptSnapshotIds: string[] }) => {
    if (prunes.push(corruptSnapshotIds) === 1) throw error;
    return { freedBytes: 1, sizeBytes: 2 };
  };
  const index = { listInRepository: async () => backups };
  const deps = { links: { call }, index, clock: { now: () => 0 }, failpoint: vi.fn() } as unknown as BackupsDeps;
  return { prunes, result: runPruneJob(deps, 'id', run) };
};

it('prunes a corrupt repository again with the snapshots that the inspection has marked', async () => {
  const { prunes, result } = setUp(RESTIC_FAILED, { problems: ['a pack is missing'], isReadable: true });
  expect(await result).toEqual({ id: 'id', freedBytes: 1, sizeBytes: 2 });
  expect(prunes).toEqual([[], ['bad']]);
  expect(corruption.recordFailedCheck).toHaveBeenCalledOnce();
});

it.each([
  ['is intact', RESTIC_FAILED, { problems: [], isReadable: true }],
  ['is unreadable', RESTIC_FAILED, { problems: ['the index is corrupt'], isReadable: false }],
  ['is locked', new AppError('REPOSITORY_LOCKED', { message: 'locked' }), { problems: ['unused'], isReadable: true }],
])('does not prune again if the repository %s', async (_title, error, report) => {
  const { prunes, result } = setUp(error, report);
  await expect(result).rejects.toBe(error);
  expect(prunes).toEqual([[]]);
});
