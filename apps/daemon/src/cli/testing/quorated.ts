import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdir, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { testPath } from '@quorate/etcd/testing/etcd-binary';
import { requestJson } from '@quorate/kit/http-json';
import { isProcessAlive } from '@quorate/kit/process-info';
import { builtExecutables } from '../../../../../scripts/lib/built-executables.mjs';

const READY_MS = 60_000;
const POLL_MS = 30;

export type CommandResult = { readonly code: number | null; readonly stdout: string; readonly stderr: string };

/** The executable as it would be installed, built from the sources as they are now. */
export type Quorated = {
  /** For whatever a test writes. */
  readonly directory: string;
  /** Path of the other program, `quorate`. */
  readonly quorate: string;
  /** Runs a command to its end. */
  readonly run: (...args: readonly string[]) => Promise<CommandResult>;
  /** The same with this text on standard input. */
  readonly feed: (input: string, ...args: readonly string[]) => Promise<CommandResult>;
  /** The same at a terminal, where somebody types this; both outputs come as one. */
  readonly type: (typed: string, ...args: readonly string[]) => Promise<CommandResult>;
  /** Starts `serve`; resolves when the process exists. */
  readonly serve: (configFile: string, env?: Readonly<Record<string, string>>) => Daemon;
  /** Kills what was started and removes the directory. */
  readonly remove: () => Promise<void>;
};

export type Daemon = {
  readonly pid: number;
  /** Exit status, or the signal that ended it. */
  readonly ended: Promise<number | string | null>;
  readonly signal: (signal: NodeJS.Signals) => void;
  readonly stdout: () => string;
  readonly stderr: () => string;
  /** Resolves to the milliseconds until it said that it is ready. */
  readonly ready: () => Promise<number>;
};

export const openQuorated = async (): Promise<Quorated> => {
  const built = await builtExecutables();
  const directory = await mkdtemp(join(tmpdir(), 'quorate-cli-'));
  const running = new Set<ChildProcess>();
  const program = [process.execPath, built.quorated];
  const start = (args: readonly string[], input?: string): ChildProcess => launch([...program, ...args], input);
  const launch = ([file = '', ...args]: readonly string[], input?: string, env = {}): ChildProcess => {
    const child = spawn(file, args, {
      env: { ...env, PATH: testPath() },
      stdio: [input === undefined ? 'ignore' : 'pipe', 'pipe', 'pipe'],
    });
    child.stdin?.end(input);
    running.add(child);
    child.once('exit', () => running.delete(child));
    return child;
  };
  return {
    directory,
    quorate: built.quorate,
    run: (...args) => toEnd(start(args)),
    feed: (input, ...args) => toEnd(start(args, input)),
    type: (typed, ...args) =>
      toEnd(launch(['script', '-qec', [...program, ...args].map((part) => `'${part}'`).join(' '), '/dev/null'], typed)),
    serve: (configFile, env) => createDaemon(launch([...program, 'serve', '--config', configFile], undefined, env)),
    remove: async () => {
      for (const child of [...running]) {
        child.kill('SIGKILL');
        if (child.exitCode === null && child.signalCode === null) await once(child, 'exit');
      }
      await rm(directory, { recursive: true, force: true, maxRetries: 20, retryDelay: 100 });
    },
  };
};

const toEnd = async (child: ChildProcess): Promise<CommandResult> => {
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
  const ended = once(child, 'close').then(() => child.exitCode ?? child.signalCode);
  return {
    pid: child.pid ?? 0,
    ended,
    signal: (signal) => void child.kill(signal),
    stdout,
    stderr,
    ready: async () => {
      while (!stdout().includes('"msg":"ready"')) {
        if (child.exitCode !== null || child.signalCode !== null)
          throw new Error(`quorated ended instead of serving: ${stderr()}`);
        if (performance.now() - startedAt > READY_MS) throw new Error(`quorated does not serve after ${READY_MS} ms`);
        await sleep(POLL_MS);
      }
      return performance.now() - startedAt;
    },
  };
};

/** A host: its configuration file, its data, its address with the default ports. */
export type Host = {
  readonly address: string;
  readonly dataDir: string;
  readonly configFile: string;
  /** The result of a tRPC call through the admin socket. */
  readonly call: (kind: 'query' | 'mutation', procedure: string, input?: unknown) => Promise<unknown>;
  readonly etcdPid: () => Promise<number>;
  readonly isEtcdAlive: () => Promise<boolean>;
};

export const createHost = async (
  directory: string,
  given: { readonly name: string; readonly address: string; readonly etcd?: string },
): Promise<Host> => {
  const { name, address, etcd = '' } = given;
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
      const answer = json as { result?: { data: unknown }; error?: unknown };
      if (answer.result === undefined) throw new Error(`${procedure} was refused: ${JSON.stringify(answer.error)}`);
      return answer.result.data;
    },
    etcdPid,
    isEtcdAlive: async () => isProcessAlive(await etcdPid(), null),
  };
};
