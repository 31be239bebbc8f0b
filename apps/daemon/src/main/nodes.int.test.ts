import { X509Certificate } from 'node:crypto';
import { setMaxListeners } from 'node:events';
import { readFileSync } from 'node:fs';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { connect } from 'node:tls';
import { createDialler } from '@quorate/agent/dial';
import { type Joined, joinAsNode, ownMembership, readJoined } from '@quorate/agent/own-membership';
import { hostFacts, startAgent } from '@quorate/agent/run-agent';
import { ClusterStatusSchema } from '@quorate/core/api/cluster';
import { ListEventsOutputSchema } from '@quorate/core/api/events';
import { CreateJoinTokenOutputSchema } from '@quorate/core/api/join-tokens';
import { ListNodesOutputSchema } from '@quorate/core/api/nodes';
import { NODE_LINK_PATH, NODE_LINK_PROTOCOL, nodeAsks } from '@quorate/core/compute/node-wire';
import { ConfigSchema } from '@quorate/core/config/schema';
import { toAppError } from '@quorate/core/errors/app-error';
import { type Invitation, parseInvitation } from '@quorate/core/join/invitation';
import { ORIGINAL } from '@quorate/core/outward/lineage';
import { testPath } from '@quorate/etcd/testing/etcd-binary';
import { createReplicaClient, upgradeAt } from '@quorate/host/replica-client';
import { systemClock } from '@quorate/kit/clock';
import { createCloser } from '@quorate/kit/closer';
import { requestJson } from '@quorate/kit/http-json';
import { silentLogger } from '@quorate/kit/logger';
import { parseClusterCa } from '@quorate/pki/ca';
import { chainIn, identifyPeer } from '@quorate/pki/chain';
import { publicKeyOf } from '@quorate/pki/keys';
import { createLeaf, issueLeaf } from '@quorate/pki/leaf';
import { peerCommonName } from '@quorate/pki/names';
import { pinnedTlsOptions } from '@quorate/pki/pinned-tls';
import { serialOf } from '@quorate/pki/revocation-list';
import { qemuHere } from '@quorate/qemu/testing/installed';
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { z } from 'zod';
import { replicaRows } from '../api/access-matrix';
import { idleReplicaServer } from '../api/testing/idle-replica-server';
import { keys, keysIn } from '../platform/store/keys';
import { createLocalReplica, etcdctlAt, type LocalReplica } from './testing/local-replica';

const ADDRESS = '127.0.91.1';
const REPLICA_URL = `https://${ADDRESS}:8443`;
const NODE = { enabled: true, accel: 'tcg', heartbeat: '2s', allow_shared_user: true };
const PATIENT = { timeout: 30_000, interval: 100 };
const never = new AbortController().signal;
let replica: LocalReplica;

beforeAll(async () => {
  setMaxListeners(0, never);
  replica = await createLocalReplica(ADDRESS, 'r0');
  await replica.serve({ node: NODE });
}, 100_000);
afterAll(() => replica.remove());

const nodes = async () => ListNodesOutputSchema.parse(await replica.call('query', 'nodes.list')).nodes;
const stateOf = async (name: string) => (await nodes()).find((node) => node.name === name)?.state;
const until = (name: string, state: string) => vi.waitFor(async () => expect(await stateOf(name)).toBe(state), PATIENT);
const eventsOf = async (subject: string) =>
  ListEventsOutputSchema.parse(await replica.call('query', 'events.list', { subject }))
    .events.map(({ type }) => type)
    .filter((type) => type.startsWith('node.'))
    .toReversed();
const invite = async (kind = 'node'): Promise<Invitation> =>
  parseInvitation(
    CreateJoinTokenOutputSchema.parse(await replica.call('mutation', 'joinTokens.create', { kind })).invitation,
  );
const findings = async () => JSON.stringify(await replica.call('query', 'cluster.status', undefined));

const codeOf = (attempt: Promise<unknown>) =>
  attempt.then(
    () => null,
    (error: unknown) => toAppError(error).code,
  );
const tlsOf = ({ trustPem, certPem, keyPem }: Joined) => ({
  ...pinnedTlsOptions(trustPem),
  cert: certPem,
  key: keyPem,
});
const linkAs = (joined: Joined) =>
  codeOf(
    upgradeAt(REPLICA_URL, { path: NODE_LINK_PATH, protocol: NODE_LINK_PROTOCOL, tls: tlsOf(joined) }).then((socket) =>
      socket.destroy(),
    ),
  );

