/**
 * Runs swtpm, the TPM emulator, for one QEMU process. swtpm works on a private copy of the TPM's state in the VM's
 * directory, because two processes cannot share a state directory during a migration.
 */

import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { accessSync, constants, existsSync } from 'node:fs';
import { chmod, mkdir, open, rm, writeFile } from 'node:fs/promises';
import type { Socket } from 'node:net';
import { delimiter, join } from 'node:path';
import { addAbortSignal } from 'node:stream';
import { setTimeout as delay } from 'node:timers/promises';
import { AppError } from '@quorate/core/errors/app-error';
import { withTimeout } from '@quorate/kit/abort';
import { readFileIfExists, syncDirectory } from '@quorate/kit/atomic-file';
import { isProcessAlive, readProcessStartTime } from '@quorate/kit/process-info';
import type { Launcher } from '../launcher';
import { findProcessByArgument, waitForProcessExit } from '../process';
import { connectSocket } from '../sockets';

/** The working directory of swtpm, relative to the VM's directory. Only the agent can create files in it. */
export const TPM_DIR = 'tpm';
/** swtpm changes its user before it creates any file, so this subdirectory is world-writable. */
const STATE_SUBDIR = 'state';
const SOCKET_FILE = 'control.sock';
const STATE_FILE = 'tpm2-00.permall';
const LOG_FILE = 'swtpm.log';
/** The paths of the state directory and the control socket, relative to the VM's directory. */
export const TPM_STATE_DIR = `${TPM_DIR}/${STATE_SUBDIR}`;
export const TPM_SOCKET = `${TPM_STATE_DIR}/${SOCKET_FILE}`;

/** The TPM's non-volatile memory is smaller than 256 KiB. */
export const MAX_STATE_BYTES = 512 * 1_024;
/** The header of a state file has the file's length at this offset (`blobheader` in swtpm's swtpm_nvstore.c). */
const STATE_LENGTH_OFFSET = 6;
/** Commands of the control channel, from swtpm-ioctls(3). */
const CMD_INIT = Buffer.from('0000000200000000', 'hex');
const CMD_STOP = Buffer.from('0000000e', 'hex');
const START_TIMEOUT_MS = 60_000;
const EXIT_TIMEOUT_MS = 10_000;

/** `dir` is the directory in which the VM's QEMU runs. */
export type TpmOwner = { readonly launcher: Launcher; readonly id: string; readonly dir: string };

/** Returns the path of swtpm, or undefined if it is not installed. */
export const findSwtpm = (searchPath: string): string | undefined =>
  searchPath
    .split(delimiter)
    .map((dir) => join(dir, 'swtpm'))
    .find((path) => {
      try {
        accessSync(path, constants.X_OK);
        return path.startsWith('/');
      } catch {
        return false;
      }
    });

/** Like `findSwtpm`. Throws `QEMU_MISSING`, with the command that installs swtpm. */
export const requireSwtpm = (searchPath: string): string => {
  const program = findSwtpm(searchPath);
  if (program !== undefined) return program;
  throw new AppError('QEMU_MISSING', {
    message: 'this host cannot provide a TPM because swtpm is not installed',
    hint: 'Run "sudo apt-get install --no-install-recommends swtpm" on that host.',
  });
};

/** The name of the PID file identifies the process by its command line, and is unique for each VM directory. */
const pidOption = (dir: string): string =>
  `file=${STATE_SUBDIR}/${createHash('sha256').update(dir).digest('hex').slice(0, 32)}.pid`;

/**
 * Starts swtpm in a new directory, and waits until QEMU can connect to it. swtpm exits when that QEMU exits. The caller
 * must call `stopSwtpm` afterward, also if this fails.
 *
 * @param state - The TPM's permanent state, or null to manufacture a new TPM.
 * @throws AppError `QEMU_FAILED` or `NODE_UNSCHEDULABLE`.
 */
export const startSwtpm = async (
  { launcher, id, dir }: TpmOwner,
  { program, state }: { readonly program: string; readonly state: Buffer | null },
  signal: AbortSignal,
): Promise<void> => {
  const cwd = join(dir, TPM_DIR);
  const stateDir = join(dir, TPM_STATE_DIR);
  await rm(cwd, { recursive: true, force: true });
  await mkdir(stateDir, { recursive: true, mode: 0o700 });
  // The agent and swtpm are different users, and both use these files. The agent's directory keeps other users out.
  await chmod(stateDir, 0o777);
  await chmod(cwd, 0o711);
  const uid = launcher.users?.forVm(id);
  const pid = await launcher.helper({
    name: `tpm-${id}`,
    file: '/bin/sh',
    args: [
      // swtpm applies the umask to its state file, which an agent without root's capabilities could then not read.
      ...['-c', 'umask 0 && exec "$0" "$@"', program],
      ...['socket', '--tpm2', '--terminate', '--tpmstate', `dir=${STATE_SUBDIR},mode=0666`],
      ...['--ctrl', `type=unixio,path=${STATE_SUBDIR}/${SOCKET_FILE},mode=0666`, '--pid', pidOption(dir)],
      ...(uid === undefined ? [] : ['--runas', String(uid)]),
    ],
    cwd,
    logPath: join(cwd, LOG_FILE),
    changesUser: uid !== undefined,
  });
  for (const startedAt = performance.now(); ; await delay(5, undefined, { signal })) {
    const socket = await connectSocket(join(dir, TPM_SOCKET)).catch(() => null);
    if (socket !== null) return loadState({ socket, stateDir, state }, signal).finally(() => socket.destroy());
    if (!(await isProcessAlive(pid, null)) || performance.now() - startedAt > START_TIMEOUT_MS) break;
  }
  const output = (await readFileIfExists(join(cwd, LOG_FILE)))?.trim().split('\n').at(-1);
  throw new AppError('QEMU_FAILED', {
    message: `the TPM emulator failed to start: ${output || 'swtpm wrote no output'}`,
  });
};

