/** `qemu-img` and `qemu-io`, for volumes that no machine has open. Paths are absolute, and a format is always stated. */
import { open } from 'node:fs/promises';
import { basename } from 'node:path';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import { type ExecOptions, type ExecResult, exec } from '@quorate/kit/exec';
import { z } from 'zod';
import { namesDataFile } from './disk-header';

type Disk = { readonly path: string; readonly format: 'qcow2' | 'raw' };
/** `name`: of a file beside the one that reads from it, so that the two may lie at another path on another host. */
type Base = { readonly name: string; readonly format: string };
type NewDisk = Disk & { readonly sizeBytes: number; readonly base: Base | null };
type Run = { readonly signal: AbortSignal; readonly onPercent?: (percent: number) => void };

const SHORT_MS = 60_000;
const LONG_MS = 24 * 3_600_000;
const HOLD_MS = 60_000;
const IS_LOCKED = /Failed to get .* lock/;
/** Of `qemu-img check`: clusters are wasted, nothing is lost. */
const ONLY_LEAKS = 3;

const InfoSchema = z.object({
  'backing-filename': z.string().optional(),
  'format-specific': z.object({ data: z.object({ 'data-file': z.string().optional() }) }).optional(),
});

/** All throw QEMU_MISSING, POOL_FULL, IN_USE where a process has the disk, and QEMU_FAILED. */
export const createDiskTool = (searchPath: string) => {
  const start = (program: string, args: readonly string[], options: ExecOptions): Promise<ExecResult> =>
    exec(program, args, { timeoutMs: SHORT_MS, env: { PATH: searchPath }, ...options }).catch((cause: unknown) => {
      throw isAppError(cause, 'UNSUPPORTED')
        ? new AppError('QEMU_MISSING', { message: `${program} is not installed on this node`, cause })
        : cause;
    });
  const img = async (args: readonly string[], options: ExecOptions): Promise<void> => {
    const result = await start('qemu-img', args, options);
    if (result.code !== 0) throw failureOf(result);
  };
  const info = ({ path, format }: Disk, signal: AbortSignal) =>
    start('qemu-img', ['info', '-f', format, '--output=json', path], { signal });
  return {
    /**
     * Creates an empty disk with `qemu-img create` and flushes it. An existing file is overwritten, and a new file gets
     * mode 0600. The base is not opened, so it does not have to exist yet.
     */
    create: async ({ path, format, sizeBytes, base }: NewDisk, signal: AbortSignal): Promise<void> => {
      const backing = base === null ? [] : ['-u', '-b', base.name, '-F', base.format];
      // If qemu-img created the file, other users could read it.
      const file = await open(path, 'w', 0o600);
      try {
        await img(['create', '-q', '-f', format, ...backing, path, String(sizeBytes)], { signal });
        await file.sync();
      } finally {
        await file.close();
      }
    },
    /** Overwrites `to`, and has it on disk at the end. With `base` only what `from` has of its own is copied. */
    convert: (
      { from, to, base }: { readonly from: Disk; readonly to: Disk; readonly base: Base | null },
      { signal, onPercent }: Run,
    ) => {
      const backing = base === null ? [] : ['-B', base.name, '-F', base.format];
      const onOutput = (_: unknown, chunk: Buffer): void => {
        const percent = /\(([\d.]+)\/100%\)\s*$/.exec(chunk.toString())?.[1];
        if (percent !== undefined) onPercent?.(Math.floor(Number(percent)));
      };
      const args = [
        'convert',
        '-p',
        '-t',
        'writeback',
        '-f',
        from.format,
        '-O',
        to.format,
        ...backing,
        from.path,
        to.path,
      ];
      return img(args, { signal, timeoutMs: LONG_MS, onOutput });
    },
    /** Whether QEMU is refused because a process writes to it, as far as locks reach. */
    isLocked: async (disk: Disk, signal: AbortSignal): Promise<boolean> => {
      // To tell of a disk QEMU opens the data file that it names.
      const isHarmless = disk.format === 'raw' || !(await namesDataFile(disk.path));
      return isHarmless && IS_LOCKED.test((await info(disk, signal)).stderr);
    },
    /** What is wrong with a qcow2 file that should stand alone; null: nothing. */
    flawOf: async (path: string, signal: AbortSignal): Promise<string | null> => {
      const told = await info({ path, format: 'qcow2' }, signal);
      if (told.code !== 0) return `cannot be opened: ${firstLine(told).replaceAll(path, 'the file')}`;
      const seen = InfoSchema.parse(JSON.parse(told.stdout));
      if (seen['backing-filename'] !== undefined || seen['format-specific']?.data['data-file'] !== undefined)
        return 'has a backing file or an external data file';
      const checked = await start('qemu-img', ['check', '-q', '-f', 'qcow2', path], { signal, timeoutMs: LONG_MS });
      return checked.code === 0 || checked.code === ONLY_LEAKS
        ? null
        : `is corrupt: ${firstLine(checked).replaceAll(path, 'the file')}`;
    },
    /** Resolves when a qcow2 file is locked as by a machine; `released` when that is over: with the signal, or after a minute. */
    hold: (path: string, signal: AbortSignal): Promise<{ readonly released: Promise<void> }> =>
      new Promise((resolve, reject) => {
        // Its output stays in a buffer until it ends; a complaint about an unknown command comes at once, and only when the file is open.
        const onOutput = (_: unknown, chunk: Buffer) => chunk.includes('"is-held"') && resolve({ released });
        const args = ['-f', 'qcow2', '-c', 'is-held', '-c', `sleep ${HOLD_MS}`, path];
        const released = start('qemu-io', args, { signal, timeoutMs: 2 * HOLD_MS, onOutput }).then(
          (result) => reject(failureOf(result)),
          reject,
        );
      }),
  };
};
export type DiskTool = ReturnType<typeof createDiskTool>;

const firstLine = ({ stderr, code }: ExecResult): string =>
  (stderr.trim().split('\n')[0] || `status ${code}`).replace(/^qemu-i\w+: /, '').slice(0, 400);

const failureOf = (result: ExecResult): AppError => {
  const said = firstLine(result);
  if (/No space left|quota exceeded/.test(result.stderr))
    return new AppError('POOL_FULL', { message: `the storage pool is full: ${said}` });
  if (IS_LOCKED.test(said))
    return new AppError('IN_USE', {
      message: `${basename(/'(.*?)'/.exec(said)?.[1] ?? 'the volume')} is in use by another process`,
    });
  return new AppError('QEMU_FAILED', { message: said });
};
