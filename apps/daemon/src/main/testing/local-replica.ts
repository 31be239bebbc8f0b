// Runs a real replica, with a real etcd, inside the test process. The integration tests use it and call the replica
// through its admin socket.

import { execFile } from 'node:child_process';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import { type Config, ConfigSchema } from '@quorate/core/config/schema';
import { type AppError, toAppError } from '@quorate/core/errors/app-error';
import { findEtcdTool, testPath } from '@quorate/etcd/testing/etcd-binary';
import { unchangedRelease } from '@quorate/host/testing/unchanged-release';
import { requestJson } from '@quorate/kit/http-json';
import { silentLogger } from '@quorate/kit/logger';
import { DIRECT } from '@quorate/kit/proxy-settings';
import { resolvePaths } from '../../config/paths';
import { createPasswordHasher } from '../../modules/access/users/password-hash';
import { readProgram } from '../../platform/testing/bundle-program';
import type { AgentService } from '../replica-agent';
import { startRepositoryThread } from '../repository-thread';
import type { RunOptions } from '../run-options';
import { type RunResult, runReplica } from '../run-replica';

/** A test's configuration overrides. `replica` configures the replica listener. */
type ConfigOverrides = {
  readonly etcd?: object;
  readonly workers?: { readonly backup?: object; readonly [key: string]: unknown };
  readonly membership?: object;
  readonly cluster_join?: object;
  readonly maintenance?: object;
  readonly replica?: object;
  readonly access?: object;
  readonly history?: object;
  readonly kv?: object;
  readonly files?: object;
  readonly host?: object;
  readonly node?: object;
  readonly vms?: object;
};
/** The response of the admin socket's `/local/state` endpoint. */
export type LocalState = {
  readonly stage: string;
  readonly log: readonly string[];
  readonly error: { readonly code: string } | null;
  readonly pid: number;
};

/** This is much longer than a start or a join takes on two busy CPU cores. */
const START_TIMEOUT_MS = 90_000;
const POLL_INTERVAL_MS = 60;

/**
 * One run of an in-process replica. If the run fails, `end` resolves to the error, so that no rejection is left
 * unhandled.
 */
export type Run = {
  readonly end: Promise<RunResult | AppError>;
  readonly stop: () => Promise<RunResult | AppError>;
  /** The errors of failed joins after which this host returned to its previous data. */
  readonly joinFailures: readonly AppError[];
};

type StartOptions = Partial<
  Pick<
    RunOptions,
    'failpoint' | 'accessTokenMs' | 'proxySettings' | 'quorumLostMs' | 'agentService' | 'onJobKinds' | 'onServices'
  >
>;

/** A replica that a test can start, stop and call. */
export type LocalReplica = {
  readonly address: string;
  readonly dataDir: string;
  /** An empty directory for storage pools, which cannot be inside the data directory. */
  readonly poolsDir: string;
  readonly config: (overrides?: ConfigOverrides) => Config;
  readonly start: (overrides?: ConfigOverrides, options?: StartOptions) => Run;
  /** Starts a run and waits until the replica is serving. */
  readonly serve: (overrides?: ConfigOverrides, options?: StartOptions) => Promise<Run>;
  /** Returns the startup state, or null if the admin socket does not respond. */
  readonly state: () => Promise<LocalState | null>;
  /** Sends an HTTP request to the admin socket. */
  readonly admin: (method: 'GET' | 'POST', path: string, body?: unknown) => Promise<{ status: number; json: unknown }>;
  /** Calls a tRPC procedure through the admin socket and returns its result. Throws if the call is rejected. */
  readonly call: (kind: 'query' | 'mutation', procedure: string, input?: unknown) => Promise<unknown>;
  /** Stops all runs and deletes the data directory. */
  readonly remove: () => Promise<void>;
};

const createDirectories = async () => {
  const dataDir = await mkdtemp(join(tmpdir(), 'quorate-run-'));
  return { dataDir, poolsDir: await mkdtemp(`${dataDir}-pools-`) };
};

const createConfig = (
  { address, name, dataDir }: Record<'address' | 'name' | 'dataDir', string>,
  { etcd, replica, workers, ...overrides }: ConfigOverrides = {},
): Config =>
  ConfigSchema.parse({
    data_dir: dataDir,
    ...overrides,
    // Backups are disabled unless a test enables them.
    workers: { ...workers, backup: { enabled: false, ...workers?.backup } },
    etcd: { name, peer_url: `https://${address}:2380`, client_url: `https://${address}:2379`, ...etcd },
    listeners: {
      public: { address: `${address}:8080`, tls: 'off' },
      replica: { address: `${address}:8443`, ...replica },
      admin_socket: { path: join(dataDir, 's') },
    },
  });

