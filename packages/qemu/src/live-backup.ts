/**
 * Creates a point-in-time copy of all disks of a running VM. QEMU copies each block before the guest overwrites it. The
 * VM's QEMU may run as a user that cannot open new files, so it sends the data to a backup server (`backup-server.ts`).
 */
import { AppError } from '@quorate/core/errors/app-error';
import { z } from 'zod';
import { BACKUP_SOCKET, type BackupSource, removeBackupServer, startBackupServer } from './backup-server';
import { finishJob } from './disks';
import { findQemu } from './process';
import type { Qmp } from './qmp';

/**
 * `targets` has one empty qcow2 file of the right size for each of `diskNodes`. See `startBackupServer` for the other
 * fields.
 */
type LiveBackupOptions = BackupSource & {
  readonly qmp: Qmp;
  readonly diskNodes: readonly string[];
  readonly targets: readonly string[];
  readonly program: string;
  readonly runName: string;
  /** Must call `start`, which fixes the backup's point in time and returns before the disks are copied. */
  readonly aroundStart: (start: () => Promise<unknown>) => Promise<void>;
};
type ProgressOptions = { readonly signal: AbortSignal; readonly onPercent: (percent: number) => void };

const JobsSchema = z.array(
  z.object({ id: z.string(), status: z.string(), 'current-progress': z.number(), 'total-progress': z.number() }),
);
const StatusSchema = z.object({ status: z.string() });

/** Returns the name of a disk's backup job, block node and NBD export. */
const backupName = (index: number): string => `backup${index}`;

/**
 * Copies the disks of a running VM to the target files. The guest keeps running if the copy fails.
 * @throws AppError `POOL_FULL` or `QEMU_FAILED`.
 */
export const copyRunningDisks = async (
  options: LiveBackupOptions,
  { signal, onPercent }: ProgressOptions,
): Promise<void> => {
  const { qmp, diskNodes, targets, program, runName } = options;
  const names = diskNodes.map((_, index) => backupName(index));
  await cleanUpLiveBackup(options);
  let server: Awaited<ReturnType<typeof startBackupServer>> | undefined;
  try {
    server = await startBackupServer(
      options,
      { program, runName, files: targets.map((path, index) => ({ name: backupName(index), path })) },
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
      data: { 'job-id': backupName(index), device, target: backupName(index), sync: 'full', 'auto-dismiss': false },
    }));
    await options.aroundStart(() =>
      qmp.run('transaction', { actions, properties: { 'completion-mode': 'grouped' } }, { timeoutMs: null }),
    );
    await qmp.until(() => pollJobs(qmp, { names, onPercent }), { signal, everyMs: 1_000 });
    // A failed job also has the status "concluded", so its error must be checked.
    const jobError = await stopJobs(qmp, names);
    if (jobError !== null)
      throw new AppError(/No space left|quota/i.test(jobError) ? 'POOL_FULL' : 'QEMU_FAILED', {
        message: `failed to copy a disk: ${jobError}`,
      });
    await server.finish();
  } finally {
    server?.detach();
    // A stopping agent has lost the monitor. The server then stays, because the guest's writes would fail without it.
    await cleanUpLiveBackup(options).catch(
      async () => (await findQemu(options.dir)) === null && removeBackupServer(options),
    );
  }
};

/**
 * Stops the VM's backup jobs and backup server, and resumes a guest that a failed job paused. `qmp` is null for a
 * stopped VM.
 */
export const cleanUpLiveBackup = async ({
  qmp,
  diskNodes,
  ...source
}: BackupSource & Pick<LiveBackupOptions, 'diskNodes'> & { readonly qmp: Qmp | null }): Promise<void> => {
  const names = diskNodes.map((_, index) => backupName(index));
  if (qmp !== null) await stopJobs(qmp, names);
  await removeBackupServer(source);
};

const pollJobs = async (
  qmp: Qmp,
  { names, onPercent }: Pick<ProgressOptions, 'onPercent'> & { readonly names: readonly string[] },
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

/** Cancels any remaining backup jobs and removes their target nodes. Returns the error of a failed job, or null. */
const stopJobs = async (qmp: Qmp, names: readonly string[]): Promise<string | null> => {
  const errors: string[] = [];
  // QEMU rejects the cancel and delete commands for a job or node that has finished or does not exist.
  for (const id of names) await qmp.run('job-cancel', { id }, { timeoutMs: null }).catch(() => undefined);
  for (const id of names) errors.push(...[await finishJob(qmp, id)].flatMap((error) => error ?? []));
  for (const name of names)
    await qmp.run('blockdev-del', { 'node-name': name }, { timeoutMs: null }).catch(() => undefined);
  // A guest write that was waiting for a block to be copied failed together with the job, which paused the guest.
  if (errors.length > 0 && StatusSchema.parse(await qmp.run('query-status')).status === 'io-error')
    await qmp.run('cont');
  // A failed job cancels the other jobs, so prefer the original error.
  return errors.find((error) => !/cancel/i.test(error)) ?? errors[0] ?? null;
};
