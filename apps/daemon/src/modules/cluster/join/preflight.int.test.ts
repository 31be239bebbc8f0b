// Tests both halves of the join preflight checks with real sockets and disks. The joining host's half runs against an
// HTTPS server with scripted responses.

import { setMaxListeners } from 'node:events';
import { mkdir, mkdtemp, readdir, rm, stat } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { CheckId, JoinCheck } from '@quorate/core/cluster/join-saga';
import { AppError } from '@quorate/core/errors/app-error';
import { passCheck } from '@quorate/core/join/check-result';
import { type PrepareRequest, PrepareRequestSchema, type PrepareResponse } from '@quorate/core/join/wire';
import type { EtcdMember } from '@quorate/etcd/api';
import { freePorts } from '@quorate/etcd/testing/free-port';
import { dialBack, listenNonce } from '@quorate/host/dial-back';
import { systemClock } from '@quorate/kit/clock';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { type ClusterChecksDeps, createClusterChecks } from './cluster-checks';
import type { JoiningHost } from './joining-host';
import { runPreflight } from './preflight';
import { openSession } from './request-admission';
import { makeInstallPaths } from './testing/installing-host';
import { makeJoin, makeJoiner, makeJoinId } from './testing/join-fixtures';
import { createScriptedCluster, type ScriptedCluster, type ScriptedReplica } from './testing/scripted-cluster';

const NEVER = new AbortController().signal;
setMaxListeners(0, NEVER);
const HOST = '127.0.24.51';
const TIMERS = { heartbeatMs: 100, electionMs: 1_000 };
const VERSIONS = { quorate: '0.1.0', etcd: '3.5.16' };

let cluster: ScriptedCluster;
let replica: ScriptedReplica;
let dataDir: string;
let peerPort = 0;
/** The etcd data directory, if a test places it outside the daemon's data directory. */
let etcdDir: string | null = null;
let replicaPort = 0;
beforeAll(async () => {
  cluster = await createScriptedCluster();
  replica = await cluster.replica('127.0.24.52');
  dataDir = await mkdtemp(join(tmpdir(), 'quorate-preflight-'));
  [peerPort = 0, replicaPort = 0] = await freePorts(HOST, 2);
});
afterAll(async () => {
  await replica?.close();
  await rm(dataDir, { recursive: true, force: true });
});
beforeEach(() => replica.reset());

const host = (): JoiningHost => ({
  paths: { ...makeInstallPaths(join(dataDir, 'data')), ...(etcdDir === null ? {} : { etcdDir }) },
  name: 'n1',
  urls: {
    peer: `https://${HOST}:${peerPort}`,
    listenPeer: `https://${HOST}:${peerPort}`,
    replica: `https://${HOST}:${replicaPort}`,
    public: null,
  },
  replicaAddress: { host: HOST, port: replicaPort },
  clusterToken: 'quorate-cluster',
  versions: VERSIONS,
  timers: TIMERS,
});
const joiner = () => makeJoiner(1, { peerUrl: host().urls.peer, replicaUrl: host().urls.replica });
const response = (overrides: Partial<PrepareResponse> = {}): PrepareResponse => ({
  checks: [passCheck({ id: 'token', side: 'cluster', detail: 'valid' })],
  clusterId: cluster.ca.clusterId,
  servedBy: 'n0',
  serverTime: new Date().toISOString(),
  timers: TIMERS,
  versions: VERSIONS,
  dbSizeBytes: 20_480,
  replicaUrls: [replica.url],
  peerUrls: [replica.url],
  ...overrides,
});
const findCheck = (checks: readonly JoinCheck[], id: CheckId, side: JoinCheck['side'] = 'joiner') =>
  checks.find((check) => check.id === id && check.side === side);
const preflight = async (overrides: { isDaemonRunning?: boolean } = {}) => {
  const session = await openSession(
    { clock: systemClock },
    { urls: [replica.url], caFingerprint: cluster.ca.fingerprint, timeoutMs: 0 },
    NEVER,
  );
  try {
    return await runPreflight(
      { clock: systemClock },
      { session, ticket: { token: 'qrt_join_token' }, joiner: joiner(), host: host(), ...overrides },
      NEVER,
    );
  } finally {
    session.client.close();
  }
};

