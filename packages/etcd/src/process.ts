/**
 * Spawns, monitors and stops one etcd child process. The daemon's supervisor decides when to restart it.
 *
 * 1. An etcd that a killed daemon left running on the same data directory is stopped (`orphan.ts`).
 * 2. etcd is spawned so that it receives SIGTERM when this process dies, if the system supports that. The kernel tracks
 *    the spawning thread, so call this from the main thread.
 * 3. The PID is written to a file for step 1 of the next start.
 * 4. The log is collected and forwarded (`etcd-log.ts`).
 * 5. `exited` resolves when etcd exits. `planned` says whether the daemon requested the exit.
 */
import { type ChildProcessByStdio, spawn } from 'node:child_process';
import { access, chmod, constants, mkdir } from 'node:fs/promises';
import { createInterface } from 'node:readline';
import type { Readable } from 'node:stream';
import { AppError } from '@quorate/core/errors/app-error';
import type { Logger } from '@quorate/kit/logger';
import type { EtcdExit, EtcdFlags, EtcdProcess } from './api';
import { buildEtcdArguments } from './arguments';
import { withParentDeathSignal } from './child-command';
import { createEtcdLog, type EtcdLog } from './etcd-log';
import { reapOrphan, removePidFile, writePidFile } from './orphan';

const DEFAULT_GRACE_MS = 5_000;

export type StartEtcdOptions = {
  readonly flags: EtcdFlags;
  /**
   * The child's PATH, which is also searched for `setpriv`. etcd inherits no other variables, because ETCD_* variables
   * would change its flags.
   */
  readonly path: string;
  readonly logger: Pick<Logger, 'debug' | 'warn'>;
  /** Aborting this signal has the same effect as `stop()`. */
  readonly signal: AbortSignal;
};

type Child = ChildProcessByStdio<null, null, Readable>;

/** Starts etcd as a cluster member. See `runEtcd`. */
export const startEtcdProcess = ({ flags, ...options }: StartEtcdOptions): Promise<EtcdProcess> =>
  runEtcd({
    ...options,
    binary: flags.binary,
    dataDir: flags.dataDir,
    args: buildEtcdArguments(flags),
    relay: flags.relay ?? null,
  });

export type RunEtcdOptions = Omit<StartEtcdOptions, 'flags'> & {
  readonly relay?: EtcdFlags['relay'];
  readonly binary: string;
  readonly dataDir: string;
  readonly args: readonly string[];
  /** The working directory. The default is that of this process. */
  readonly cwd?: string;
  readonly isBackground?: boolean | undefined;
};

/**
 * Starts etcd with the given arguments, and resolves as soon as the process exists. Use `waitReady` to wait until it
 * serves requests.
 * @throws AppError `ETCD_NOT_FOUND` if the binary is not executable, or `ETCD_START_FAILED` if an orphaned etcd cannot
 *   be stopped or the process cannot be created.
 */
