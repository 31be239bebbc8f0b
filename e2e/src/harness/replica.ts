/**
 * Represents one replica of a test cluster: a `quorated` process and the commands that an operator would run on its
 * host. Tests treat the daemon as a black box and use only its executables, listeners, log and files.
 */
import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { Agent } from 'node:http';
import { Agent as TlsAgent } from 'node:https';
import path from 'node:path';
import type { ReplicaAddress } from './addresses';
import { type Binaries, LOCAL_BINARIES } from './binaries';
import { type ReplicaConfig, renderConfig } from './config-file';
import { type HttpRequest, type HttpResponse, type HttpTarget, parseJsonBody, sendHttpRequest } from './http';
import { lastLines } from './log-lines';
import type { ProcessGroup } from './processes';
import { createReplicaProcess, type ReplicaProcess, type StartOptions } from './replica-process';
import { type CommandOptions, type CommandResult, runCommand } from './run-command';
import { chooseSocketPath } from './socket-path';

export type ReplicaSpec = {
  readonly name: string;
  /** The directory for all files of this replica: quorate.yaml, data/ and quorated.log. */
  readonly dir: string;
  readonly address: ReplicaAddress;
  readonly deathSignal: 'SIGTERM' | 'SIGKILL';
  /** All members, if the cluster is bootstrapped from several replicas. */
  readonly initialCluster?: string | undefined;
  /**
   * The command prefix that enters the replica's network namespace, and the socket that forwards to its public
   * listener.
   */
  readonly network?: { readonly enter: readonly string[]; readonly publicSocket: string };
  /** Defaults to the build of this checkout. */
  readonly binaries?: Binaries;
  /** Additional environment variables for every run of the daemon. */
  readonly daemonEnv?: StartOptions['env'];
  readonly config?: Pick<
    ReplicaConfig,
    | 'hasDynamicAddress'
    | 'behindProxy'
    | 'advertiseUrl'
    | 'hasTls'
    | 'acmePort'
    | 'clusterToken'
    | 'rotateEvery'
    | 'promoteInterval'
    | 'rejoin'
    | 'rebuildCorrupt'
    | 'hashInterval'
    | 'history'
    | 'quotaBytes'
    | 'timerProfile'
    | 'timers'
    | 'virtual_ip'
    | 'workers'
    | 'node'
    | 'hasAutomaticBackups'
  >;
};

export type RunOptions = StartOptions &
  Pick<CommandOptions, 'respondToOutput' | 'interrupt' | 'onStdout' | 'stdin' | 'timeoutMs'>;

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
  /** Writes quorate.yaml unless it exists. A join or a test may have changed the existing file. */
  readonly ensureConfig: () => void;
  readonly call: (call: HttpRequest) => Promise<HttpResponse>;
  /** Connects a WebSocket to the public listener, even if a network namespace hides `publicUrl` from the test. */
  readonly webSocketAgent: Agent;
  /** Calls a tRPC query over the admin socket, which avoids the cost of starting the CLI. Throws if the call fails. */
  readonly query: (procedure: string, input?: object, options?: Pick<HttpRequest, 'timeoutMs'>) => Promise<unknown>;
  /** Calls a tRPC mutation over the admin socket. Throws if the call fails. */
  readonly mutate: (
    procedure: string,
    input: object,
    options?: Pick<HttpRequest, 'timeoutMs' | 'headers'>,
  ) => Promise<unknown>;
  readonly quorated: (args: readonly string[], options?: RunOptions) => Promise<CommandResult>;
  /** Runs the `quorate` CLI against this replica's admin socket. */
  readonly quorate: (args: readonly string[], options?: RunOptions) => Promise<CommandResult>;
  /** Returns the last lines of the log file, which covers all runs. */
  readonly logTail: (lines: number) => string;
  /** Removes all files of the replica. */
  readonly wipe: () => void;
};

/** Creates the handle for a replica without writing its files or starting it. */
export const createReplica = (group: ProcessGroup, spec: ReplicaSpec): Replica => {
  const { address, dir } = spec;
  const { executable, childEnv } = spec.binaries ?? LOCAL_BINARIES;
  const dataDir = path.join(dir, 'data');
  const configFile = path.join(dir, 'quorate.yaml');
  const logFile = path.join(dir, 'quorated.log');
  const socketPath = chooseSocketPath(dataDir);
  const enter = spec.network?.enter ?? [];
  const isTls = spec.config?.hasTls === true || spec.config?.advertiseUrl !== undefined;
  const target: HttpTarget = spec.network
    ? { socketPath: spec.network.publicSocket, isTls }
    : { host: address.host, port: address.publicPort, isTls };
  const agent = new (isTls ? TlsAgent : Agent)({ keepAlive: true, maxSockets: 32 });
  const webSocketOptions = { ...target, rejectUnauthorized: false, keepAlive: false };
  const run = (command: readonly string[], options: RunOptions) =>
    runCommand([...enter, process.execPath, ...command], { ...options, env: childEnv(options.env) });
  const daemon = createReplicaProcess(group, {
    name: spec.name,
    command: () => [...enter, process.execPath, executable('quorated'), 'serve', '--config', configFile],
    childEnv: (extra) => childEnv({ ...spec.daemonEnv, ...extra }),
    logFile,
    deathSignal: spec.deathSignal,
    readyz: () => sendHttpRequest(target, { path: '/readyz' }),
  });
  const callAdminSocket = async (call: HttpRequest): Promise<unknown> => {
    const response = await sendHttpRequest({ socketPath }, call);
    if (response.status !== 200)
      throw new Error(
        `${call.path} on ${spec.name} returned status ${response.status}: ${response.text.slice(0, 500)}`,
      );
    return (parseJsonBody(response) as { result: { data: unknown } }).result.data;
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
    peerUrl: formatPeerUrl(address),
    replicaUrl: `https://${address.host}:${address.replicaPort}`,
    publicUrl: `${isTls ? 'https' : 'http'}://${address.host}:${address.publicPort}`,
    ensureConfig: () => {
      if (existsSync(configFile)) return;
      mkdirSync(dir, { recursive: true });
      const { initialCluster } = spec;
      const text = renderConfig({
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
    call: (call) => sendHttpRequest(target, { agent, ...call }),
    webSocketAgent: isTls ? new TlsAgent(webSocketOptions) : new Agent(webSocketOptions),
    query: (procedure, input, options) =>
      callAdminSocket({
        ...options,
        path: `/trpc/${procedure}${input === undefined ? '' : `?input=${encodeURIComponent(JSON.stringify(input))}`}`,
      }),
    mutate: (procedure, body, options) =>
      callAdminSocket({ ...options, method: 'POST', path: `/trpc/${procedure}`, body }),
    quorated: (args, options = {}) => run([executable('quorated'), ...args], options),
    quorate: (args, options = {}) => run([executable('quorate'), '--socket', socketPath, ...args], options),
    logTail: (lines) => (existsSync(logFile) ? lastLines(readFileSync(logFile, 'utf8'), lines) : '(no log)'),
    wipe: () => rmSync(dir, { recursive: true, force: true }),
  };
};

export const formatPeerUrl = ({ host, peerPort }: ReplicaAddress): string => `https://${host}:${peerPort}`;
