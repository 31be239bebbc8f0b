/** Wraps `qemu-img` and `qemu-io` for volumes that no VM has open. Paths are absolute, and formats are never probed. */

import { basename } from 'node:path';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import { toQemuError } from '@quorate/core/vms/qemu-error';
import { type ExecOptions, type ExecResult, exec } from '@quorate/kit/exec';
import { abortOnHang } from '@quorate/kit/isolated-directories';
import { open } from '@quorate/kit/isolated-fs';
import * as z from 'zod';
import { hasExternalDataFile } from './disk-header';

type Disk = { readonly path: string; readonly format: 'qcow2' | 'raw' };
/**
 * A backing file. `name` is relative to the disk's directory, so that the pool can have different paths on different
 * hosts.
 */
type Base = { readonly name: string; readonly format: string };
type NewDisk = Disk & { readonly sizeBytes: number; readonly base: Base | null; readonly clusterBytes?: number };
/** `isTargetEmpty` means that `to` exists and reads as zeros, so it is not created again. */
type Conversion = {
  readonly from: Disk;
  readonly to: Disk;
  readonly base: Base | null;
  readonly isTargetEmpty?: boolean;
};
type Bitmap = { readonly name: string; readonly granularityBytes: number | null };
type ProgressOptions = { readonly signal: AbortSignal; readonly onPercent?: (percent: number) => void };

const SHORT_TIMEOUT_MS = 60_000;
const LONG_TIMEOUT_MS = 24 * 3_600_000;
const HOLD_MS = 60_000;
/** With subclusters of 4 KiB, a guest's first write to a block copies nothing from the backing file. */
const OVERLAY_OPTIONS = ['-o', 'extended_l2=on,cluster_size=128k'];
const LOCK_ERROR = /Failed to get .* lock/;
/** The exit status of `qemu-img check` for leaked clusters, which waste space but lose no data. */
const EXIT_LEAKS_ONLY = 3;

const InfoSchema = z.object({
  'virtual-size': z.number(),
  'backing-filename': z.string().optional(),
  'format-specific': z.object({ data: z.object({ 'data-file': z.string().optional() }) }).optional(),
});

const createRunners = (searchPath: string) => {
  const runTool = (program: string, args: readonly string[], options: ExecOptions): Promise<ExecResult> =>
    abortOnHang(args, options.signal, (signal) =>
      exec(program, args, { timeoutMs: SHORT_TIMEOUT_MS, env: { PATH: searchPath }, ...options, signal }),
    ).catch((cause: unknown) => {
      throw isAppError(cause, 'UNSUPPORTED')
        ? new AppError('QEMU_MISSING', { message: `${program} is not installed on this host`, cause })
        : cause;
    });
  const runQemuImg = async (args: readonly string[], options: ExecOptions): Promise<void> => {
    const result = await runTool('qemu-img', args, options);
    if (result.code !== 0) throw toToolError(result);
  };
  const openForWriting = (path: string, signal: AbortSignal) =>
    runTool('qemu-io', ['-f', 'raw', '-c', 'quit', path], { signal });
  const info = ({ path, format }: Disk, signal: AbortSignal) =>
    runTool('qemu-img', ['info', '-f', format, '--output=json', path], { signal });
  return { runTool, runQemuImg, openForWriting, info };
};

/**
 * Creates the disk tool. Its methods throw QEMU_MISSING, POOL_FULL, QEMU_FAILED, or IN_USE if a process has the disk
 * open.
 */
