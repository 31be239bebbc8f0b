/**
 * Copies the disks of a machine that runs, all as they are at one instant: QEMU saves each block before the guest overwrites it. That QEMU may be a user who can
 * open no further file, so it sends each copy to a backup server (`backup-server.ts`).
 */
import { AppError } from '@quorate/core/errors/app-error';
import { z } from 'zod';
import { BACKUP_SOCKET, type BackupSource, removeBackupServer, startBackupServer } from './backup-server';
import { finishJob } from './disks';
import { findQemu } from './process';
import type { Qmp } from './qmp';

/** `targets`: empty qcow2 files of the sizes of the disks, one for each of `diskNodes`. See `startBackupServer` for the rest. */
type Wish = BackupSource & {
  readonly qmp: Qmp;
  readonly diskNodes: readonly string[];
  readonly targets: readonly string[];
  readonly program: string;
  readonly runName: string;
};
type Run = { readonly signal: AbortSignal; readonly onPercent: (percent: number) => void };

const JobsSchema = z.array(
  z.object({ id: z.string(), status: z.string(), 'current-progress': z.number(), 'total-progress': z.number() }),
);
const StatusSchema = z.object({ status: z.string() });

/** Of its job, its node and its NBD export. */
const nameOf = (index: number): string => `backup${index}`;

/** Throws POOL_FULL and QEMU_FAILED; the guest goes on in either case. */
export const copyLive = async (wish: Wish, { signal, onPercent }: Run): Promise<void> => {
  const { qmp, diskNodes, targets, program, runName } = wish;
  const names = diskNodes.map((_, index) => nameOf(index));
  await endLeftOver(wish);
  let server: Awaited<ReturnType<typeof startBackupServer>> | undefined;
  try {
    server = await startBackupServer(
      wish,
      { program, runName, files: targets.map((path, index) => ({ name: nameOf(index), path })) },
      signal,
    );
    for (const name of names)
      await qmp.run('blockdev-add', {
        driver: 'nbd',
        'node-name': name,
        export: name,
        discard: 'unmap',
        server: { type: 'unix', path: BACKUP_SOCKET },
      });
    const actions = diskNodes.map((device, index) => ({
      type: 'blockdev-backup',
      data: { 'job-id': nameOf(index), device, target: nameOf(index), sync: 'full', 'auto-dismiss': false },
    }));
    await qmp.run('transaction', { actions, properties: { 'completion-mode': 'grouped' } }, { timeoutMs: null });
    await qmp.until(() => isConcluded(qmp, { names, onPercent }), { signal, everyMs: 1_000 });
    // A job that has failed ends like any other.
    const why = await endJobs(qmp, names);
    if (why !== null)
      throw new AppError(/No space left|quota/i.test(why) ? 'POOL_FULL' : 'QEMU_FAILED', {
        message: `failed to copy a disk: ${why}`,
      });
    await server.finish();
  } finally {
    server?.detach();
    // A stopping agent has lost the monitor. The server then stays, because the guest's writes would fail without it.
    await endLeftOver(wish).catch(async () => (await findQemu(wish.dir)) === null && removeBackupServer(wish));
  }
};

/** Ends the VM's backup jobs and its backup server, and resumes a guest that a failed job has paused. `qmp` is null for a stopped VM. */
export const endLeftOver = async ({
  qmp,
  diskNodes,
  ...source
}: BackupSource & Pick<Wish, 'diskNodes'> & { readonly qmp: Qmp | null }): Promise<void> => {
  const names = diskNodes.map((_, index) => nameOf(index));
  if (qmp !== null) await endJobs(qmp, names);
  await removeBackupServer(source);
};

const isConcluded = async (
  qmp: Qmp,
  { names, onPercent }: Pick<Run, 'onPercent'> & { readonly names: readonly string[] },
): Promise<true | null> => {
  const jobs = JobsSchema.parse(await qmp.run('query-jobs', {}, { timeoutMs: null })).filter(({ id }) =>
    names.includes(id),
  );
  if (jobs.length < names.length)
    throw new AppError('QEMU_FAILED', { message: 'the QEMU job that copies a disk was canceled externally' });
  const sum = (key: 'current-progress' | 'total-progress'): number => jobs.reduce((bytes, job) => bytes + job[key], 0);
  onPercent(Math.min(100, Math.floor((100 * sum('current-progress')) / Math.max(1, sum('total-progress')))));
  return jobs.every(({ status }) => status === 'concluded') || null;
};

/** Ends those that there are and lets go of their copies. Resolves to why one failed; null: none did. */
const endJobs = async (qmp: Qmp, names: readonly string[]): Promise<string | null> => {
  const errors: string[] = [];
  // QEMU refuses both for what is over, or not there.
  for (const id of names) await qmp.run('job-cancel', { id }, { timeoutMs: null }).catch(() => undefined);
  for (const id of names) errors.push(...[await finishJob(qmp, id)].flatMap((error) => error ?? []));
  for (const name of names)
    await qmp.run('blockdev-del', { 'node-name': name }, { timeoutMs: null }).catch(() => undefined);
  // A write that waited for a block to be saved has failed with the copy, and the guest is held before it.
  if (errors.length > 0 && StatusSchema.parse(await qmp.run('query-status')).status === 'io-error')
    await qmp.run('cont');
  // One that fails takes the others with it.
  return errors.find((error) => !/cancel/i.test(error)) ?? errors[0] ?? null;
};
