/**
 * Fills a qcow2 disk from the backup that is its backing file, with QEMU's `block-stream` job. The job never overwrites
 * a cluster that the guest has written or discarded. See "Instant restore" in apps/agent/src/backups/DESIGN.md.
 */
import { setTimeout as delay } from 'node:timers/promises';
import { isAppError } from '@quorate/core/errors/app-error';
import { raceAbort } from '@quorate/kit/abort';
import { exec } from '@quorate/kit/exec';
import * as z from 'zod';
import { diskNode, FILES, restoreSourceNode } from '../arguments';
import { toToolError } from '../disk-tool';
import { toDiskError } from '../disks';
import { findProgram } from '../import/sandbox';
import { closeNode, hasNode } from '../live-storage';
import { listenForMonitor } from '../process';
import type { Qmp } from '../qmp';
import { describeUnmappedDisk, restoreMapNode } from '../restore-map';
import { openExport, type Process, removeExportSocket, startExportServer } from './export-server';

type StreamRequest = {
  /** The VM's directory, in which QEMU runs. */
  readonly dir: string;
  readonly slot: number;
  /** The qcow2 node. Default: the disk's own node. */
  readonly node?: string;
  /** Called about once a second with the position of the copy. The job pauses while it returns false. */
  readonly onProgress: (offsetBytes: number) => Promise<boolean>;
  /**
   * Syncs the file from outside QEMU before and after `flush`. The first sync keeps QEMU's flush from delaying the
   * guest, and the second throws if the flushed pages could not be written.
   */
  readonly syncFile: (flush: () => Promise<void>) => Promise<void>;
};
/** `dir` is the VM's directory, and `system` the path of a system emulator. */
type OfflineRequest = {
  readonly system: string;
  readonly searchPath: string;
  readonly dir: string;
  readonly nodeArgs: readonly string[];
  /** Must call `open`, in which QEMU starts and opens the node without writing to it. */
  readonly aroundOpen?: (open: () => Promise<Qmp>) => Promise<Qmp>;
};

const JobsSchema = z.array(z.object({ id: z.string(), status: z.string(), 'current-progress': z.number() }));
const JobEndSchema = z.object({ device: z.string(), error: z.string().optional() });
const POLL_MS = 1_000;
const QUIT_TIMEOUT_MS = 2_000;
const MAX_RUN_MS = 14 * 24 * 3_600_000;

const jobId = (slot: number): string => `restore-${diskNode(slot)}`;

/** Returns true if `flushDisk` or a system call has failed with `EIO`. */
export const isIoError = (error: unknown): boolean =>
  isAppError(error) ? error.data['isIoError'] === true : (error as NodeJS.ErrnoException | null)?.code === 'EIO';

/**
 * Makes QEMU write the cached metadata of a block node and sync its file. QMP has no command for that, and the monitor's
 * `qemu-io` hides the errors of a flush, so the request is sent to a read-only NBD export. This stops QEMU's only
 * NBD server, so no backup or migration may be using that server. A restore and the VM's lock both ensure that.
 *
 * QEMU can block until all open requests of the disk have finished, so a guest must not be waiting for the backup.
 *
 * @throws AppError `POOL_FULL` or `QEMU_FAILED`.
 */
export const flushDisk = async ({ qmp, dir }: Process, name: string, signal: AbortSignal): Promise<void> => {
  const options = { signal, timeoutMs: null };
  // This also removes the export. QEMU rejects the command if no server is running.
  const stopServer = () => qmp.run('nbd-server-stop', {}, { timeoutMs: null }).catch(() => undefined);
  // An agent that was interrupted can have left the server running.
  await raceAbort(stopServer(), signal);
  try {
    await startExportServer({ qmp, dir }, signal);
    await qmp.run('block-export-add', { type: 'nbd', id: `flush-${name}`, 'node-name': name }, options);
    const client = await openExport(dir, { name }, signal);
    await client.flush().finally(client.close);
  } catch (error) {
    if (signal.aborted || !isAppError(error, 'QEMU_FAILED') || isIoError(error)) throw error;
    throw toDiskError(`failed to flush ${name}: ${error.message}`);
  } finally {
    await raceAbort(stopServer(), signal).finally(() => removeExportSocket(dir));
  }
};

/** Closes the backup and the restore map of a complete disk, if they are open. */
export const releaseStream = async (qmp: Qmp, slot: number, signal: AbortSignal): Promise<void> => {
  const id = jobId(slot);
  const jobs = JobsSchema.parse(await qmp.run('query-jobs', {}, { signal }));
  // A call of `streamDisk` can have started another job just after the disk became complete.
  if (jobs.some((job) => job.id === id)) await qmp.run('job-cancel', { id }, { signal });
  if (await hasNode(qmp, restoreMapNode(slot)))
    await qmp.run('blockdev-reopen', { options: [describeUnmappedDisk(slot)] }, { signal, timeoutMs: null });
  await closeNode(qmp, restoreSourceNode(slot));
};