/**
 * Gives a new swtpm its state. swtpm rejects a state file that another user owns, and the agent may not change a file's
 * owner. So swtpm creates the file by starting a temporary TPM, and the agent then overwrites the file's content.
 */
const loadState = async (
  { socket, stateDir, state }: { readonly socket: Socket; readonly stateDir: string; readonly state: Buffer | null },
  callerSignal: AbortSignal,
): Promise<void> => {
  if (state === null) return;
  const signal = withTimeout(callerSignal, START_TIMEOUT_MS);
  for (const command of [CMD_INIT, CMD_STOP]) {
    socket.write(command);
    const [result] = (await once(socket, 'data', { signal })) as [Buffer];
    if (result.readUInt32BE(0) !== 0)
      throw new AppError('QEMU_FAILED', { message: `the TPM emulator failed with the code ${result.toString('hex')}` });
  }
  const flag = constants.O_WRONLY | constants.O_TRUNC | constants.O_NOFOLLOW;
  await writeFile(join(stateDir, STATE_FILE), state, { flag });
};

/**
 * Returns false if this node's swtpm rejects a state, for example that of a newer swtpm. swtpm runs as for a VM, with
 * an unprivileged user, so the state may be untrusted. The caller deletes `owner.dir`, which then holds the state.
 *
 * @throws AppError `QEMU_FAILED` or `NODE_UNSCHEDULABLE` if swtpm does not start.
 */
export const canLoadSwtpmState = async (
  owner: TpmOwner,
  options: { readonly program: string; readonly state: Buffer },
  signal: AbortSignal,
): Promise<boolean> => {
  let socket: Socket | undefined;
  try {
    await startSwtpm(owner, options, signal);
    socket = await connectSocket(join(owner.dir, TPM_SOCKET));
    socket.write(CMD_INIT);
    // A state can also crash swtpm, which closes the connection without a response.
    for await (const response of addAbortSignal(withTimeout(signal, START_TIMEOUT_MS), socket))
      return (response as Buffer).readUInt32BE(0) === 0;
    return false;
  } finally {
    socket?.destroy();
    await stopSwtpm(owner);
  }
};

/** Returns the PID of the VM's swtpm, even if a previous agent started it, or undefined if it is not running. */
export const findSwtpmProcess = (dir: string): number | undefined => findProcessByArgument(`\0${pidOption(dir)}\0`);

/** Kills the VM's swtpm if it still runs, for example because QEMU never connected to it. The state is kept. */
export const stopSwtpm = async ({ launcher, id, dir }: TpmOwner): Promise<void> => {
  const pid = existsSync(join(dir, TPM_DIR)) ? findSwtpmProcess(dir) : undefined;
  const startTime = pid === undefined ? null : await readProcessStartTime(pid);
  if (pid === undefined || startTime === null) return;
  await launcher.kill({ name: `quorate-helper-tpm-${id}-*`, pid });
  await waitForProcessExit({ pid, startTime }, EXIT_TIMEOUT_MS);
};

/**
 * Flushes and returns swtpm's state file, which swtpm itself never flushes. Returns null if the file is missing, or
 * incomplete after a power failure.
 */
export const readSwtpmState = async (dir: string): Promise<Buffer | null> => {
  const flags = constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK;
  const file = await open(join(dir, TPM_STATE_DIR, STATE_FILE), flags).catch((error: NodeJS.ErrnoException) =>
    error.code === 'ENOENT' ? null : Promise.reject(error),
  );
  if (file === null) return null;
  try {
    const { buffer, bytesRead } = await file.read(Buffer.alloc(MAX_STATE_BYTES), 0, MAX_STATE_BYTES, 0);
    if (bytesRead <= STATE_LENGTH_OFFSET + 4 || buffer.readUInt32BE(STATE_LENGTH_OFFSET) !== bytesRead) return null;
    // Without this, a power failure could leave an older file here than the copy that the caller is about to store.
    await file.sync();
    await syncDirectory(join(dir, TPM_STATE_DIR));
    return buffer.subarray(0, bytesRead);
  } finally {
    await file.close();
  }
};