/** Runs the agent inside the test process too. It stops with the replica's run, as if the host were shut down. */
export const createLocalAgent = (config: Config): AgentService => {
  const stopping = new AbortController();
  const options = { loadConfig: async () => config, searchPath: testPath(), getLogger: () => silentLogger };
  let done: Promise<unknown> | undefined;
  return {
    start: async () => {
      done ??= import('../run-host-agent').then(({ runHostAgent }) =>
        runHostAgent({ ...options, stop: stopping.signal }),
      );
    },
    stop: async () => {
      stopping.abort();
      await done;
    },
  };
};

/**
 * Creates an in-process replica with a temporary data directory, without starting it. The replica uses the default
 * ports, so `address` must be a loopback address that no other test uses.
 */
export const createLocalReplica = async (address: string, name: string): Promise<LocalReplica> => {
  const { dataDir, poolsDir } = await createDirectories();
  const runs = new Set<Run>();

  const config: LocalReplica['config'] = (overrides) => createConfig({ address, name, dataDir }, overrides);

  const start: LocalReplica['start'] = (overrides = {}, options = {}) => {
    const stopping = new AbortController();
    const joinFailures: AppError[] = [];
    const parsed = config(overrides);
    const agentService = createLocalAgent(parsed);
    const end = runReplica({
      config: parsed,
      paths: resolvePaths(parsed),
      logger: silentLogger,
      configFile: null,
      searchPath: testPath(),
      proxySettings: DIRECT,
      dashboardDir: null,
      programDir: '/nowhere',
      failpoint: () => undefined,
      agentService,
      readProgram,
      startRepositoryThread: (settings) => startRepositoryThread(settings, { env: {}, readProgram }),
      program: unchangedRelease,
      hasher: createPasswordHasher({ cost: { ln: 4, r: 8, p: 1 } }),
      onJoinFailed: async (error) => void joinFailures.push(error),
      ...options,
      stop: stopping.signal,
    })
      .catch(toAppError)
      .finally(agentService.stop);
    const run: Run = {
      end,
      joinFailures,
      stop: () => {
        stopping.abort();
        return end;
      },
    };
    runs.add(run);
    void end.then(() => runs.delete(run));
    return run;
  };

  const admin: LocalReplica['admin'] = async (method, path, body) => {
    const { status, json } = await requestJson({
      method,
      url: `http://localhost${path}`,
      socketPath: join(dataDir, 's'),
      body,
      // A write to a full database waits up to 25 seconds for free space.
      timeoutMs: 30_000,
    });
    return { status, json };
  };
  const state = async (): Promise<LocalState | null> => {
    const response = await admin('GET', '/local/state').catch(() => null);
    return (response?.json as LocalState | undefined) ?? null;
  };

  return {
    address,
    dataDir,
    poolsDir,
    config,
    start,
    state,
    admin,
    serve: async (overrides, options) => {
      const run = start(overrides, options);
      let exitResult: unknown = null;
      void run.end.then((end) => {
        exitResult = end;
      });
      const deadline = performance.now() + START_TIMEOUT_MS;
      while ((await state())?.stage !== 'serving') {
        if (exitResult !== null) throw new Error(`${name} exited before it was serving`, { cause: exitResult });
        if (performance.now() > deadline) throw new Error(`${name} is not serving after ${START_TIMEOUT_MS} ms`);
        await sleep(POLL_INTERVAL_MS);
      }
      return run;
    },
    call: async (kind, procedure, input) => {
      const query = kind === 'query' ? `?input=${encodeURIComponent(JSON.stringify(input ?? {}))}` : '';
      const { json } = await admin(
        kind === 'query' ? 'GET' : 'POST',
        `/trpc/${procedure}${query}`,
        kind === 'query' ? undefined : (input ?? {}),
      );
      const response = json as { result?: { data: unknown }; error?: { message: string } };
      if (response.result === undefined)
        throw new Error(`${procedure} was rejected: ${JSON.stringify(response.error)}`);
      return response.result.data;
    },
    remove: async () => {
      for (const run of [...runs]) await run.stop();
      for (const dir of [dataDir, poolsDir]) await rm(dir, { recursive: true, force: true });
    },
  };
};

/** Runs etcdctl against the replica's etcd member, for reads and writes that the daemon's API does not offer. */
export const runEtcdctl = ({ address, dataDir }: LocalReplica, ...args: readonly string[]) => {
  const tls = Object.entries({ cacert: 'client-ca.crt', cert: 'client.crt', key: 'client.key' }).map(
    ([flag, name]) => `--${flag}=${join(dataDir, 'pki', name)}`,
  );
  return promisify(execFile)(findEtcdTool('etcdctl'), [`--endpoints=https://${address}:2379`, ...tls, ...args], {
    env: {},
  });
};