describe('preflight checks on the joining host', () => {
  it('runs the local checks and combines them with the results from the cluster', async () => {
    replica.script(() => response());
    const { checks } = await preflight();
    expect(checks.filter((check) => check.verdict === 'fail')).toEqual([]);
    expect(checks.map(({ id, side }) => `${id} ${side}`)).toEqual([
      'token cluster',
      'local-data joiner',
      'listen-peer joiner',
      'listen-replica joiner',
      'clock joiner',
      'round-trip joiner',
      'fsync joiner',
      'free-space joiner',
      'dial-peer joiner',
    ]);
  });

  it('listens on both ports with separate nonces, only during the prepare request', async () => {
    const dials: boolean[] = [];
    replica.script(async ({ body }) => {
      const request: PrepareRequest = PrepareRequestSchema.parse(body);
      dials.push((await dialBack({ host: HOST, port: peerPort, nonce: request.dialBack.peerNonce })).ok);
      dials.push((await dialBack({ host: HOST, port: replicaPort, nonce: request.dialBack.replicaNonce })).ok);
      dials.push((await dialBack({ host: HOST, port: peerPort, nonce: request.dialBack.replicaNonce })).ok);
      return response();
    });
    await preflight();
    expect(dials).toEqual([true, true, false]);
    expect(await dialBack({ host: HOST, port: peerPort, nonce: null })).toMatchObject({ ok: false, reason: 'refused' });
  });

  it('leaves no files in the data directory', async () => {
    replica.script(() => response());
    await preflight();
    expect(await readdir(host().paths.dataDir)).toEqual([]);
  });

  it('fails if another process holds a port, but passes if the local daemon holds it', async () => {
    const occupyingListener = await listenNonce({ host: HOST, port: peerPort, nonce: 'somebody else' });
    try {
      const nonces: (string | null)[] = [];
      replica.script(({ body }) => {
        nonces.push(PrepareRequestSchema.parse(body).dialBack.peerNonce);
        return response();
      });
      const otherProcessCheck = findCheck((await preflight()).checks, 'listen-peer');
      expect(otherProcessCheck).toMatchObject({
        verdict: 'fail',
        code: 'JOIN_CHECK_FAILED',
        fix: expect.stringContaining(String(peerPort)),
      });
      expect(findCheck((await preflight({ isDaemonRunning: true })).checks, 'listen-peer')?.verdict).toBe('pass');
      expect(nonces).toEqual([null, null]);
    } finally {
      if (!occupyingListener.inUse) await occupyingListener.close();
    }
  });

  it('detects clock skew, an unreachable voter and insufficient disk space', async () => {
    replica.script(() =>
      response({
        serverTime: new Date(Date.now() - 3_600_000).toISOString(),
        peerUrls: ['https://127.0.24.53:9'],
        dbSizeBytes: 10 ** 15,
      }),
    );
    const { checks } = await preflight();
    expect(findCheck(checks, 'clock')).toMatchObject({ verdict: 'fail', code: 'JOIN_CLOCK_SKEW' });
    expect(findCheck(checks, 'dial-peer')).toMatchObject({
      verdict: 'fail',
      detail: expect.stringContaining('127.0.24.53:9'),
    });
    expect(findCheck(checks, 'free-space')?.verdict).toBe('fail');
  });

  it('measures fsync on the etcd disk, and checks free space on both file systems if they differ', async (context) => {
    replica.script(() => response());
    const { etcdDir: defaultEtcdDir } = host().paths;
    const sameDiskChecks = (await preflight()).checks;
    expect(findCheck(sameDiskChecks, 'fsync')?.detail).toContain(defaultEtcdDir);
    expect(findCheck(sameDiskChecks, 'free-space')?.detail).not.toContain(' in ');
    const otherFsDir = await mkdtemp('/dev/shm/quorate-preflight-').catch(() => null);
    if (otherFsDir === null || (await stat(otherFsDir)).dev === (await stat(dataDir)).dev)
      return context.skip('needs a second file system');
    try {
      etcdDir = join(otherFsDir, 'not', 'yet');
      const separateDiskChecks = (await preflight()).checks;
      expect(findCheck(separateDiskChecks, 'fsync')?.detail).toContain(etcdDir);
      expect(findCheck(separateDiskChecks, 'free-space')?.detail).toContain(` in ${otherFsDir},`);
      expect(findCheck(separateDiskChecks, 'free-space')?.detail).toContain(` in ${host().paths.dataDir};`);
      expect(await readdir(otherFsDir)).toEqual([]);
      etcdDir = '/proc/quorate';
      await expect(preflight()).rejects.toMatchObject({ code: 'DATA_DIR_CORRUPT', data: { dir: '/proc' } });
    } finally {
      etcdDir = null;
      await rm(otherFsDir, { recursive: true, force: true });
    }
  });

  it('detects old data that cannot be set aside', async (context) => {
    replica.script(() => response());
    await mkdir(join(host().paths.etcdDir, 'member'), { recursive: true });
    expect(findCheck((await preflight()).checks, 'local-data')).toMatchObject({
      verdict: 'pass',
      detail: expect.stringContaining('set-aside'),
    });
    await rm(host().paths.etcdDir, { recursive: true });
    const otherFsDir = await mkdtemp('/dev/shm/quorate-preflight-').catch(() => null);
    if (otherFsDir === null || (await stat(otherFsDir)).dev === (await stat(dataDir)).dev)
      return context.skip('needs a second file system');
    try {
      await mkdir(join(otherFsDir, 'member'));
      etcdDir = otherFsDir;
      expect(findCheck((await preflight()).checks, 'local-data')).toMatchObject({
        verdict: 'fail',
        fix: expect.stringContaining(otherFsDir),
      });
    } finally {
      etcdDir = null;
      await rm(otherFsDir, { recursive: true, force: true });
    }
  });

  it('throws the error of the cluster and still closes its ports', async () => {
    replica.script(() => new AppError('JOIN_TOKEN_INVALID', { message: 'no' }));
    await expect(preflight()).rejects.toMatchObject({ code: 'JOIN_TOKEN_INVALID' });
    expect((await dialBack({ host: HOST, port: peerPort, nonce: null })).ok).toBe(false);
  });
});

