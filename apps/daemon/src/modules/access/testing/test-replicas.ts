// Helpers for the integration tests of the access module. They run the access services of several replicas in one
// process, against a real etcd server.

import { createHash, randomBytes } from 'node:crypto';
import { setMaxListeners } from 'node:events';
import { mkdtemp, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { EtcdClient } from '@quorate/etcd/api';
import { type Clock, systemClock } from '@quorate/kit/clock';
import { type Logger, silentLogger } from '@quorate/kit/logger';
import { DIRECT } from '@quorate/kit/proxy-settings';
import { clusterKeyFromBytes } from '@quorate/pki/secret-cipher';
import type { Actor, ActorMutationContext } from '../../../platform/rpc/actor';
import { keys } from '../../../platform/store/keys';
import { type AccessDeps, type AccessService, createAccessService } from '../access';
import { createAccessStores } from '../stores';
import { createPasswordHasher } from '../users/password-hash';

export const PASSWORD = 'four grey herons';
export const CLIENT_ORIGIN = { from: '127.0.31.7', agent: 'curl/8.5.0' };
export const NEVER_ABORTED = new AbortController().signal;
setMaxListeners(0, NEVER_ABORTED);
/** The root user of a replica's host, who calls through the admin socket. */
export const LOCAL_ADMIN: Actor = {
  kind: 'admin-socket',
  name: 'local administrator',
  from: 'admin-socket',
  role: 'admin',
  projectRoles: {},
  scopes: null,
  id: null,
  sessionId: null,
  mustChangePassword: false,
};

/**
 * Creates the context of a mutating request. The idempotency key is random by default, and equal keys produce equal
 * seeds.
 */
export const requestBy = (actor: Actor, options: { key?: string; isRetry?: boolean } = {}): ActorMutationContext => {
  const key = options.key ?? randomBytes(8).toString('hex');
  const seed = (label: string) => createHash('sha256').update(`${key}\0${label}`).digest();
  return { actor, idempotency: { seed, isRetry: options.isRetry ?? false }, signal: NEVER_ABORTED };
};

export type TestReplica = {
  readonly service: AccessService;
  readonly dataDir: string;
  readonly announced: string[];
  readonly stop: () => void;
};

/** Creates a clock that follows real time and whose wall-clock time can be shifted with `move`. */
export const createMovableClock = (): Clock & { move: (ms: number) => void } => {
  let offset = 0;
  return {
    now: () => Date.now() + offset,
    monotonic: () => performance.now(),
    sleep: systemClock.sleep,
    move: (ms) => {
      offset += ms;
    },
  };
};

/** Creates a factory for test replicas that share one etcd client, one clock and one cluster key. */
export const createTestReplicas = (etcd: EtcdClient) => {
  const clock = createMovableClock();
  const clusterKey = clusterKeyFromBytes(randomBytes(32));
  const running: TestReplica[] = [];
  const directories: string[] = [];

  const start = async (
    name: string,
    options: Partial<AccessDeps> & { etcd?: EtcdClient; dataDir?: string; autoStart?: boolean; logger?: Logger } = {},
  ): Promise<TestReplica> => {
    const dataDir = options.dataDir ?? (await mkdtemp(join(tmpdir(), 'quorate-access-')));
    directories.push(dataDir);
    const announced: string[] = [];
    const stopped = new AbortController();
    const service = createAccessService({
      proxySettings: DIRECT,
      stores: createAccessStores(options.etcd ?? etcd),
      clock,
      logger: silentLogger,
      key: () => clusterKey,
      dataDir,
      clusterId: '0123456789abcdef',
      memberName: name,
      replicas: () => [{ name, publicUrl: null, isSelf: true }],
      announceSetup: ({ secret }) => announced.push(secret),
      hasher: createPasswordHasher({ cost: { ln: 4, r: 8, p: 1 } }),
      ...options,
    });
    const replica = { service, dataDir, announced, stop: () => stopped.abort() };
    running.push(replica);
    if (options.autoStart ?? true) {
      service.start(stopped.signal);
      await waitUntil(() => service.authenticate.isKnown());
    }
    return replica;
  };

  return {
    clock,
    start,
    /** Stops all replicas and deletes their data directories and all access records. */
    clear: async (): Promise<void> => {
      for (const replica of running.splice(0)) replica.stop();
      // A stopped replica may still be writing its cache file, so the removal is retried.
      for (const directory of directories.splice(0))
        await rm(directory, { recursive: true, force: true, maxRetries: 5 });
      for (const kv of (await etcd.range({ prefix: keys.access, keysOnly: true })).kvs)
        await etcd.txn({ compares: [], then: [{ kind: 'delete', key: kv.key }] });
    },
    /** Completes the initial setup on a replica and returns the session of the first administrator. */
    setUp: async ({ service, dataDir }: TestReplica, userName = 'ada') => {
      await service.ensureSetup(NEVER_ABORTED);
      const secret = await readFile(join(dataDir, 'setup-secret'), 'utf8');
      return service.session.setup({ secret, userName, password: PASSWORD }, CLIENT_ORIGIN, NEVER_ABORTED);
    },
  };
};
export type TestReplicas = ReturnType<typeof createTestReplicas>;

/** Waits up to five seconds for a condition to become true. */
export const waitUntil = async (condition: () => unknown): Promise<void> => {
  const deadline = performance.now() + 5_000;
  while (!(await condition())) {
    if (performance.now() > deadline) throw new Error('timed out waiting for the condition');
    await new Promise((resolve) => setTimeout(resolve, 5));
  }
};

/** Authenticates a bearer token on a replica and returns the caller. Throws if the token is not accepted. */
export const authenticateOn = ({ service }: TestReplica, token: string): Actor => {
  const caller = service.authenticate.byBearer(token, CLIENT_ORIGIN);
  if (caller === null) throw new Error('the token was not accepted');
  return caller;
};

/** Runs an operation and returns the code of the error that it throws, or null if it succeeds. */
export const errorCodeOf = async (operation: () => unknown): Promise<unknown> => {
  try {
    await operation();
    return null;
  } catch (error) {
    return (error as { code?: unknown }).code ?? error;
  }
};