const newDir = async (): Promise<string> => {
  const dir = await mkdtemp(join(tmpdir(), 'quorate-node-'));
  onTestFinished(() => rm(dir, { recursive: true, force: true, maxRetries: 3 }));
  return dir;
};

/** Resolves to what stops it. */
const run = async (
  dir: string,
  joined: Joined,
  { node = NODE, searchPath = '' } = {},
): Promise<() => Promise<void>> => {
  const ending = new AbortController();
  const closer = createCloser();
  setMaxListeners(0, ending.signal);
  const here = { dir, searchPath, logger: silentLogger, clock: systemClock, closer, signal: ending.signal };
  const stop = async (): Promise<void> => {
    ending.abort();
    await closer.close();
  };
  onTestFinished(stop);
  (await startAgent(here, { config: ConfigSchema.parse({ node }).node, membership: ownMembership(here, joined) }))(
    joined.replicaUrls,
  );
  return stop;
};

const joinAndRun = async (name: string) => {
  const dir = await newDir();
  const joined = await joinAsNode({ dir, name, invitation: await invite() }, never);
  const stop = await run(dir, joined);
  await until(name, 'ready');
  return { dir, joined, stop };
};

describe('nodes of a real replica', { timeout: 60_000 }, () => {
  it('has a record of its own node without being asked, which cannot be removed while it runs', async () => {
    await until('r0', 'ready');
    expect(await nodes()).toMatchObject([
      { name: 'r0', isReplica: true, freeDiskBytes: expect.any(Number), arch: process.arch },
    ]);
    await expect(replica.call('mutation', 'nodes.remove', { name: 'r0' })).rejects.toThrow('CONFLICT');
  });

  it('tells once that a host has joined, fallen silent and come back, and writes nothing for heartbeats', async () => {
    const { dir, joined, stop } = await joinAndRun('h1');
    const written = async () =>
      (await etcdctlAt(replica, 'get', '--prefix', keysIn('compute/nodes-alive').keyOf('r0'), '--print-value-only'))
        .stdout;
    const before = await written();
    await stop();
    await until('h1', 'not-ready');
    await vi.waitFor(async () => expect(await findings()).toContain('NODE_NOT_READY'), PATIENT);
    expect([before.length > 0, await written()]).toEqual([true, before]);
    await run(dir, joined);
    await until('h1', 'ready');
    await vi.waitFor(async () => expect(await findings()).not.toContain('NODE_NOT_READY'), PATIENT);
    expect(await replica.call('mutation', 'nodes.drain', { name: 'h1' })).toMatchObject({
      node: { state: 'maintenance' },
      tasks: [],
    });
    await replica.call('mutation', 'nodes.drain', { name: 'h1' });
    expect(await replica.call('mutation', 'nodes.uncordon', { name: 'h1' })).toMatchObject({ state: 'ready' });
    expect(await eventsOf('h1')).toEqual([
      'node.joined',
      'node.ready',
      'node.not-ready',
      'node.ready',
      'node.drained',
      'node.uncordoned',
    ]);
  });

  it.skipIf(qemuHere === null)(
    "warns of a node whose VMs must run as the daemon's user, until that is accepted",
    async () => {
      const dir = await newDir();
      const joined = await joinAsNode({ dir, name: 'unprivileged', invitation: await invite() }, never);
      const getuid = vi.spyOn(process, 'getuid').mockReturnValue(1_000);
      onTestFinished(() => getuid.mockRestore());
      const stop = await run(dir, joined, { node: { ...NODE, allow_shared_user: false }, searchPath: testPath() });
      await vi.waitFor(async () => expect(await findings()).toContain('NODE_SHARED_USER'), PATIENT);
      await stop();
      const stopAgain = await run(dir, joined, { searchPath: testPath() });
      await vi.waitFor(async () => expect(await findings()).not.toContain('NODE_SHARED_USER'), PATIENT);
      await stopAgain();
      await replica.call('mutation', 'nodes.remove', { name: 'unprivileged', force: true, confirm: 'unprivileged' });
    },
  );

  it("takes no replica's token, no name that is taken, and no token twice but from the same host", async () => {
    const dir = await newDir();
    const invitation = await invite();
    await expect(joinAsNode({ dir, name: 'h2', invitation: await invite('cluster') }, never)).rejects.toMatchObject({
      code: 'JOIN_TOKEN_INVALID',
    });
    await expect(joinAsNode({ dir, name: 'r0', invitation }, never)).rejects.toMatchObject({ code: 'CONFLICT' });
    expect(await readJoined(dir)).toBeNull();
    const { keyPem } = await joinAsNode({ dir, name: 'h2', invitation }, never);
    expect(await joinAsNode({ dir, name: 'h2', invitation }, never)).toMatchObject({ keyPem });
    await expect(joinAsNode({ dir: await newDir(), name: 'h3', invitation }, never)).rejects.toMatchObject({
      code: 'JOIN_TOKEN_EXHAUSTED',
    });
    await expect(
      joinAsNode({ dir: await newDir(), name: 'h2', invitation: await invite() }, never),
    ).rejects.toMatchObject({ code: 'CONFLICT' });
  });

  it('gives a node a certificate that opens nothing but its link, whatever name it has chosen, and nothing once it is removed', async () => {
    const { clusterId } = ClusterStatusSchema.parse(await replica.call('query', 'cluster.status'));
    // What etcd demands of its peers.
    const name = peerCommonName(clusterId, 1);
    const { dir, joined, stop } = await joinAndRun(name);
    const idle = await idleReplicaServer();
    const guarded = replicaRows(idle.routes).filter(
      ({ rule }) => rule !== 'anyone' && rule !== 'join token' && rule !== 'node',
    );
    await idle.close();
    const client = createReplicaClient(tlsOf(joined));
    onTestFinished(() => client.close());
    for (const { route } of guarded) {
      const [method, path = ''] = route.replaceAll(/\{\w+\}/g, 'a'.repeat(32)).split(' ');
      const how =
        method === 'GET'
          ? ({ method } as const)
          : ({ method: 'POST', body: { token: null, reason: 'a test' } } as const);
      expect([route, await codeOf(client.call({ url: REPLICA_URL, path, schema: z.unknown(), ...how }))]).toEqual([
        route,
        'FORBIDDEN',
      ]);
    }
    const atEtcd = (port: number, tls: object) =>
      codeOf(
        requestJson({
          method: 'GET',
          url: `https://${ADDRESS}:${port}/version`,
          tls: { ...tls, rejectUnauthorized: false },
        }),
      );
    const [cert, key] = ['crt', 'key'].map((end) => readFileSync(join(replica.dataDir, 'pki', `peer.${end}`), 'utf8'));
    const shown = { cert: joined.certPem, key: joined.keyPem };
    expect([await atEtcd(2380, { cert, key }), await atEtcd(2380, shown), await atEtcd(2379, shown)]).toEqual([
      null,
      'DAEMON_UNREACHABLE',
      'DAEMON_UNREACHABLE',
    ]);

    await replica.call('mutation', 'nodes.remove', { name });
    await vi.waitFor(async () => expect(await linkAs(joined)).toBe('CERTIFICATE_REVOKED'), PATIENT);
    expect(await stateOf(name)).toBeUndefined();
    await stop();
    expect((await joinAsNode({ dir, name, invitation: await invite() }, never)).keyPem).not.toBe(joined.keyPem);
  });

  it('knows a node by its key when its certificate has run out, and renews that; but no stranger by such a one', async () => {
    const dir = await newDir();
    const joined = await joinAsNode({ dir, name: 'h4', invitation: await invite() }, never);
    const ca = parseClusterCa({
      certPem: joined.trustPem,
      keyPem: readFileSync(join(replica.dataDir, 'ca', 'cluster-ca.key'), 'utf8'),
    });
    const over = {
      kind: 'node',
      clusterId: ca.clusterId,
      generation: 1,
      hosts: [],
      nowMs: Date.now() - 86_400_000,
      validForMs: 1_000,
    } as const;
    for (const memberName of ['h4', 'r0', 'h5'])
      expect(await linkAs({ ...joined, ...(await createLeaf(ca, { ...over, memberName })) })).toBe('UNAUTHENTICATED');
    // Nor by a good one without a record, in a cluster that was never restored: whoever has the key of the CA could make that.
    const forged = await createLeaf(ca, {
      kind: 'node',
      clusterId: ca.clusterId,
      generation: 1,
      hosts: [],
      memberName: 'h5',
    });
    expect(await linkAs({ ...joined, ...forged })).toBe('UNAUTHENTICATED');
    const certPem = await issueLeaf(ca, { ...over, memberName: 'h4' }, publicKeyOf(joined.keyPem));
    await run(dir, { ...joined, certPem });
    await until('h4', 'ready');
    const kept = async () => (await readJoined(dir))?.certPem ?? '';
    await vi.waitFor(async () => expect([joined.certPem, certPem]).not.toContain(await kept()), PATIENT);
    expect(identifyPeer(chainIn(await kept()), joined.trustPem)).toMatchObject({ kind: 'node', memberName: 'h4' });
  });

  it('writes what a node says of its host once, however often that changes', async () => {
    const joined = await joinAsNode({ dir: await newDir(), name: 'h8', invitation: await invite() }, never);
    const ending = new AbortController();
    onTestFinished(() => ending.abort());
    const membership = {
      credentials: async () => joined,
      obey: async () => undefined,
      returnTo: async () => undefined,
      hear: async () => undefined,
    };
    const { ask, dial } = createDialler(
      { clock: systemClock, logger: silentLogger, signal: ending.signal },
      { membership, answer: async () => ({}) },
    );
    dial([REPLICA_URL]);
    for (let cpus = 1; cpus <= 30; cpus += 1)
      await ask(nodeAsks.heartbeat, { facts: { ...hostFacts(), cpus } }, ending.signal);
    const { stdout } = await etcdctlAt(replica, 'get', keysIn('compute/nodes').keyOf('h8'), '--write-out=json');
    // Its join, its first heartbeat, one change; and some while this replica had not seen those yet.
    expect(JSON.parse(stdout).kvs[0].version).toBeLessThan(10);
  });

  it('lives on when a stranger asks for a link behind another request', async () => {
    const socket = connect({ host: ADDRESS, port: 8443, rejectUnauthorized: false }).on('error', () => undefined);
    socket
      .resume()
      .write(
        `GET /x HTTP/1.1\r\nHost: a\r\n\r\nGET ${NODE_LINK_PATH} HTTP/1.1\r\nHost: a\r\nConnection: upgrade\r\nUpgrade: x\r\n\r\n`,
      );
    await new Promise((resolve) => socket.once('close', resolve));
    expect(await stateOf('r0')).toBe('ready');
  });

  it('is not obeyed by a node that has been with a later generation', async () => {
    const joined = await joinAsNode({ dir: await newDir(), name: 'h6', invitation: await invite() }, never);
    const ending = new AbortController();
    onTestFinished(() => ending.abort());
    const credentials = vi.fn(async () => ({ ...joined, generation: 2 }));
    const obey = vi.fn(async () => undefined);
    const membership = { credentials, obey, returnTo: async () => undefined, hear: async () => undefined };
    createDialler(
      { clock: systemClock, logger: silentLogger, signal: ending.signal },
      { membership, answer: async () => ({}) },
    ).dial([REPLICA_URL]);
    await vi.waitFor(() => expect(credentials.mock.calls.length).toBeGreaterThan(2), PATIENT);
    expect(obey).not.toHaveBeenCalled();
    credentials.mockResolvedValue(joined);
    await vi.waitFor(() => expect(obey).toHaveBeenCalledWith(1), PATIENT);
  });

  it('is not obeyed by a node that knows that its certificate was revoked', async () => {
    const joined = await joinAsNode({ dir: await newDir(), name: 'h9', invitation: await invite() }, never);
    const ending = new AbortController();
    onTestFinished(() => ending.abort());
    const serial = serialOf(new X509Certificate(readFileSync(join(replica.dataDir, 'pki', 'server.crt'))));
    const credentials = vi.fn(async () => ({ ...joined, endedSerials: [serial] }));
    const obey = vi.fn(async () => undefined);
    const membership = { credentials, obey, returnTo: async () => undefined, hear: async () => undefined };
    createDialler(
      { clock: systemClock, logger: silentLogger, signal: ending.signal },
      { membership, answer: async () => ({}) },
    ).dial([REPLICA_URL]);
    await vi.waitFor(() => expect(credentials.mock.calls.length).toBeGreaterThan(2), PATIENT);
    expect(obey).not.toHaveBeenCalled();
    credentials.mockResolvedValue({ ...joined, endedSerials: [] });
    await vi.waitFor(() => expect(obey).toHaveBeenCalled(), PATIENT);
  });

  it('drops all links while it is held as a copy', async () => {
    const { joined } = await joinAndRun('h7');
    const held = { ...ORIGINAL, hold: { why: 'restored', what: 'a test', sinceMs: Date.now() } };
    await etcdctlAt(replica, 'put', keys.outwardState, JSON.stringify(held));
    await vi.waitFor(async () => expect(await linkAs(joined)).toBe('CLONE_SUSPENDED'), PATIENT);
    expect((await nodes()).filter(({ freeDiskBytes }) => freeDiskBytes !== null)).toEqual([]);
  });
});
