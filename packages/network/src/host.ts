/**
 * Runs commands and long-lived programs in network namespaces. Programs are detached and recorded in the run directory,
 * so they keep running without the service, and the next service adopts them. An idle process holds each namespace,
 * because a bind mount would disappear with the private mount namespace of the systemd unit.
 */
import { closeSync, openSync } from 'node:fs';
import { mkdir, readdir, readFile, rename, rm, stat, truncate, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { AppError } from '@quorate/core/errors/app-error';
import { exec } from '@quorate/kit/exec';
import { execDetached } from '@quorate/kit/exec-detached';
import type { Logger } from '@quorate/kit/logger';
import { isProcessAlive, isProcessStopped, processStartTime, signalProcess } from '@quorate/kit/process-info';
import * as z from 'zod';
import type { Namespace } from './layout';

type Command = readonly [string, ...string[]];
type Program = {
  readonly namespace: Namespace;
  /** The command must stay in the foreground. */
  readonly command: Command;
  /** Polled until it returns true. `output` is what the program has printed so far. */
  readonly isReady: (output: string) => boolean | Promise<boolean>;
};
type HostOptions = { readonly runDir: string; readonly searchPath: string; readonly logger: Logger };
export type Host = Awaited<ReturnType<typeof openHost>>;

// @stored network/process
export const RecordSchema = z.object({ pid: z.number().int().min(2), startTime: z.string(), namespace: z.string() });
const HOLDER: Command = ['sh', '-c', 'echo ready; exec sleep infinity'];
/** Node.js passes input through a socket, which programs such as conntrack cannot open as /dev/stdin. */
const THROUGH_PIPE: Command = ['sh', '-c', 'cat | "$@"', 'sh'];
const TIMEOUT_MS = 60_000;
const POLL_MS = 10;
const MAX_OUTPUT_BYTES = 64 * 2 ** 20;
const MAX_LOG_BYTES = 2 ** 20;

/** Opens the run directory, and adopts the namespaces and programs that an earlier service started. */
export const openHost = async ({ runDir, searchPath, logger }: HostOptions) => {
  const env = { PATH: searchPath, LC_ALL: 'C' };
  const processes = await openProcesses(join(runDir, 'processes'), env);
  const getPid = (namespace: Namespace): number => {
    const pid = namespace === 'host' ? process.pid : processes.records.get(namespace)?.pid;
    if (pid === undefined) throw new AppError('NOT_FOUND', { message: `the namespace ${namespace} does not exist` });
    return pid;
  };
  const enter = (pid: number, command: Command): Command =>
    pid === process.pid ? command : ['nsenter', `--net=/proc/${pid}/ns/net`, ...command];
  /** If a holder is killed, its descriptor keeps the namespace and the guests' TAP devices for the next holder. */
  const descriptors = new Map<Namespace, number>();
  /** Stops all programs in a namespace. The kernel then deletes the namespace and its devices. */
  const deleteNamespace = async (namespace: Namespace): Promise<void> => {
    for (const [name, record] of processes.records)
      if (record.namespace === namespace && name !== namespace) await processes.stop(name);
    await processes.stop(namespace);
    const descriptor = descriptors.get(namespace);
    if (descriptor !== undefined) closeSync(descriptor);
    descriptors.delete(namespace);
  };
  /** Returns the command line that runs a command in a namespace. It verifies that the PID has not been reused. */
  const wrap = async (namespace: Namespace, command: Command): Promise<Command> => {
    if (namespace !== 'host' && (await processes.find(namespace)) === null)
      throw new AppError('NOT_FOUND', { message: `the namespace ${namespace} does not exist` });
    return enter(getPid(namespace), command);
  };

  return {
    runDir,
    env,
    logger,
    /** False in a user namespace with one user, and if other users cannot reach the run directory. */
    canDropRoot: /\s4294967295$/m.test(await readFile('/proc/self/uid_map', 'utf8')) && (await isSearchable(runDir)),
    wrap,
    /** Returns the names of the programs in a namespace, including those that have exited. */
    listPrograms: (namespace: Namespace): string[] =>
      [...processes.records].filter(([, record]) => record.namespace === namespace).map(([name]) => name),
    /** Returns the PID of a process in the namespace. The namespace's file is /proc/PID/ns/net. */
    getPid,
    /** Runs a command and returns its output. Rejects with the command's error message if it fails. */
    run: async (namespace: Namespace, command: Command, input = ''): Promise<string> => {
      const [file, ...args] = await wrap(namespace, input === '' ? command : [...THROUGH_PIPE, ...command]);
      const result = await exec(file, args, {
        env,
        input,
        killsGroup: true,
        timeoutMs: TIMEOUT_MS,
        maxBytes: MAX_OUTPUT_BYTES,
      });
      if (result.code === 0) return result.stdout;
      throw new AppError('UNSUPPORTED', { message: `${command[0]} failed: ${result.stderr.trim().slice(0, 1_000)}` });
    },
    /** Starts a program, after stopping any program with the same name. Rejects with its output if it exits early. */
    start: async (name: string, program: Program): Promise<void> =>
      processes.start(name, { ...program, command: await wrap(program.namespace, program.command) }),
    /** Returns the PID of a program, or null if it is not running. */
    find: processes.find,
    /** Kills a program and its process group, and waits for the program to exit. */
    stop: processes.stop,
    /**
     * Returns the programs and holders that have exited. `isThorough` also detects zombies and reused PIDs, and
     * truncates large logs.
     */
    listExited: processes.listExited,
    /** Continues the programs that a signal has stopped. A restart would close the connections of a load balancer. */
    continueStopped: async (): Promise<void> => {
      for (const [name, { pid }] of [...processes.records])
        if (isProcessStopped(pid) && (await processes.find(name)) === pid && signalProcess(-pid, 'SIGCONT'))
          logger.warn({ name }, 'continued a program that was stopped');
    },
    listNamespaces: (): Namespace[] =>
      [...processes.records].filter(([name, { namespace }]) => name === namespace).map(([name]) => name as Namespace),
    /** Creates a namespace unless it exists. Returns true if the namespace is new. */
    ensureNamespace: async (namespace: Namespace): Promise<boolean> => {
      const descriptor = descriptors.get(namespace);
      const hasHolder = (await processes.find(namespace)) !== null;
      const isNew = !hasHolder && descriptor === undefined;
      if (isNew) await deleteNamespace(namespace);
      const command: Command = isNew
        ? ['unshare', '--net', ...HOLDER]
        : ['nsenter', `--net=/proc/${process.pid}/fd/${descriptor}`, ...HOLDER];
      if (!hasHolder)
        await processes.start(namespace, { namespace, command, isReady: (output) => output.startsWith('ready') });
      descriptors.set(namespace, descriptor ?? openSync(`/proc/${getPid(namespace)}/ns/net`, 'r'));
      return isNew;
    },
    deleteNamespace,
  };
};

const isSearchable = async (dir: string): Promise<boolean> =>
  ((await stat(dir)).mode & 0o001) !== 0 && (dir === dirname(dir) || (await isSearchable(dirname(dir))));

const openProcesses = async (dir: string, env: Readonly<Record<string, string>>) => {
  await mkdir(dir, { recursive: true });
  const records = new Map<string, z.infer<typeof RecordSchema>>();
  const getRecordFile = (name: string) => join(dir, `${name}.json`);
  const getLogFile = (name: string) => join(dir, `${name}.log`);
  for (const name of (await readdir(dir)).flatMap((file) => /^(.+)\.json$/.exec(file)?.[1] ?? [])) {
    // The file can be empty after a power failure, which the process has not survived either.
    const record = RecordSchema.safeParse(JSON.parse((await readFile(getRecordFile(name), 'utf8')) || 'null'));
    if (record.success) records.set(name, record.data);
  }
  const find = async (name: string): Promise<number | null> => {
    const record = records.get(name);
    return record !== undefined && (await isProcessAlive(record.pid, record.startTime)) ? record.pid : null;
  };
  const waitUntil = async (condition: () => Promise<boolean>, message: string): Promise<void> => {
    const deadlineMs = performance.now() + TIMEOUT_MS;
    while (!(await condition())) {
      if (performance.now() > deadlineMs) throw new AppError('TIMEOUT', { message });
      await sleep(POLL_MS);
    }
  };
  const stop = async (name: string): Promise<void> => {
    const pid = await find(name);
    if (pid !== null) process.kill(-pid, 'SIGKILL');
    await waitUntil(async () => (await find(name)) === null, `${name} did not exit`);
    records.delete(name);
    await Promise.all([getRecordFile(name), getLogFile(name)].map((file) => rm(file, { force: true })));
  };
  const start = async (name: string, { namespace, command: [file, ...args], isReady }: Program): Promise<void> => {
    await stop(name);
    const pid = await execDetached(file, args, { cwd: dirname(dir), env, logFile: getLogFile(name) });
    const record = { pid, startTime: (await processStartTime(pid)) ?? '', namespace };
    records.set(name, record);
    try {
      await writeFile(`${getRecordFile(name)}.new`, JSON.stringify(record));
      await rename(`${getRecordFile(name)}.new`, getRecordFile(name));
      await waitUntil(async () => {
        const isRunning = (await find(name)) !== null;
        const output = await readFile(getLogFile(name), 'utf8');
        if (isRunning) return isReady(output);
        throw new AppError('UNSUPPORTED', { message: `${name} did not start: ${output.trim().slice(-1_000)}` });
      }, `${name} did not become ready`);
    } catch (error) {
      await stop(name);
      throw error;
    }
  };
  const listExited = async (isThorough: boolean): Promise<{ name: string; namespace: string }[]> => {
    const exited = [];
    for (const [name, record] of [...records]) {
      if (isThorough && ((await stat(getLogFile(name)).catch(() => null))?.size ?? 0) > MAX_LOG_BYTES)
        await truncate(getLogFile(name));
      const isRunning = isThorough ? (await find(name)) !== null : hasProcess(record.pid);
      if (!isRunning && records.get(name) === record) exited.push({ name, namespace: record.namespace });
    }
    return exited;
  };
  return { records, find, start, stop, listExited };
};

const hasProcess = (pid: number): boolean => {
  try {
    return process.kill(pid, 0);
  } catch {
    return false;
  }
};
