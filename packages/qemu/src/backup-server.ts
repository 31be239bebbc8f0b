/**
 * Manages the helper process that receives a running VM's backup and writes it to the target files.
 *
 * The VM's QEMU cannot open new files, so it sends the copy over NBD. The server is a second QEMU without a guest.
 * Unlike `qemu-nbd`, it can open the files first and then change to the VM's user. It also outlives the agent, so the
 * guest's writes do not fail when the agent dies during a backup.
 */
import { randomBytes } from 'node:crypto';
import { existsSync } from 'node:fs';
import { chmod, mkdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import type { VmSpec } from '@quorate/core/compute/vm';
import { AppError } from '@quorate/core/errors/app-error';
import { FILES } from './arguments';
import { toDiskError } from './disks';
import { lastOutput } from './exit-report';
import type { Launcher } from './launcher';
import { connectMonitor, findQemu, launchQemu, waitForProcessExit } from './process';

const SERVER_DIR = 'backup';
/** The server creates its socket after it has changed its user, so this directory is world-writable. */
const SOCKET_DIR = 'export';
const SOCKET = `${SOCKET_DIR}/nbd.sock`;
const EXIT_TIMEOUT_MS = 30_000;

/** The path of the server's NBD socket, relative to the VM's directory. */
export const BACKUP_SOCKET = `${SERVER_DIR}/${SOCKET}`;

/** The VM to back up. `dir` is the VM's directory. */
export type BackupSource = { readonly launcher: Launcher; readonly spec: VmSpec; readonly dir: string };
type BackupServerOptions = {
  /** The path of `qemu-system-x86_64`. */
  readonly program: string;
  /** The name of the VM's unit, which must stop before the server when the host shuts down. */
  readonly runName: string;
  /** Empty qcow2 files, each with the name of its NBD export. */
  readonly files: readonly { readonly name: string; readonly path: string }[];
};

const unitNamePrefix = ({ id }: VmSpec): string => `quorate-helper-backup-${id}`;

/**
 * Starts the server. The caller must call `removeBackupServer` afterwards, also if this fails.
 *
 * @returns `finish` makes the server close its files, and throws POOL_FULL or QEMU_FAILED if they may be incomplete.
 * `detach` closes the connection to the server's monitor.
 * @throws AppError QEMU_FAILED or NODE_UNSCHEDULABLE.
 */
export const startBackupServer = async (
  { launcher, spec, dir: vmDir }: BackupSource,
  { program, runName, files }: BackupServerOptions,
  signal: AbortSignal,
) => {
  const dir = join(vmDir, SERVER_DIR);
  await mkdir(join(dir, SOCKET_DIR), { recursive: true });
  await chmod(join(dir, SOCKET_DIR), 0o777);
  const blockdevs = files.flatMap(({ name, path }) => {
    const file = { driver: 'file', filename: path };
    return [
      '-blockdev',
      JSON.stringify({ 'node-name': name, driver: 'qcow2', file, discard: 'unmap', 'detect-zeroes': 'unmap' }),
    ];
  });
  const process = await launchQemu(launcher, {
    spec: { ...spec, name: `${spec.name} (backup)`, cpus: 1, memoryBytes: 0, nics: [] },
    name: `${unitNamePrefix(spec)}-${randomBytes(3).toString('hex')}`,
    dir,
    command: [
      program,
      '-machine',
      'none',
      '-S',
      '-nodefaults',
      '-no-user-config',
      '-display',
      'none',
      '-qmp',
      `unix:${FILES.monitor},server=on,wait=off`,
      ...blockdevs,
    ],
    disks: files.map(({ path }) => path),
    others: [{ name: runName, startOrder: spec.startOrder + 1 }],
    signal,
  });
  const serverError = async () =>
    toDiskError(
      `the backup helper process for VM ${spec.name} failed: ${(await lastOutput(dir)) ?? 'it exited without output'}`,
    );
  const qmp = process && (await connectMonitor(dir, process, signal));
  if (process === null || qmp === null) throw await serverError();
  try {
    await qmp.run('nbd-server-start', { addr: { type: 'unix', data: { path: SOCKET } } }, { signal, timeoutMs: null });
    for (const { name } of files)
      await qmp.run('block-export-add', { type: 'nbd', id: name, 'node-name': name, writable: true }, { signal });
  } catch (error) {
    qmp.close();
    throw signal.aborted || (await lastOutput(dir)) === null ? error : await serverError();
  }
  return {
    detach: qmp.close,
    finish: async (): Promise<void> => {
      // The VM has flushed its copies. A response confirms that the server was still running at that point.
      if ((await qmp.run('query-status', {}, { signal, timeoutMs: null }).catch(() => null)) === null)
        throw await serverError();
      await qmp.run('quit').catch(() => undefined);
      if (!(await waitForProcessExit(process, EXIT_TIMEOUT_MS)))
        throw new AppError('TIMEOUT', { message: `the backup helper process for VM ${spec.name} did not exit` });
      if (/Failed to flush/.test((await lastOutput(dir)) ?? '')) throw await serverError();
    },
  };
};

/** Kills the VM's backup server if one is running, even if a previous agent started it, and deletes its directory. */
export const removeBackupServer = async ({ launcher, spec, dir: vmDir }: BackupSource): Promise<void> => {
  const dir = join(vmDir, SERVER_DIR);
  if (!existsSync(dir)) return;
  const process = await findQemu(dir);
  if (process !== null) {
    await launcher.kill({ name: `${unitNamePrefix(spec)}-*`, pid: process.pid });
    await waitForProcessExit(process, EXIT_TIMEOUT_MS);
  }
  await rm(dir, { recursive: true, force: true });
};
