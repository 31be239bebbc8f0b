// Tests the replica listener over real TLS connections, with a test CA and fake services.

import { X509Certificate } from 'node:crypto';
import { once } from 'node:events';
import https from 'node:https';
import net from 'node:net';
import { PassThrough, Readable } from 'node:stream';
import tls from 'node:tls';
import { formatSnapshotName } from '@quorate/core/cluster-backups/snapshots/snapshot-name';
import { AppError } from '@quorate/core/errors/app-error';
import { ProblemSchema } from '@quorate/core/errors/problem';
import type { CommitRequest, PrepareRequest } from '@quorate/core/join/wire';
import { NODE_JOIN_PATH, NODE_LINK_PATH, NODE_LINK_PROTOCOL } from '@quorate/core/nodes/node-wire';
import { QUORATE_VERSION } from '@quorate/core/version';
import { VERSION_HEADER } from '@quorate/core/versions/oldest-supported';
import { createReplicaClient, openUpgradedConnection } from '@quorate/host/replica-client';
import { createFeed } from '@quorate/kit/feed';
import { silentLogger } from '@quorate/kit/logger';
import { identifyPeer } from '@quorate/pki/chain';
import { fetchPinnedCa, pinnedTlsOptions } from '@quorate/pki/pinned-tls';
import type { KeyAndCert } from '@quorate/pki/types';
import { afterEach, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { makeReport } from '../modules/cluster-restore/recovery/testing/fake-survivors';
import type { TcpServer } from './http/tcp-server';
import type { NodesPort, ReplicaPort, RestoreReplicaPort } from './ports';
import { createReplicaServer, type ReplicaServerDeps } from './replica-server';
import { createTestPki, type TestPki } from './testing/certificates';

const HOST = '127.0.23.1';
const JOIN_ID = 'a'.repeat(32);
/** The fingerprint of a CA that the cluster has replaced. */
const FORMER_CA = `sha256:${'00'.repeat(32)}`;
const joiner: PrepareRequest['joiner'] = {
  joinId: JOIN_ID,
  name: 'n2',
  peerUrl: 'https://127.0.23.2:2380',
  replicaUrl: 'https://127.0.23.2:8443',
  publicUrl: null,
  publicKeySha256: '0'.repeat(64),
  clusterToken: 'quorate-cluster',
  versions: { quorate: '0.1.0', etcd: '3.5.16' },
  timers: { heartbeatMs: 100, electionMs: 1000 },
};
const prepare: PrepareRequest = {
  v: 1,
  token: 'qrt_join_good',
  joiner,
  dialBack: { peerNonce: null, replicaNonce: null },
  sentAt: '2026-01-02T03:04:05Z',
};
const commit: CommitRequest = { v: 1, token: 'qrt_join_good', joiner, csrPem: 'csr' };

let pki: TestPki;
let serverCertificate: KeyAndCert;
let replica: KeyAndCert;
const servers: TcpServer[] = [];
beforeAll(async () => {
  pki = await createTestPki();
  serverCertificate = await pki.server();
  replica = await pki.leaf();
});
afterEach(async () => {
  await Promise.all(servers.splice(0).map((server) => server.close({ graceMs: 100 })));
});

/** The requests that reached the fake services. */
const received: unknown[] = [];
const fakePort = (overrides: Partial<ReplicaPort> = {}): ReplicaPort => ({
  relayHostCall: async () => ({ output: null }),
  log: () => ({ lines: [], cursor: '', hasGap: false }),
  history: async () => ({ steps: [] }),
  fileBytes: () => Promise.reject(new Error('unused')),
  fileHoldings: () => Promise.reject(new Error('unused')),
  tunnel: () => Promise.reject(new Error('unused')),
  vitals: () => Promise.reject(new Error('unused')),
  fitness: () => Promise.reject(new Error('unused')),
  testBackupDestination: () => Promise.reject(new Error('unused')),
  releaseActive: () => Promise.reject(new Error('unused')),
  restart: () => Promise.reject(new Error('unused')),
  prepare: async (request, from) => {
    received.push({ from });
    if (request.token !== 'qrt_join_good')
      throw new AppError('JOIN_TOKEN_INVALID', { message: 'the token is not valid' });
    return {
      checks: [],
      clusterId: pki.ca.clusterId,
      servedBy: 'n1',
      serverTime: '2026-01-02T03:04:05Z',
      timers: joiner.timers,
      versions: joiner.versions,
      dbSizeBytes: 1,
      replicaUrls: [],
      peerUrls: [],
    };
  },
  commit: async () => {
    throw new AppError('JOIN_QUEUED', { message: 'another replica is joining' });
  },
  progress: async ({ joinId, request, peer }) => {
    received.push({ joinId, request, peer: peer.memberName });
    return {
      phase: 'catching-up',
      leaderIndex: '10',
      percent: 50,
      etaSeconds: 1,
      stallReason: null,
      undoneReason: null,
    };
  },
  programs: async () => {
    throw new AppError('NOT_FOUND', { message: 'not here' });
  },
  undo: async ({ reason, credential }) => {
    received.push({ reason, credential: 'peer' in credential ? credential.peer.memberName : credential.token });
    return { phase: 'undone' };
  },
  certificates: async () => [],
  snapshot: async (name) => ({ stream: Readable.from([Buffer.from(name)]), sizeBytes: name.length }),
  defragment: async () => ({ done: null }),
  rebuild: async () => ({ name: 'n1' }),
  rejoin: async ({ reason }, peer) => ({
    verdict: 'refused',
    reason: `${peer.memberName} ${peer.generation} ${reason}`,
  }),
  hash: async () => ({ hash: 1, compactRevision: '-1' }),
  replicaStatus: async () => ({
    memberId: '1a',
    name: 'n1',
    clusterId: pki.ca.clusterId,
    generation: 1,
    isLearner: false,
    leaderId: '1a',
    raftTerm: '2',
    raftIndex: '10',
    raftAppliedIndex: '10',
    dbSizeBytes: 1,
    dbInUseBytes: 1,
    versions: joiner.versions,
    publicUrl: null,
    replicaUrl: 'https://127.0.23.1:8443',
    hasCaKey: true,
    links: [],
    reclaim: null,
    disks: [],
    etcdData: null,
    programs: { isServing: true },
    time: '2026-01-02T03:04:05Z',
    clusterTime: null,
  }),
  view: () => ({ members: [], joins: [] }),
  handleAddressAnnouncement: async (addresses) => ({
    self: { ...addresses, id: '1a', name: 'n1' },
    replicaUrls: [],
    isListed: true,
  }),
  caKey: async () => ({ keyPem: 'PRIVATE', clusterKey: 'SECRET' }),
  peerConnections: async () => ({ sourcePorts: [] }),
  rotationKey: async () => ({ key: 'PRIVATE' }),
  caSuccessor: async (fingerprint) => (fingerprint === FORMER_CA ? pki.ca.fingerprint : null),
  handOver: async ({ to }) => ({ leaderId: to ?? '1b', name: 'n2' }),
  ...overrides,
});

const reportSurvivor = async () => ({ report: makeReport('n1'), rejection: null });
const readiness: RestoreReplicaPort['readiness'] = async () => ({
  name: 'n1',
  generation: 1,
  isLearner: false,
  caFingerprint: 'sha256:ab',
  formerCas: [],
  hasCaKey: true,
  clusterKeyId: 'k1',
  freeBytes: 10 ** 12,
  versions: { quorate: '0.1.0', etcd: '3.5.16' },
  problem: null,
  inProgress: null,
  undoable: null,
});

const serve = async (overrides: Partial<ReplicaServerDeps> = {}): Promise<{ port: number; server: TcpServer }> => {
  received.length = 0;
  const server = await createReplicaServer({
    install: { programDir: '/nowhere', caPem: () => 'the CA' },
    replica: () => fakePort(),
    restore: () => ({ readiness }) as RestoreReplicaPort,
    recovery: () => ({ view: reportSurvivor, handleOrder: reportSurvivor }),
    identify: (certificate) => identifyPeer(certificate, pki.ca.certPem),
    revokedAt: () => null,
    clusterId: pki.ca.clusterId,
    generation: 1,
    describeGeneration: () => ({
      clusterId: pki.ca.clusterId,
      generation: overrides.generation ?? 1,
      isEtcdRunning: true,
      sinceMs: null,
      ageMs: null,
      hasQuorum: true,
      outlived: [],
    }),
    describeMember: () => ({ index: null, hasQuorum: true, hasStaleData: false }),
    certificate: () => serverCertificate,
    caCertPem: () => pki.ca.certPem,
    logger: silentLogger,
    ...overrides,
  });
  servers.push(server);
  return { port: (await server.listen({ host: HOST, port: 0 })).port, server };
};

type Call = {
  /** The Quorate version that the request states, or null for none. */
  readonly version?: string | null;
  readonly port: number;
  readonly method?: string;
  readonly path: string;
  readonly body?: unknown;
  readonly as?: KeyAndCert | undefined;
  readonly trust?: string;
};
const call = ({
  port: serverPort,
  method = 'POST',
  path,
  body,
  as,
  trust = pki.ca.certPem,
  version = QUORATE_VERSION,
}: Call): Promise<{ status: number; json: unknown; headers: NodeJS.Dict<string | string[]> }> =>
  new Promise((resolve, reject) => {
    const identity = as === undefined ? {} : { cert: as.certPem, key: as.keyPem };
    const request = https.request(
      {
        host: HOST,
        port: serverPort,
        method,
        path,
        agent: false,
        ...pinnedTlsOptions(trust),
        ...identity,
        headers: {
          ...(body === undefined ? {} : { 'content-type': 'application/json' }),
          ...(version === null ? {} : { [VERSION_HEADER]: version }),
        },
      },
      (response) => {
        let text = '';
        response.setEncoding('utf8').on('data', (chunk: string) => {
          text += chunk;
        });
        response.once('end', () =>
          resolve({ status: response.statusCode ?? 0, json: JSON.parse(text) as unknown, headers: response.headers }),
        );
      },
    );
    request.once('error', reject);
    request.end(body === undefined ? undefined : JSON.stringify(body));
  });
const statusAndCode = (response: { status: number; json: unknown }) => [
  response.status,
  ProblemSchema.parse(response.json).code,
];

const PEER_ROUTES = [
  ['POST', `/v1/cluster/join/${JOIN_ID}/progress`, { phase: 'started', appliedIndex: null, dbSizeBytes: null }],
  ['GET', '/v1/replica/status', undefined],
  ['GET', '/v1/replica/view', undefined],
  ['GET', '/v1/replica/peer-connections', undefined],
  ['GET', '/v1/replica/certificates', undefined],
  [
    'POST',
    '/v1/replica/addresses',
    { id: '1b', name: 'n2', peerUrl: null, replicaUrl: 'https://127.0.23.2:8443', publicUrl: null },
  ],
  ['GET', '/v1/replica/restore', undefined],
  ['GET', '/v1/replica/recovery', undefined],
  ['POST', '/v1/replica/recovery', { order: 'release' }],
  ['POST', '/v1/replica/ca-key', undefined],
  ['POST', '/v1/replica/rotation-key', { kind: 'cluster-key', keyId: '0123456789abcdef' }],
  ['POST', '/v1/replica/hand-over', { to: null, reason: 'by administrator' }],
] as const;

describe('replica listener', () => {
  it('rejects a body that is nested too deeply, from replicas and joining hosts', async () => {
    let body: unknown = {};
    for (let level = 0; level < 100; level += 1) body = [body];
    const listener = await serve();
    for (const [method, path] of PEER_ROUTES.filter(([routeMethod]) => routeMethod === 'POST'))
      expect(statusAndCode(await call({ port: listener.port, method, path, body, as: replica }))).toEqual([
        400,
        'INPUT_TOO_DEEP',
      ]);
    expect(statusAndCode(await call({ port: listener.port, path: '/v1/cluster/join/prepare', body }))).toEqual([
      400,
      'INPUT_TOO_DEEP',
    ]);
  });

  it('presents its CA to a joining host that knows only the fingerprint, and serves its requests', async () => {
    const listener = await serve();
    const { caCertPem } = await fetchPinnedCa({ host: HOST, port: listener.port, fingerprint: pki.ca.fingerprint });
    const response = await call({
      port: listener.port,
      path: '/v1/cluster/join/prepare',
      body: prepare,
      trust: caCertPem,
    });
    expect([response.status, response.json]).toMatchObject([200, { servedBy: 'n1' }]);
    await expect(
      call({ port: listener.port, path: '/v1/cluster/join', body: commit }).then(statusAndCode),
    ).resolves.toEqual([409, 'JOIN_QUEUED']);
  });

  it('rejects TLS 1.2', async () => {
    const listener = await serve();
    const outcome = await new Promise<string>((resolve) => {
      const socket = tls.connect(
        { host: HOST, port: listener.port, maxVersion: 'TLSv1.2', rejectUnauthorized: false },
        () => resolve('connected'),
      );
      socket.once('error', () => resolve('refused'));
    });
    expect(outcome).toBe('refused');
  });

  it.each(['0.4.0', null])('rejects replicas and nodes that state the version %s', async (version) => {
    const { port } = await serve();
    const nodeRoutes = [
      ['POST', NODE_JOIN_PATH, {}],
      ['GET', NODE_LINK_PATH, undefined],
    ] as const;
    for (const [method, path, body] of [...PEER_ROUTES, ...nodeRoutes]) {
      const response = await call({ port, method, path, body, as: replica, version });
      expect([path, ...statusAndCode(response)]).toEqual([path, 409, 'UPGRADE_UNSUPPORTED']);
    }
  });

  it('keeps the connection of a node until the replica has started, unless its certificate is invalid', async () => {
    const started = { link: () => (socket) => void socket.end('linked') } as Partial<NodesPort> as NodesPort;
    const nodes = vi.fn((): NodesPort | null => started);
    const revokedAt = vi.fn((): number | null => null);
    const { port } = await serve({ nodes, revokedAt });
    const connect = ({ certPem: cert, keyPem: key }: KeyAndCert) => {
      nodes.mockReturnValueOnce(null);
      const tls = { ...pinnedTlsOptions(pki.ca.certPem), cert, key };
      const upgrade = { path: NODE_LINK_PATH, protocol: NODE_LINK_PROTOCOL, tls };
      return openUpgradedConnection(`https://${HOST}:${port}`, upgrade);
    };
    const node = await pki.leaf({ kind: 'node' });
    expect(String(await once(await connect(node), 'data'))).toBe('linked');
    const foreign = await (await createTestPki()).leaf({ kind: 'node' });
    await expect(connect(foreign)).rejects.toMatchObject({ code: 'STARTING' });
    revokedAt.mockReturnValue(1);
    await expect(connect(node)).rejects.toMatchObject({ code: 'STARTING' });
  });

  it('serves replicas of the same cluster and generation', async () => {
    const listener = await serve();
    for (const [method, path, body] of PEER_ROUTES)
      expect([path, (await call({ port: listener.port, method, path, body, as: replica })).status]).toEqual([
        path,
        200,
      ]);
    expect(received).toEqual([
      { joinId: JOIN_ID, request: { phase: 'started', appliedIndex: null, dbSizeBytes: null }, peer: 'n2' },
    ]);
  });

  it('rejects missing, foreign, expired, wrong-kind and wrong-generation certificates on replica routes', async () => {
    const listener = await serve();
    const foreign = await createTestPki();
    const day = 86_400_000;
    const impostors: [string, KeyAndCert | undefined, number, string][] = [
      ['none', undefined, 401, 'UNAUTHENTICATED'],
      ['another CA', await foreign.leaf(), 401, 'UNAUTHENTICATED'],
      ['an expired one', await pki.leaf({ nowMs: Date.now() - 30 * day, validForMs: day }), 401, 'UNAUTHENTICATED'],
      ['a peer certificate', await pki.leaf({ kind: 'peer' }), 403, 'FORBIDDEN'],
      ['a server certificate', await pki.leaf({ kind: 'server' }), 403, 'FORBIDDEN'],
      ['another generation', await pki.leaf({ generation: 2 }), 403, 'FORBIDDEN'],
    ];
    for (const [name, as, status, code] of impostors) {
      for (const [method, path, body] of PEER_ROUTES)
        expect([name, path, ...statusAndCode(await call({ port: listener.port, method, path, body, as }))]).toEqual([
          name,
          path,
          status,
          code,
        ]);
    }
    expect(received).toEqual([]);
  });

  it('rejects the revoked certificate of a removed member, except on the routes needed to rejoin', async () => {
    const removed = await pki.leaf({ memberName: 'n9' });
    const serial = new X509Certificate(removed.certPem).serialNumber;
    const listener = await serve({
      revokedAt: ({ serialNumber }) => (serialNumber === serial ? Date.UTC(2026, 10, 21) : null),
    });
    const send = (method: string, path: string, body?: unknown) =>
      call({ port: listener.port, method, path, body, as: removed });
    for (const [method, path, body] of PEER_ROUTES.slice(1))
      expect([path, ...statusAndCode(await send(method, path, body))]).toEqual([path, 403, 'CERTIFICATE_REVOKED']);
    expect((await send('GET', '/v1/replica/status')).json).toMatchObject({
      detail: expect.stringContaining('2026-11-21'),
      data: { memberName: 'n9' },
    });
    expect((await send('GET', '/v1/replica/generation')).json).toMatchObject({ hasLeft: true });
    expect((await send('POST', '/v1/replica/rejoin', { reason: 'removed' })).status).toBe(200);
    expect(
      (await call({ port: listener.port, method: 'GET', path: '/v1/replica/generation', as: replica })).json,
    ).toMatchObject({ hasLeft: false });
  });

  it('closes the download and the tunnel of a member when it is removed, and leaves those of other members open', async () => {
    const removed = await pki.leaf({ memberName: 'n9' });
    const revoked = createFeed<string | null>(null);
    const stopping = new AbortController();
    onTestFinished(() => stopping.abort());
    const endless = () => new PassThrough().on('error', () => undefined);
    const snapshot = async () => {
      const stream = endless();
      stream.write('first bytes');
      return { stream, sizeBytes: 1_000_000 };
    };
    const listener = await serve({
      replica: () => fakePort({ snapshot, tunnel: async () => endless() }),
      revokedAt: ({ serialNumber }) => (serialNumber === revoked.get() ? 1 : null),
      revocations: revoked.watch(stopping.signal),
    });
    const openAs = async ({ certPem: cert, keyPem: key }: KeyAndCert) => {
      const url = `https://${HOST}:${listener.port}`;
      const client = createReplicaClient({ ...pinnedTlsOptions(pki.ca.certPem), cert, key });
      const download = client
        .stream({ url, path: `/v1/replica/snapshots/${formatSnapshotName(0)}`, signal: stopping.signal })
        [Symbol.asyncIterator]();
      await download.next();
      const tunnel = (await client.tunnel(url)).on('error', () => undefined);
      onTestFinished(() => void tunnel.destroy());
      return { download, tunnel };
    };
    const former = await openAs(removed);
    const member = await openAs(replica);

    const closed = new Promise((resolve) => former.tunnel.resume().once('close', resolve));
    revoked.set(new X509Certificate(removed.certPem).serialNumber);
    await expect(former.download.next()).rejects.toMatchObject({
      code: 'DAEMON_UNREACHABLE',
      data: { reason: expect.not.stringMatching('timeout') },
    });
    await closed;
    member.tunnel.write('echo');
    expect(String((await once(member.tunnel, 'data'))[0])).toBe('echo');
  });

  it('reports its generation to replicas of any generation, even while starting, and rejects other clients', async () => {
    const listener = await serve({ generation: 3, replica: () => null });
    const send = (as?: KeyAndCert) => call({ port: listener.port, method: 'GET', path: '/v1/replica/generation', as });
    for (const generation of [1, 3, 7])
      expect(await send(await pki.leaf({ generation }))).toMatchObject({
        status: 200,
        json: { clusterId: pki.ca.clusterId, generation: 3 },
      });
    expect(statusAndCode(await send())).toEqual([401, 'UNAUTHENTICATED']);
    expect(statusAndCode(await send(await pki.leaf({ kind: 'peer' })))).toEqual([403, 'FORBIDDEN']);
    expect(statusAndCode(await send(await (await createTestPki()).leaf()))).toEqual([401, 'UNAUTHENTICATED']);
  });

  it('accepts a rejoin request from any generation, but only with a replica certificate', async () => {
    const listener = await serve({ generation: 3 });
    const send = (as?: KeyAndCert, reason = 'fenced') =>
      call({ port: listener.port, path: '/v1/replica/rejoin', body: { reason }, as });
    expect(await send(await pki.leaf({ generation: 1 }))).toMatchObject({
      status: 200,
      json: { verdict: 'refused', reason: expect.stringMatching(/ 1 fenced$/) },
    });
    expect(statusAndCode(await send())).toEqual([401, 'UNAUTHENTICATED']);
    expect(statusAndCode(await send(await pki.leaf({ kind: 'peer' })))).toEqual([403, 'FORBIDDEN']);
    expect(statusAndCode(await send(await (await createTestPki()).leaf()))).toEqual([401, 'UNAUTHENTICATED']);
    expect((await send(await pki.leaf({ generation: 1 }), 'because')).status).toBe(400);
  });

  it('allows a join to be rolled back only with a replica certificate or a join token', async () => {
    const listener = await serve();
    const path = `/v1/cluster/join/${JOIN_ID}/undo`;
    const undo = (token: string | null, as?: KeyAndCert) =>
      call({ port: listener.port, path, body: { token, reason: 'gave up' }, as });
    expect((await undo(null, replica)).json).toEqual({ phase: 'undone' });
    expect((await undo('qrt_join_good')).status).toBe(200);
    expect(statusAndCode(await undo(null))).toEqual([401, 'UNAUTHENTICATED']);
    expect(received).toEqual([
      { reason: 'gave up', credential: 'n2' },
      { reason: 'gave up', credential: 'qrt_join_good' },
    ]);
  });

  it('stops checking join tokens from an address after too many invalid ones', async () => {
    const listener = await serve({ limits: { failuresPerMinute: 2 } });
    const attempt = (token: string) =>
      call({ port: listener.port, path: '/v1/cluster/join/prepare', body: { ...prepare, token } });
    expect(statusAndCode(await attempt('qrt_join_bad'))).toEqual([401, 'JOIN_TOKEN_INVALID']);
    expect((await attempt('qrt_join_good')).status).toBe(200);
    expect(statusAndCode(await attempt('qrt_join_bad'))).toEqual([401, 'JOIN_TOKEN_INVALID']);
    const limited = await attempt('qrt_join_good');
    expect(statusAndCode(limited)).toEqual([429, 'RATE_LIMITED']);
    expect(Number(limited.headers['retry-after'])).toBeGreaterThan(0);
    expect(received).toHaveLength(3);
    expect((await call({ port: listener.port, method: 'GET', path: '/v1/replica/status', as: replica })).status).toBe(
      200,
    );
  });

  it.each([
    ['a malformed body', { v: 1, token: 'x' }],
    ['another version', { ...prepare, v: 2 }],
    ['no body', undefined],
  ])('rejects %s before calling the service', async (_name, body) => {
    const listener = await serve();
    expect(statusAndCode(await call({ port: listener.port, path: '/v1/cluster/join/prepare', body }))).toEqual([
      400,
      'INVALID_INPUT',
    ]);
    expect(received).toEqual([]);
  });

  it('rejects a malformed join ID, an unknown path and an oversized body', async () => {
    const listener = await serve();
    expect(
      statusAndCode(
        await call({ port: listener.port, path: '/v1/cluster/join/x/progress', body: PEER_ROUTES[0][2], as: replica }),
      ),
    ).toEqual([400, 'INVALID_INPUT']);
    expect(statusAndCode(await call({ port: listener.port, path: '/v1/cluster', method: 'GET', as: replica }))).toEqual(
      [404, 'NOT_FOUND'],
    );
    expect(
      statusAndCode(
        await call({ port: listener.port, path: '/v1/cluster/join', body: { ...commit, csrPem: 'x'.repeat(70_000) } }),
      ),
    ).toEqual([413, 'PAYLOAD_TOO_LARGE']);
  });

  it('returns STARTING until the services are available, and never sends an undeclared field', async () => {
    const starting = await serve({ replica: () => null });
    expect(
      statusAndCode(await call({ port: starting.port, method: 'GET', path: '/v1/replica/status', as: replica })),
    ).toEqual([503, 'STARTING']);
    const leaky = await serve({
      replica: () =>
        fakePort({
          caKey: async () => ({ keyPem: 'PRIVATE', clusterKey: null, extra: 'leak' }),
          undo: async () => ({ phase: 'gone' as 'undone' }),
        }),
    });
    expect((await call({ port: leaky.port, path: '/v1/replica/ca-key', as: replica })).json).toEqual({
      keyPem: 'PRIVATE',
      clusterKey: null,
    });
    expect(
      statusAndCode(
        await call({
          port: leaky.port,
          path: `/v1/cluster/join/${JOIN_ID}/undo`,
          body: { token: null, reason: '' },
          as: replica,
        }),
      ),
    ).toEqual([500, 'INTERNAL']);
  });

  it('uses a renewed certificate without a restart', async () => {
    let current = serverCertificate;
    const listener = await serve({ certificate: () => current });
    const serial = () =>
      new Promise<string>((resolve, reject) => {
        const socket = tls.connect({ host: HOST, port: listener.port, ...pinnedTlsOptions(pki.ca.certPem) }, () => {
          resolve(socket.getPeerCertificate().serialNumber);
          socket.destroy();
        });
        socket.once('error', reject);
      });
    const before = await serial();
    current = await pki.server();
    expect(await serial()).toBe(before);
    listener.server.reloadTls();
    expect(await serial()).not.toBe(before);
    expect((await call({ port: listener.port, method: 'GET', path: '/v1/replica/status', as: replica })).status).toBe(
      200,
    );
  });

  it('rejects unencrypted connections', async () => {
    const listener = await serve();
    const socket = net.connect(listener.port, HOST);
    socket.on('error', () => undefined);
    socket.write('GET /v1/replica/status HTTP/1.1\r\nhost: x\r\n\r\n');
    let text = '';
    socket.on('data', (chunk) => {
      text += chunk.toString('latin1');
    });
    await new Promise<void>((resolve) => socket.once('close', () => resolve()));
    expect(text).not.toContain('200');
  });
});
