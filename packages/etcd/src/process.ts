/**
 * One etcd child: spawned, listened to, ended. When to start it again is decided in modules/cluster/supervisor.
 *
 * 1. An etcd that a killed daemon left behind on the same data directory is ended (orphan.ts).
 * 2. etcd is spawned so that it gets SIGTERM when this process dies in any way, kill -9 included, where the system can do that.
 *    (The kernel watches the thread that spawned it: call this from the main thread.)
 * 3. Its pid is written down, for step 1 of the next start.
 * 4. Its log is read: the newest lines kept, the applied index noted, all of it passed on.
 * 5. Its exit settles `exited`; `planned` tells whether we asked for it.
 */
import { type ChildProcessByStdio, spawn } from 'node:child_process';
import { access, chmod, constants, mkdir } from 'node:fs/promises';
import { createInterface } from 'node:readline';
import type { Readable } from 'node:stream';
import { AppError } from '@quorate/core/errors/app-error';
import type { Logger } from '@quorate/kit/logger';
import type { EtcdExit, EtcdFlags, EtcdProcess } from './api';
import { etcdArguments } from './arguments';
import { endingWithUs } from './child-command';
import { createEtcdLog, type EtcdLog } from './etcd-log';
import { forgetPid, reapOrphan, recordPid } from './orphan';

const DEFAULT_GRACE_MS = 5_000;

export type StartEtcdOptions = {
  readonly flags: EtcdFlags;
  /** PATH for the child, and where `setpriv` is looked for. Of the environment etcd gets nothing else: ETCD_… variables would change its flags. */
  readonly path: string;
  readonly logger: Pick<Logger, 'debug' | 'warn'>;
  /** Aborting it stops etcd as `stop()` does. */
  readonly signal: AbortSignal;
};

type Child = ChildProcessByStdio<null, null, Readable>;

/** A member of a cluster, see `runEtcd`. */
export const startEtcdProcess = ({ flags, ...options }: StartEtcdOptions): Promise<EtcdProcess> =>
  runEtcd({
    ...options,
    binary: flags.binary,
    dataDir: flags.dataDir,
    args: etcdArguments(flags),
    relay: flags.relay ?? null,
  });

export type RunEtcdOptions = Omit<StartEtcdOptions, 'flags'> & {
  readonly relay?: EtcdFlags['relay'];
  readonly binary: string;
  readonly dataDir: string;
  readonly args: readonly string[];
  /** Where it runs; default: where this process does. */
  readonly cwd?: string;
  readonly isBackground?: boolean | undefined;
};

/**
 * Starts etcd; resolves when the process exists, long before it serves (see ready.ts). Throws ETCD_NOT_FOUND when the binary
 * cannot be executed, ETCD_START_FAILED when the orphan of an earlier run cannot be ended or the process cannot be created.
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

  const command = await endingWithUs(
    { file: binary, args: options.args },
    { path: options.path, by: 'SIGTERM', isBackground: options.isBackground },
  );
  const proxy = options.relay ? { HTTPS_PROXY: options.relay.url, NO_PROXY: options.relay.direct.join(',') } : {};
  const env: Record<string, string | undefined> = { PATH: options.path, ...proxy };
  const child = spawn(command.file, command.args, {
    stdio: ['ignore', 'ignore', 'pipe'],
    // The types of Next, which see this file too, ask for NODE_ENV.
    env: env as NodeJS.ProcessEnv,
    shell: false,
    ...(options.cwd === undefined ? {} : { cwd: options.cwd }),
  });
  const log = createEtcdLog({ logger });
  const exited = watchExit(child, log);
  const pid = await spawnedPid(child, binary);
  // Before `exited` settles, so that it cannot take away the record of the next etcd. One that stays is harmless: its process is gone.
  const forget = async (exit: RawExit): Promise<RawExit> => {
    await forgetPid(dataDir, pid).catch(() => undefined);
    return exit;
  };
  const handle = createHandle({ child, pid, dataDir, log, exited: exited.then(forget) }, signal);
  await recordPid(dataDir, pid).catch(async (error: unknown) => {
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

const spawnedPid = (child: Child, binary: string): Promise<number> =>
  new Promise((resolve, reject) => {
    const fail = (cause: unknown) =>
      reject(new AppError('ETCD_START_FAILED', { message: `failed to start ${binary}`, cause }));
    child.on('error', fail);
    child.once('spawn', () =>
      child.pid === undefined ? fail(new Error('the process has no PID')) : resolve(child.pid),
    );
  });

type RawExit = { readonly code: number | null; readonly signal: string | null };

/** Settles when the process is gone and its log is read to the end. */
const watchExit = (child: Child, log: EtcdLog): Promise<RawExit> => {
  const lines = createInterface({ input: child.stderr });
  lines.on('line', log.add);
  const read = new Promise<void>((resolve) => lines.once('close', resolve));
  const gone = new Promise<RawExit>((resolve) => child.once('exit', (code, signal) => resolve({ code, signal })));
  return gone.then(async (exit) => {
    await read;
    return exit;
  });
};

type Running = {
  readonly child: Child;
  readonly pid: number;
  readonly dataDir: string;
  readonly log: EtcdLog;
  readonly exited: Promise<RawExit>;
};

const createHandle = (running: Running, signal: AbortSignal): EtcdProcess => {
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
