import { createHash, randomBytes } from 'node:crypto';
import { setMaxListeners } from 'node:events';
import { mkdtemp, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { EtcdClient } from '@quorate/etcd/api';
import { type Clock, systemClock } from '@quorate/kit/clock';
import { type Logger, silentLogger } from '@quorate/kit/logger';
import { DIRECT } from '@quorate/kit/proxy-settings';
import { openClusterKey } from '@quorate/pki/seal';
import type { Actor, ActorChange } from '../../../platform/rpc/actor';
import { keys } from '../../../platform/store/keys';
import { type AccessDeps, type AccessRoom, createAccessRoom } from '../access';
import { createAccessStores } from '../stores';
import { createPasswordHasher } from '../users/password-hash';

export const PASSWORD = 'four grey herons';
export const HERE = { from: '127.0.31.7', agent: 'curl/8.5.0' };
export const NEVER = new AbortController().signal;
setMaxListeners(0, NEVER);
export const HOST: Actor = {
  kind: 'admin-socket',
  name: 'local administrator',
  from: 'admin-socket',
  role: 'admin',
  scopes: null,
  id: null,
  sessionId: null,
  mustChangePassword: false,
};

/** A change with its own idempotency key; the same key makes the same seeds. */
export const change = (actor: Actor, options: { key?: string; isRepeat?: boolean } = {}): ActorChange => {
  const key = options.key ?? randomBytes(8).toString('hex');
  const seed = (label: string) => createHash('sha256').update(`${key}\0${label}`).digest();
  return { actor, once: { seed, isRepeat: options.isRepeat ?? false }, signal: NEVER };
};

export type TestReplica = {
  readonly room: AccessRoom;
  readonly dataDir: string;
  readonly announced: string[];
  readonly stop: () => void;
};

/** A wall clock that runs, and can be moved. */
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

/** Rooms of as many replicas as wanted on one etcd, each following it, with one clock and one cluster key. */
export const createTestReplicas = (etcd: EtcdClient) => {
  const clock = createMovableClock();
  const clusterKey = openClusterKey(randomBytes(32));
  const running: TestReplica[] = [];
  const directories: string[] = [];

  const start = async (
    name: string,
    part: Partial<AccessDeps> & { etcd?: EtcdClient; dataDir?: string; isFollowing?: boolean; logger?: Logger } = {},
  ): Promise<TestReplica> => {
    const dataDir = part.dataDir ?? (await mkdtemp(join(tmpdir(), 'quorate-access-')));
    directories.push(dataDir);
    const announced: string[] = [];
    const stopped = new AbortController();
    const room = createAccessRoom({
      proxySettings: DIRECT,
      stores: createAccessStores(part.etcd ?? etcd),
      clock,
      logger: silentLogger,
      key: () => clusterKey,
      dataDir,
      clusterId: '0123456789abcdef',
      memberName: name,
      replicas: () => [{ name, publicUrl: null, isSelf: true }],
      announceSetup: ({ secret }) => announced.push(secret),
      hasher: createPasswordHasher({ cost: { ln: 4, r: 8, p: 1 } }),
      ...part,
    });
    const replica = { room, dataDir, announced, stop: () => stopped.abort() };
    running.push(replica);
    if (part.isFollowing ?? true) {
      room.start(stopped.signal);
      await until(() => room.authenticate.isKnown());
    }
    return replica;
  };

  return {
    clock,
    start,
    /** Ends all rooms and empties the cluster of everything of access. */
    clear: async (): Promise<void> => {
      for (const replica of running.splice(0)) replica.stop();
      // A room that is stopped still finishes the file that it is writing.
      for (const directory of directories.splice(0))
        await rm(directory, { recursive: true, force: true, maxRetries: 5 });
      for (const kv of (await etcd.range({ prefix: keys.access, keysOnly: true })).kvs)
        await etcd.txn({ compares: [], then: [{ kind: 'delete', key: kv.key }] });
    },
    /** The first administrator, made by set-up at this replica. */
    setUp: async ({ room, dataDir }: TestReplica, userName = 'ada') => {
      await room.ensureSetup(NEVER);
      const secret = await readFile(join(dataDir, 'setup-secret'), 'utf8');
      return room.session.setup({ secret, userName, password: PASSWORD }, HERE, NEVER);
    },
  };
};
export type TestReplicas = ReturnType<typeof createTestReplicas>;

/** Waits for a condition, five seconds at most. */
export const until = async (condition: () => unknown): Promise<void> => {
  const deadline = performance.now() + 5_000;
  while (!(await condition())) {
    if (performance.now() > deadline) throw new Error('the condition did not come true');
    await new Promise((resolve) => setTimeout(resolve, 5));
  }
};

/** The caller behind an access token at this replica. Throws where there is none. */
export const callerAt = ({ room }: TestReplica, token: string): Actor => {
  const caller = room.authenticate.byBearer(token, HERE);
  if (caller === null) throw new Error('nobody is behind this token');
  return caller;
};

/** The code an error carries; null when nothing was thrown. */
export const codeOf = async (work: () => unknown): Promise<unknown> => {
  try {
    await work();
    return null;
  } catch (error) {
    return (error as { code?: unknown }).code ?? error;
  }
};
