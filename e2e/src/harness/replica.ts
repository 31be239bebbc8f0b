/**
 * One replica under the harness: a `quorated` process and the commands that an operator would run on its host. Never reaches into the
 * daemon: everything goes through its executables, its listeners, its log and its files.
 */
import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { Agent } from 'node:http';
import { Agent as TlsAgent } from 'node:https';
import path from 'node:path';
import type { ReplicaAddress } from './addresses';
import { configText, type ReplicaConfig } from './config-file';
import { type HttpAnswer, type HttpCall, type HttpTarget, httpCall, jsonOf } from './http';
import { lastLines } from './log-lines';
import type { ProcessGroup } from './processes';
import { OWN_PROGRAMS, type Programs } from './programs';
import { createReplicaProcess, type ReplicaProcess, type StartOptions } from './replica-process';
import { type CommandOptions, type CommandResult, runCommand } from './run-command';

export type ReplicaSpec = {
  readonly name: string;
  /** Everything of this replica: quorate.yaml, data/, quorated.log. */
  readonly dir: string;
  readonly address: ReplicaAddress;
  readonly deathSignal: 'SIGTERM' | 'SIGKILL';
  /** All members, where several begin together. */
  readonly initialCluster?: string | undefined;
  /** Command prefix that enters the replica's network namespace, and where to reach its public listener from here. */
  readonly network?: { readonly enter: readonly string[]; readonly publicSocket: string };
  /** Default: the build of this checkout. */
  readonly programs?: Programs;
  readonly config?: Pick<
    ReplicaConfig,
    | 'isMobile'
    | 'behindProxy'
    | 'advertiseUrl'
    | 'clusterToken'
    | 'evictAfter'
    | 'rotateEvery'
    | 'promoteInterval'
    | 'rejoin'
    | 'rebuildCorrupt'
    | 'hashInterval'
    | 'timerProfile'
    | 'timers'
    | 'virtual_ip'
    | 'workers'
    | 'node'
    | 'isAsShipped'
  >;
};

export type RunOptions = StartOptions &
  Pick<CommandOptions, 'answer' | 'interrupt' | 'onStdout' | 'stdin' | 'timeoutMs'>;

export type Replica = ReplicaProcess & {
  readonly name: string;
  readonly dir: string;
  readonly dataDir: string;
  readonly configFile: string;
  readonly logFile: string;
  readonly socketPath: string;
  readonly address: ReplicaAddress;
  readonly peerUrl: string;
  readonly replicaUrl: string;
  readonly publicUrl: string;
  /** Writes quorate.yaml unless it is there already (a join or an operator may have changed it since). */
  readonly ensureConfig: () => void;
  readonly call: (call: HttpCall) => Promise<HttpAnswer>;
  /** What a query answers over the admin socket: what `quorate` would show, without a program that starts. Throws where it is refused. */
  readonly ask: (procedure: string, input?: object) => Promise<unknown>;
  /** The same for what changes something. */
  readonly tell: (procedure: string, input: object) => Promise<unknown>;
  readonly quorated: (args: readonly string[], options?: RunOptions) => Promise<CommandResult>;
  /** `quorate` over this replica's admin socket. */
  readonly quorate: (args: readonly string[], options?: RunOptions) => Promise<CommandResult>;
  /** The end of the log file, over all runs. */
  readonly logTail: (lines: number) => string;
  /** Removes every file of the replica. */
  readonly wipe: () => void;
};

export const createReplica = (group: ProcessGroup, spec: ReplicaSpec): Replica => {
  const { address, dir } = spec;
  const { executable, childEnv, translateResponse = (response: unknown) => response } = spec.programs ?? OWN_PROGRAMS;
  const dataDir = path.join(dir, 'data');
  const configFile = path.join(dir, 'quorate.yaml');
  const logFile = path.join(dir, 'quorated.log');
  const socketPath = path.join(dataDir, 'admin.sock');
  const enter = spec.network?.enter ?? [];
  const isTls = spec.config?.advertiseUrl !== undefined;
  const target: HttpTarget = spec.network
    ? { socketPath: spec.network.publicSocket, isTls }
    : { host: address.host, port: address.publicPort, isTls };
  const agent = new (isTls ? TlsAgent : Agent)({ keepAlive: true, maxSockets: 32 });
  const run = (command: readonly string[], options: RunOptions) =>
    runCommand([...enter, process.execPath, ...command], { ...options, env: childEnv(options.env) });
  const daemon = createReplicaProcess(group, {
    name: spec.name,
    command: () => [...enter, process.execPath, executable('quorated'), 'serve', '--config', configFile],
    childEnv,
    logFile,
    deathSignal: spec.deathSignal,
    readyz: () => httpCall(target, { path: '/readyz', timeoutMs: 2_000 }),
  });
  const callHere = async (call: HttpCall): Promise<unknown> => {
    const answer = await httpCall({ socketPath }, call);
    if (answer.status !== 200)
      throw new Error(`${call.path} on ${spec.name} answered ${answer.status}: ${answer.text.slice(0, 500)}`);
    return translateResponse((jsonOf(answer) as { result: { data: unknown } }).result.data);
  };
  return {
    ...daemon,
    name: spec.name,
    dir,
    dataDir,
    configFile,
    logFile,
    socketPath,
    address,
    peerUrl: peerUrlOf(address),
    replicaUrl: `https://${address.host}:${address.replicaPort}`,
    publicUrl: `${isTls ? 'https' : 'http'}://${address.host}:${address.publicPort}`,
    ensureConfig: () => {
      if (existsSync(configFile)) return;
      mkdirSync(dir, { recursive: true });
      const { initialCluster } = spec;
      const text = configText({
        name: spec.name,
        dataDir,
        socketPath,
        address,
        initialCluster,
        behindProxy: spec.network !== undefined,
        ...spec.config,
      });
      writeFileSync(configFile, text, { mode: 0o600 });
    },
    call: (call) => httpCall(target, { agent, ...call }),
    ask: (procedure, input) =>
      callHere({
        path: `/trpc/${procedure}${input === undefined ? '' : `?input=${encodeURIComponent(JSON.stringify(input))}`}`,
      }),
    tell: (procedure, body) => callHere({ method: 'POST', path: `/trpc/${procedure}`, body }),
    quorated: (args, options = {}) => run([executable('quorated'), ...args], options),
    quorate: (args, options = {}) => run([executable('quorate'), '--socket', socketPath, ...args], options),
    logTail: (lines) => (existsSync(logFile) ? lastLines(readFileSync(logFile, 'utf8'), lines) : '(no log)'),
    wipe: () => rmSync(dir, { recursive: true, force: true }),
  };
};

export const peerUrlOf = ({ host, peerPort }: ReplicaAddress): string => `https://${host}:${peerPort}`;
