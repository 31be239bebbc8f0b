// Test helpers that run the built `quorated` executable in child processes, and create simulated hosts for it.

import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdir, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { testPath } from '@quorate/etcd/testing/etcd-binary';
import { requestJson } from '@quorate/kit/http-json';
import { isProcessAlive } from '@quorate/kit/process-info';
import { builtExecutables } from '../../../../../scripts/lib/built-executables.mjs';

const READY_TIMEOUT_MS = 60_000;
const POLL_MS = 30;

export type CommandResult = { readonly code: number | null; readonly stdout: string; readonly stderr: string };

/** A test harness for the `quorated` executable, built from the current sources. */
export type QuoratedHarness = {
  /** A temporary directory for the test's files. */
  readonly directory: string;
  /** The directory of the built `quorated`. */
  readonly releaseDir: string;
  /** The path of the `quorate` executable. */
  readonly quorate: string;
  /** Runs a command until it exits. */
  readonly run: (...args: readonly string[]) => Promise<CommandResult>;
  /** Runs a command with `input` on standard input. */
  readonly feed: (input: string, ...args: readonly string[]) => Promise<CommandResult>;
  /** Runs a command in a pseudo-terminal and types `typed`. The result's `stdout` contains both output streams. */
  readonly type: (typed: string, ...args: readonly string[]) => Promise<CommandResult>;
  /** Starts `quorated serve`, by default from the build, and returns without waiting for it to be ready. */
  readonly serve: (configFile: string, env?: Readonly<Record<string, string>>, executable?: string) => Daemon;
  /** Kills all started processes and deletes the directory. */
  readonly remove: () => Promise<void>;
};

export type Daemon = {
  readonly pid: number;
  /** Resolves to the exit status, or to the name of the signal that killed the process. */
  readonly exited: Promise<number | string | null>;
  readonly signal: (signal: NodeJS.Signals) => void;
  readonly stdout: () => string;
  readonly stderr: () => string;
  /** Waits until the daemon logs that it is ready, and resolves to the startup time in milliseconds. */
  readonly ready: () => Promise<number>;
};

/** Builds the executables if necessary, and creates a harness with an empty temporary directory. */
export const createQuoratedHarness = async (): Promise<QuoratedHarness> => {
  const built = await builtExecutables();
  const directory = await mkdtemp(join(tmpdir(), 'quorate-cli-'));
  const running = new Set<ChildProcess>();
  const program = [process.execPath, built.quorated];
  const start = (args: readonly string[], input?: string): ChildProcess => launch([...program, ...args], input);
  const launch = ([file = '', ...args]: readonly string[], input?: string, env = {}): ChildProcess => {
    const child = spawn(file, args, {
      env: { NODE_COMPILE_CACHE: process.env['NODE_COMPILE_CACHE'], ...env, PATH: testPath() },
      stdio: [input === undefined ? 'ignore' : 'pipe', 'pipe', 'pipe'],
    });
    child.stdin?.end(input);
    running.add(child);
    child.once('exit', () => running.delete(child));
    return child;
  };
  return {
    directory,
    releaseDir: dirname(built.quorated),
    quorate: built.quorate,
    run: (...args) => waitForResult(start(args)),
    feed: (input, ...args) => waitForResult(start(args, input)),
    type: (typed, ...args) =>
      waitForResult(
        launch(['script', '-qec', [...program, ...args].map((part) => `'${part}'`).join(' '), '/dev/null'], typed),
      ),
    serve: (configFile, env, executable = built.quorated) =>
      createDaemon(launch([process.execPath, executable, 'serve', '--config', configFile], undefined, env)),
    remove: async () => {
      for (const child of [...running]) {
        child.kill('SIGKILL');
        if (child.exitCode === null && child.signalCode === null) await once(child, 'exit');
      }
      await rm(directory, { recursive: true, force: true, maxRetries: 20, retryDelay: 100 });
    },
  };
};

const waitForResult = async (child: ChildProcess): Promise<CommandResult> => {
  const stdout = collect(child.stdout);
  const stderr = collect(child.stderr);
  await once(child, 'close');
  return { code: child.exitCode, stdout: stdout(), stderr: stderr() };
};

const collect = (stream: NodeJS.ReadableStream | null): (() => string) => {
  let text = '';
  stream?.on('data', (chunk: Buffer) => {
    text += chunk.toString('utf8');
  });
  return () => text;
};

const createDaemon = (child: ChildProcess): Daemon => {
  const startedAt = performance.now();
  const stdout = collect(child.stdout);
  const stderr = collect(child.stderr);
  const exited = once(child, 'close').then(() => child.exitCode ?? child.signalCode);
  return {
    pid: child.pid ?? 0,
    exited,
    signal: (signal) => void child.kill(signal),
    stdout,
    stderr,
    ready: async () => {
      while (!stdout().includes('"msg":"ready"')) {
        if (child.exitCode !== null || child.signalCode !== null)
          throw new Error(`quorated exited before it was ready: ${stderr()}`);
        if (performance.now() - startedAt > READY_TIMEOUT_MS)
          throw new Error(`quorated is not ready after ${READY_TIMEOUT_MS} ms`);
        await sleep(POLL_MS);
      }
      return performance.now() - startedAt;
    },
  };
};

/** A simulated host: a configuration file, a data directory and a loopback address with the default ports. */
export type Host = {
  readonly address: string;
  readonly dataDir: string;
  readonly configFile: string;
  /** Calls a tRPC procedure over the admin socket and returns its result. */
  readonly call: (kind: 'query' | 'mutation', procedure: string, input?: unknown) => Promise<unknown>;
  readonly etcdPid: () => Promise<number>;
  readonly isEtcdAlive: () => Promise<boolean>;
};

/**
 * Creates a host's data directory and configuration file. `etcd` is YAML text that is appended to the `etcd` section.
 */
export const createHost = async (
  directory: string,
  options: { readonly name: string; readonly address: string; readonly etcd?: string },
): Promise<Host> => {
  const { name, address, etcd = '' } = options;
  const dataDir = join(directory, name);
  const configFile = join(directory, `${name}.yaml`);
  await mkdir(dataDir, { recursive: true });
  await writeFile(
    configFile,
    `data_dir: ${dataDir}
etcd:
  name: ${name}
  peer_url: https://${address}:2380
  client_url: https://${address}:2379
${etcd}listeners:
  public: { address: "${address}:8080", tls: "off" }
  replica: { address: "${address}:8443" }
  admin_socket: { path: ${dataDir}/s }
`,
  );
  const etcdPid = async (): Promise<number> =>
    JSON.parse(await readFile(join(dataDir, 'etcd.pid'), 'utf8')).pid as number;
  return {
    address,
    dataDir,
    configFile,
    call: async (kind, procedure, input = {}) => {
      const query = kind === 'query' ? `?input=${encodeURIComponent(JSON.stringify(input))}` : '';
      const { json } = await requestJson({
        method: kind === 'query' ? 'GET' : 'POST',
        url: `http://localhost/trpc/${procedure}${query}`,
        socketPath: join(dataDir, 's'),
        ...(kind === 'query' ? {} : { body: input }),
      });
      const response = json as { result?: { data: unknown }; error?: unknown };
      if (response.result === undefined) throw new Error(`${procedure} failed: ${JSON.stringify(response.error)}`);
      return response.result.data;
    },
    etcdPid,
    isEtcdAlive: async () => isProcessAlive(await etcdPid(), null),
  };
};