export const runEtcd = async (options: RunEtcdOptions): Promise<EtcdProcess> => {
  const { binary, dataDir, logger, signal } = options;
  signal.throwIfAborted();
  await access(binary, constants.X_OK).catch((cause: unknown) => {
    throw new AppError('ETCD_NOT_FOUND', { message: `cannot execute ${binary}`, cause });
  });
  await prepareDataDir(dataDir);
  const orphan = await reapOrphan(dataDir);
  if (orphan.kind === 'ended') logger.warn({ etcdPid: orphan.pid }, 'stopped a leftover etcd process');
  signal.throwIfAborted();

  const command = await withParentDeathSignal(
    { file: binary, args: options.args },
    { path: options.path, by: 'SIGTERM', isBackground: options.isBackground },
  );
  const proxy = options.relay ? { HTTPS_PROXY: options.relay.url, NO_PROXY: options.relay.direct.join(',') } : {};
  const env: Record<string, string | undefined> = { PATH: options.path, ...proxy };
  const child = spawn(command.file, command.args, {
    stdio: ['ignore', 'ignore', 'pipe'],
    // The Next.js type definitions also apply to this file, and they require NODE_ENV.
    env: env as NodeJS.ProcessEnv,
    shell: false,
    ...(options.cwd === undefined ? {} : { cwd: options.cwd }),
  });
  const log = createEtcdLog({ logger });
  const exited = watchExit(child, log);
  const pid = await waitForSpawn(child, binary);
  // Remove the PID file before `exited` resolves, so that the next etcd's file cannot be removed by mistake. A leftover
  // file is harmless because its process has exited.
  const cleanUpPidFile = async (exit: RawExit): Promise<RawExit> => {
    await removePidFile(dataDir, pid).catch(() => undefined);
    return exit;
  };
  const handle = createHandle({ child, pid, dataDir, log, exited: exited.then(cleanUpPidFile) }, signal);
  await writePidFile(dataDir, pid).catch(async (error: unknown) => {
    await handle.stop({ graceMs: 0 });
    throw error;
  });
  return handle;
};

const prepareDataDir = async (dataDir: string): Promise<void> => {
  try {
    await mkdir(dataDir, { recursive: true, mode: 0o700 });
    await chmod(dataDir, 0o700);
  } catch (cause) {
    throw new AppError('ETCD_START_FAILED', {
      message: `failed to prepare the data directory ${dataDir}`,
      hint: 'Make the directory writable for the user that runs quorated.',
      cause,
    });
  }
};

const waitForSpawn = (child: Child, binary: string): Promise<number> =>
  new Promise((resolve, reject) => {
    const fail = (cause: unknown) =>
      reject(new AppError('ETCD_START_FAILED', { message: `failed to start ${binary}`, cause }));
    child.on('error', fail);
    child.once('spawn', () =>
      child.pid === undefined ? fail(new Error('the process has no PID')) : resolve(child.pid),
    );
  });

type RawExit = { readonly code: number | null; readonly signal: string | null };

/** Resolves when the process has exited and its log has been read completely. */
const watchExit = (child: Child, log: EtcdLog): Promise<RawExit> => {
  const lines = createInterface({ input: child.stderr });
  lines.on('line', log.add);
  const logClosed = new Promise<void>((resolve) => lines.once('close', resolve));
  const processExited = new Promise<RawExit>((resolve) =>
    child.once('exit', (code, signal) => resolve({ code, signal })),
  );
  return processExited.then(async (exit) => {
    await logClosed;
    return exit;
  });
};

type RunningProcess = {
  readonly child: Child;
  readonly pid: number;
  readonly dataDir: string;
  readonly log: EtcdLog;
  readonly exited: Promise<RawExit>;
};

const createHandle = (running: RunningProcess, signal: AbortSignal): EtcdProcess => {
  const { child, log } = running;
  let planned = false;
  let killTimer: NodeJS.Timeout | undefined;
  const exited = running.exited.then((exit): EtcdExit => {
    clearTimeout(killTimer);
    signal.removeEventListener('abort', onAbort);
    return { ...exit, planned, lastLines: log.recentLines() };
  });

  const stop = ({ graceMs = DEFAULT_GRACE_MS }: { readonly graceMs?: number } = {}): Promise<EtcdExit> => {
    if (!planned && child.exitCode === null && child.signalCode === null) {
      planned = true;
      child.kill('SIGTERM');
      killTimer = setTimeout(() => child.kill('SIGKILL'), graceMs);
    }
    return exited;
  };
  const onAbort = () => void stop();
  if (signal.aborted) onAbort();
  else signal.addEventListener('abort', onAbort, { once: true });

  return Object.freeze({
    pid: running.pid,
    dataDir: running.dataDir,
    exited,
    stop,
    lastLines: log.lastLines,
    tail: log.tail,
    appliedIndexSeen: log.appliedIndexSeen,
  });
};