export const createDiskTool = (searchPath: string) => {
  const { runTool, runQemuImg, openForWriting, info } = createRunners(searchPath);
  return {
    /**
     * Creates an empty disk with `qemu-img create` and flushes it. An existing file is overwritten, and a new file gets
     * mode 0600. The base is not opened, so it does not have to exist yet.
     */
    create: async ({ path, format, sizeBytes, base, clusterBytes }: NewDisk, signal: AbortSignal): Promise<void> => {
      const backing = base === null ? [] : ['-u', '-b', base.name, '-F', base.format];
      const defaultCluster = base === null ? [] : OVERLAY_OPTIONS;
      const cluster = clusterBytes === undefined ? defaultCluster : ['-o', `cluster_size=${clusterBytes}`];
      // If qemu-img created the file, other users could read it.
      const file = await open(path, 'w', 0o600);
      try {
        await runQemuImg(['create', '-q', '-f', format, ...backing, ...cluster, path, String(sizeBytes)], { signal });
        await file.sync();
      } finally {
        await file.close();
      }
    },
    /**
     * Converts `from` to `to`, which is overwritten and flushed. With `base`, only the data above the backing file is
     * copied.
     */
    convert: ({ from, to, base, isTargetEmpty = false }: Conversion, { signal, onPercent }: ProgressOptions) => {
      const backing = base === null ? [] : ['-B', base.name, '-F', base.format, ...OVERLAY_OPTIONS];
      const onOutput = (_: unknown, chunk: Buffer): void => {
        const percent = /\(([\d.]+)\/100%\)\s*$/.exec(chunk.toString())?.[1];
        if (percent !== undefined) onPercent?.(Math.floor(Number(percent)));
      };
      const formats = ['-f', from.format, '-O', to.format, ...(isTargetEmpty ? ['-n', '--target-is-zero'] : [])];
      const args = ['convert', '-p', '-t', 'writeback', ...formats, ...backing, from.path, to.path];
      return runQemuImg(args, { signal, timeoutMs: LONG_TIMEOUT_MS, onOutput });
    },
    /** Enlarges a disk. The new space reads as zeros. */
    grow: ({ path, format }: Disk, sizeBytes: number, signal: AbortSignal): Promise<void> =>
      runQemuImg(['resize', '-q', '-f', format, path, String(sizeBytes)], { signal }),
    /** Discards everything after the first `sizeBytes` bytes of a disk. */
    shrink: ({ path, format }: Disk, sizeBytes: number, signal: AbortSignal): Promise<void> =>
      runQemuImg(['resize', '-q', '--shrink', '-f', format, path, String(sizeBytes)], {
        signal,
        timeoutMs: LONG_TIMEOUT_MS,
      }),
    /** Adds an empty dirty bitmap to a qcow2 file, or removes a bitmap if `granularityBytes` is null. */
    setBitmap: (path: string, { name, granularityBytes }: Bitmap, signal: AbortSignal): Promise<void> => {
      const action = granularityBytes === null ? ['--remove'] : ['--add', '-g', String(granularityBytes)];
      return runQemuImg(['bitmap', ...action, '-f', 'qcow2', path, name], { signal });
    },
    /** Returns the size in bytes that a guest sees. */
    readSize: async (disk: Disk, signal: AbortSignal): Promise<number> => {
      const result = await info(disk, signal);
      if (result.code !== 0) throw toToolError(result);
      return InfoSchema.parse(JSON.parse(result.stdout))['virtual-size'];
    },
    /** Returns the size in bytes of a standalone qcow2 copy of the disk, including the data of its backing file. */
    measure: async ({ path, format }: Disk, signal: AbortSignal): Promise<number> => {
      const args = ['measure', '--output=json', '-f', format, '-O', 'qcow2', path];
      const result = await runTool('qemu-img', args, { signal, timeoutMs: LONG_TIMEOUT_MS });
      if (result.code !== 0) throw toToolError(result);
      return z.object({ required: z.number() }).parse(JSON.parse(result.stdout)).required;
    },
    /**
     * Returns true if another process holds QEMU's write lock on the disk, as far as file locks are visible on this
     * node.
     */
    isLocked: async (disk: Disk, signal: AbortSignal): Promise<boolean> => {
      // `qemu-img info` would open an external data file that the header refers to.
      const isSafeToOpen = disk.format === 'raw' || !(await hasExternalDataFile(disk.path));
      return isSafeToOpen && LOCK_ERROR.test((await info(disk, signal)).stderr);
    },
    /**
     * Returns true if a lock keeps QEMU from opening the file for writing, or if opening it takes more than a minute.
     * Only a child process accesses the file, and it neither parses nor changes the contents.
     */
    isWriteBlocked: (path: string, signal: AbortSignal): Promise<boolean> =>
      openForWriting(path, signal).then(
        ({ stderr }) => LOCK_ERROR.test(stderr),
        (error: unknown) => (isAppError(error, 'TIMEOUT') && !signal.aborted) || Promise.reject(error),
      ),
    /** Like `isWriteBlocked`, but throws if the lock cannot be tested, so that false proves that nobody holds it. */
    isOpen: async (path: string, signal: AbortSignal): Promise<boolean> => {
      const result = await openForWriting(path, signal);
      if (result.code !== 0 && !LOCK_ERROR.test(result.stderr)) throw toToolError(result);
      return result.code !== 0;
    },
    /** Checks that a qcow2 file is self-contained and not corrupt. Returns the problem, or null if there is none. */
    findProblem: async (path: string, signal: AbortSignal): Promise<string | null> => {
      const infoResult = await info({ path, format: 'qcow2' }, signal);
      if (infoResult.code !== 0) return `cannot be opened: ${firstLine(infoResult).replaceAll(path, 'the file')}`;
      const imageInfo = InfoSchema.parse(JSON.parse(infoResult.stdout));
      if (imageInfo['backing-filename'] !== undefined || imageInfo['format-specific']?.data['data-file'] !== undefined)
        return 'has a backing file or an external data file';
      const checkResult = await runTool('qemu-img', ['check', '-q', '-f', 'qcow2', path], {
        signal,
        timeoutMs: LONG_TIMEOUT_MS,
      });
      return checkResult.code === 0 || checkResult.code === EXIT_LEAKS_ONLY
        ? null
        : `is corrupt: ${firstLine(checkResult).replaceAll(path, 'the file')}`;
    },
    /**
     * Locks a qcow2 file as a VM would, and resolves once the lock is held. `released` resolves when the signal aborts
     * or after one minute.
     */
    hold: (path: string, signal: AbortSignal): Promise<{ readonly released: Promise<void> }> =>
      new Promise((resolve, reject) => {
        // qemu-io buffers its normal output until it exits. The error for the unknown command `is-held` is printed
        // immediately, and only after the file is open.
        const onOutput = (_: unknown, chunk: Buffer) => chunk.includes('"is-held"') && resolve({ released });
        const args = ['-f', 'qcow2', '-c', 'is-held', '-c', `sleep ${HOLD_MS}`, path];
        const released = runTool('qemu-io', args, { signal, timeoutMs: 2 * HOLD_MS, onOutput }).then(
          (result) => reject(toToolError(result)),
          reject,
        );
      }),
  };
};
export type DiskTool = ReturnType<typeof createDiskTool>;

const firstLine = ({ stderr, code }: ExecResult): string =>
  (stderr.trim().split('\n')[0] || `status ${code}`).replace(/^qemu-\w+: /, '').slice(0, 400);

/** Converts the output of a QEMU tool that has failed to `POOL_FULL`, `IN_USE` or `QEMU_FAILED`. */
export const toToolError = (result: ExecResult): AppError => {
  const message = firstLine(result);
  if (/No space left|quota exceeded/.test(result.stderr))
    return new AppError('POOL_FULL', { message: `the storage pool is full: ${message}` });
  if (LOCK_ERROR.test(message))
    return new AppError('IN_USE', {
      message: `${basename(/'(.*?)'/.exec(message)?.[1] ?? 'the volume')} is in use by another process`,
    });
  // The first line can be a warning or a summary, with the reason on a later line.
  const output = result.stderr
    .replace(/^qemu-\w+: /gm, '')
    .trim()
    .replaceAll('\n', ' ');
  return toQemuError(output.slice(0, 1_000) || message);
};