describe('preflight checks on the cluster', () => {
  const voter: EtcdMember = {
    id: 0xabcn,
    name: 'n0',
    peerUrls: ['https://127.0.24.54:2380'],
    clientUrls: [],
    isLearner: false,
  };
  const check = async (
    overrides: {
      request?: Partial<PrepareRequest>;
      deps?: Partial<ClusterChecksDeps>;
      members?: readonly EtcdMember[];
      queuePosition?: number;
    } = {},
  ) => {
    const request: PrepareRequest = {
      v: 1,
      token: 'qrt_join_token',
      joiner: joiner(),
      dialBack: { peerNonce: 'p', replicaNonce: 'r' },
      sentAt: new Date().toISOString(),
      ...overrides.request,
    };
    const deps: ClusterChecksDeps = {
      clock: systemClock,
      clusterToken: 'quorate-cluster',
      timers: TIMERS,
      versions: () => VERSIONS,
      isInContact: () => true,
      liveJoins: async () => [],
      ...overrides.deps,
    };
    return createClusterChecks(deps)(
      request,
      { members: overrides.members ?? [voter], queuePosition: overrides.queuePosition ?? 1 },
      NEVER,
    );
  };
  const failed = (checks: readonly JoinCheck[]) =>
    checks.filter((result) => result.verdict === 'fail').map(({ id, code }) => [id, code]);
  const withNonceListeners = async <T>(action: () => Promise<T>): Promise<T> => {
    const ports = [
      await listenNonce({ host: HOST, port: peerPort, nonce: 'p' }),
      await listenNonce({ host: HOST, port: replicaPort, nonce: 'r' }),
    ];
    try {
      return await action();
    } finally {
      for (const port of ports) if (!port.inUse) await port.close();
    }
  };

  it('passes for a reachable, compatible host', async () => {
    const checks = await withNonceListeners(() => check());
    expect(failed(checks)).toEqual([]);
    expect(checks.map(({ id }) => id)).toEqual([
      'token',
      'cluster-token',
      'name',
      'peer-url',
      'voters',
      'versions',
      'timers',
      'clock',
      'dial-back-peer',
      'dial-back-replica',
      'queue',
    ]);
  });

  it('warns about another CPU architecture', async () => {
    const checks = await withNonceListeners(() => check({ request: { arch: 'riscv64' } }));
    expect(checks.filter(({ verdict }) => verdict !== 'pass')).toMatchObject([{ id: 'architecture', verdict: 'warn' }]);
  });

  it('fails each incompatible setting with its error code', async () => {
    const incompatibleJoiner = {
      ...joiner(),
      name: 'n0',
      peerUrl: 'https://127.0.24.54:2380',
      clusterToken: 'other',
      versions: { quorate: '0.1.0', etcd: '3.4.9' },
      timers: { heartbeatMs: 20, electionMs: 250 },
    };
    const checks = await check({
      request: { joiner: incompatibleJoiner, sentAt: new Date(Date.now() + 3_600_000).toISOString() },
    });
    expect(failed(checks)).toEqual([
      ['cluster-token', 'JOIN_CLUSTER_TOKEN_MISMATCH'],
      ['name', 'JOIN_NAME_TAKEN'],
      ['peer-url', 'JOIN_PEER_URL_TAKEN'],
      ['versions', 'JOIN_VERSION_INCOMPATIBLE'],
      ['timers', 'JOIN_CHECK_FAILED'],
      ['clock', 'JOIN_CLOCK_SKEW'],
      ['dial-back-peer', 'JOIN_CHECK_FAILED'],
      ['dial-back-replica', 'JOIN_CHECK_FAILED'],
    ]);
  });

  it('fails if a different host responds at the address of the joining host', async () => {
    const checks = await withNonceListeners(() =>
      check({ request: { dialBack: { peerNonce: 'other', replicaNonce: 'r' } } }),
    );
    expect(failed(checks)).toEqual([['dial-back-peer', 'JOIN_CHECK_FAILED']]);
    expect(findCheck(checks, 'dial-back-peer', 'cluster')?.detail).toContain('a different host');
  });

  it('accepts any listener if the daemon of the joining host holds the port', async () => {
    const checks = await withNonceListeners(() =>
      check({ request: { dialBack: { peerNonce: null, replicaNonce: null } } }),
    );
    expect(failed(checks)).toEqual([]);
  });

  it('treats the names and addresses of other pending joins as taken, but not those of the same host', async () => {
    const ownJoin = makeJoin(1, {
      id: joiner().joinId,
      joiner: joiner(),
      admittedAtMs: 1,
      memberId: 'def',
      phase: 'learner-added',
    });
    const earlierOwnJoin = makeJoin(1, { id: makeJoinId(60), joiner: { ...joiner(), joinId: makeJoinId(60) } });
    const learner: EtcdMember = { id: 0xdefn, name: '', peerUrls: [joiner().peerUrl], clientUrls: [], isLearner: true };
    const resumed = await withNonceListeners(() =>
      check({ members: [voter, learner], deps: { liveJoins: async () => [ownJoin, earlierOwnJoin] } }),
    );
    expect(failed(resumed)).toEqual([]);
    const competingJoin = makeJoin(2, { joiner: makeJoiner(2, { name: joiner().name }) });
    expect(failed(await withNonceListeners(() => check({ deps: { liveJoins: async () => [competingJoin] } })))).toEqual(
      [['name', 'JOIN_NAME_TAKEN']],
    );
    const inactiveJoins = [
      makeJoin(2, { phase: 'undone', joiner: makeJoiner(2, { name: joiner().name }) }),
      makeJoin(3, { phase: 'reserved', joiner: makeJoiner(3, { name: joiner().name }) }),
    ];
    expect(failed(await withNonceListeners(() => check({ deps: { liveJoins: async () => inactiveJoins } })))).toEqual(
      [],
    );
  });

  it('checks that all voters are up, because a new voter can increase the quorum size', async () => {
    const checkWithReachable = (reachableIds: readonly string[]) =>
      withNonceListeners(() =>
        check({
          members: [voter, { ...voter, id: 0xdefn, name: 'n8', peerUrls: [] }],
          deps: { isInContact: (id) => reachableIds.includes(id) },
        }),
      );
    expect(findCheck(await checkWithReachable(['abc', 'def']), 'voters', 'cluster')?.verdict).toBe('pass');
    const down = findCheck(await checkWithReachable(['abc']), 'voters', 'cluster');
    expect(down?.verdict).not.toBe('pass');
    expect(down?.detail).toContain('n8');
  });

  it('warns about the join queue without failing', async () => {
    const competingJoin = makeJoin(2);
    const checks = await withNonceListeners(() =>
      check({ queuePosition: 3, deps: { liveJoins: async () => [competingJoin] } }),
    );
    expect(findCheck(checks, 'queue', 'cluster')).toMatchObject({
      verdict: 'warn',
      detail: 'n2 is joining, and this host is at position 2 in the join queue',
    });
  });
});