/**
 * Copies a disk, and removes the backing file from its header. A job that an earlier call has left is continued. After
 * an abort, the job stays in QEMU and waits for the backup. Call `releaseStream` when the disk is complete.
 *
 * @throws AppError `POOL_FULL` or `QEMU_FAILED`.
 */
export const streamDisk = async (qmp: Qmp, request: StreamRequest, signal: AbortSignal): Promise<void> => {
  const { dir, slot, node = diskNode(slot), onProgress, syncFile } = request;
  const id = jobId(slot);
  const run = (command: string, args = {}) => qmp.run(command, args, { signal, timeoutMs: null });
  const findJob = async () => JobsSchema.parse(await run('query-jobs')).find((job) => job.id === id);
  let end: z.infer<typeof JobEndSchema> | undefined;
  const advance = async () => {
    const job = await findJob();
    if (job === undefined) return end ?? { error: 'its job was removed' };
    const mayWrite = await onProgress(job['current-progress']);
    // QEMU also pauses a job briefly for its own purposes, and rejects these commands then.
    if (job.status === (mayWrite ? 'paused' : 'running'))
      await run(mayWrite ? 'job-resume' : 'job-pause', { id }).catch(() => undefined);
    if (job.status === 'pending') {
      // QEMU removes the backing file without a flush, so after a crash the copied clusters would read as zeros.
      await syncFile(() => flushDisk({ qmp, dir }, node, signal));
      await run('job-finalize', { id });
    }
    return null;
  };
  // QEMU 7.2 has crashed while it kept a finished job. The job must remove itself, so only an event has its result.
  const stopListening = qmp.listen((event, data) => {
    const result = event === 'BLOCK_JOB_COMPLETED' ? JobEndSchema.safeParse(data).data : undefined;
    if (result?.device === id) end = result;
  });
  try {
    if ((await findJob()) === undefined) {
      end = undefined;
      await run('block-stream', { 'job-id': id, device: node, 'auto-finalize': false });
    }
    const { error } = await qmp.until(advance, { signal, everyMs: POLL_MS });
    if (error !== undefined) throw toDiskError(`failed to copy disk ${slot}: ${error}`);
  } finally {
    stopListening();
  }
};

/**
 * Opens a block node in a QEMU process without a guest while `use` runs. The process has exited when this settles.
 *
 * @throws AppError `QEMU_FAILED`, or `IN_USE` if another process has locked the disk.
 */
export const withOfflineNode = async (
  { system, searchPath, dir, nodeArgs, aroundOpen = (open) => open() }: OfflineRequest,
  use: (qmp: Qmp) => Promise<void>,
  signal: AbortSignal,
): Promise<void> => {
  const setpriv = await findProgram('setpriv', searchPath);
  const monitor = await listenForMonitor(dir, FILES.restoreMonitor);
  const [program = '', ...args] = [
    // The process must not keep the disk locked after the agent has died.
    ...(setpriv ? [setpriv, '--pdeathsig=KILL', '--'] : []),
    ...[system, '-machine', 'none', '-nodefaults', '-no-user-config', '-display', 'none'],
    ...[...monitor.args, ...nodeArgs],
  ];
  const kill = new AbortController();
  const options = { cwd: dir, env: { PATH: searchPath }, timeoutMs: MAX_RUN_MS, signal: kill.signal };
  let exited: Promise<unknown> | undefined;
  const waitForExit = (ms: number) => Promise.race([exited, delay(ms, null, { ref: false })]);
  let qmp = null as Qmp | null;
  const open = async (): Promise<Qmp> => {
    signal.throwIfAborted();
    exited = exec(program, args, options).then(toToolError, (error: unknown) => error);
    qmp = await monitor.accept(async () => (await waitForExit(0)) === null, signal);
    if (qmp === null) throw await exited;
    // QEMU connects before it opens the disk, so its output explains a closed monitor.
    await qmp.run('query-status', {}, { signal, timeoutMs: null }).catch(async (error: unknown) => {
      throw (isAppError(error, 'QEMU_FAILED') && (await waitForExit(QUIT_TIMEOUT_MS))) || error;
    });
    return qmp;
  };
  try {
    await use(await aroundOpen(open));
  } finally {
    // A clean exit saves the progress. QEMU cannot exit while a read waits for the backup.
    void qmp?.run('quit').catch(() => undefined);
    if (qmp !== null) await waitForExit(QUIT_TIMEOUT_MS);
    kill.abort();
    await exited;
    monitor.close();
  }
};
