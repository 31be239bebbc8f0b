// Tests how nodes join, authenticate and report their state. Real agents connect to an in-process replica.

import { randomUUID, X509Certificate } from 'node:crypto';
import { setMaxListeners } from 'node:events';
import { readFileSync } from 'node:fs';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir, totalmem } from 'node:os';
import { join } from 'node:path';
import { connect } from 'node:tls';
import { createDialer } from '@quorate/agent/dialer';
import { getHostFacts } from '@quorate/agent/host-facts';
import { ReportsSchema } from '@quorate/agent/networks/filter';
import { createNodeMembership, joinAsNode, type NodeIdentity, readNodeIdentity } from '@quorate/agent/node-membership';
import { startAgent } from '@quorate/agent/run-agent';
import { ClusterStatusSchema } from '@quorate/core/api/cluster';
import { ListEventsOutputSchema } from '@quorate/core/api/events';
import { CreateJoinTokenOutputSchema } from '@quorate/core/api/join-tokens';
import { ConfigSchema } from '@quorate/core/config/schema';
import { toAppError } from '@quorate/core/errors/app-error';
import { type Invitation, parseInvitation } from '@quorate/core/join/invitation';
import { NODE_LINK_PATH, NODE_LINK_PROTOCOL, nodeRequests } from '@quorate/core/nodes/node-wire';
import { parseOvf } from '@quorate/core/ova/ovf';
import { buildOvf } from '@quorate/core/ova/testing/ovf-fixtures';
import { ORIGINAL_CLUSTER } from '@quorate/core/suspension/lineage';
import { testPath } from '@quorate/etcd/testing/etcd-binary';
import { createReplicaClient, openUpgradedConnection } from '@quorate/host/replica-client';
import { startFakeHost } from '@quorate/host/testing/fake-host';
import { systemClock } from '@quorate/kit/clock';
import { createCloser } from '@quorate/kit/closer';
import { requestJson } from '@quorate/kit/http-json';
import { silentLogger } from '@quorate/kit/logger';
import { parseClusterCa } from '@quorate/pki/ca';
import { identifyPeer, parseChain } from '@quorate/pki/chain';
import { toPublicKeyPem } from '@quorate/pki/keys';
import { createLeaf, issueLeaf } from '@quorate/pki/leaf';
import { peerCommonName } from '@quorate/pki/names';
import { pinnedTlsOptions } from '@quorate/pki/pinned-tls';
import { getSerial } from '@quorate/pki/revocation-list';
import { installedQemu } from '@quorate/qemu/testing/installed';
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import * as z from 'zod';
import { replicaRows } from '../api/access-matrix';
import { idleReplicaServer } from '../api/testing/idle-replica-server';
import { keys, keysForKind } from '../platform/store/keys';
import { createApiHelpers } from './testing/api-helpers';
import { createLocalReplica, type LocalReplica, runEtcdctl } from './testing/local-replica';

const ADDRESS = '127.0.91.1';
const REPLICA_URL = `https://${ADDRESS}:8443`;
const NODE = { enabled: true, accel: 'tcg', heartbeat: '2s', allow_shared_user: true };
const POLL_OPTIONS = { timeout: 30_000, interval: 100 };
const never = new AbortController().signal;
let replica: LocalReplica;

beforeAll(async () => {
  setMaxListeners(0, never);
  replica = await createLocalReplica(ADDRESS, 'r0');
  await replica.serve({ node: NODE });
}, 100_000);
afterAll(() => replica.remove());

const { listNodes } = createApiHelpers(() => replica);
const getNodeState = async (name: string) =>
  (await listNodes()).find(({ metadata }) => metadata.name === name)?.status.state;
const waitForState = (name: string, state: string) =>
  vi.waitFor(async () => expect(await getNodeState(name)).toBe(state), POLL_OPTIONS);
const listNodeEvents = async (subject: string) =>
  ListEventsOutputSchema.parse(await replica.call('query', 'events.list', { subject }))
    .events.map(({ type }) => type)
    .filter((type) => type.startsWith('node.'))
    .toReversed();
const invite = async (kind = 'node'): Promise<Invitation> =>
  parseInvitation(
    CreateJoinTokenOutputSchema.parse(await replica.call('mutation', 'joinTokens.create', { kind })).invitation,
  );
const getChecksJson = async () =>
  JSON.stringify(ClusterStatusSchema.parse(await replica.call('query', 'cluster.status', undefined)).healthChecks);

const getErrorCode = (attempt: Promise<unknown>) =>
  attempt.then(
    () => null,
    (error: unknown) => toAppError(error).code,
  );
const toTlsOptions = ({ trustPem, certPem, keyPem }: NodeIdentity) => ({
  ...pinnedTlsOptions(trustPem),
  cert: certPem,
  key: keyPem,
});
/** Opens a node link with these credentials. Resolves to the error code, or null if the link was accepted. */
const tryLink = (joined: NodeIdentity) =>
  getErrorCode(
    openUpgradedConnection(REPLICA_URL, {
      path: NODE_LINK_PATH,
      protocol: NODE_LINK_PROTOCOL,
      tls: toTlsOptions(joined),
    }).then((socket) => socket.destroy()),
  );

const newDir = async (): Promise<string> => {
  const dir = await mkdtemp(join(tmpdir(), 'quorate-node-'));
  onTestFinished(() => rm(dir, { recursive: true, force: true, maxRetries: 3 }));
  return dir;
};

/** Starts an agent, and resolves to a function that stops it. */
const runAgent = async (
  dir: string,
  joined: NodeIdentity,
  { node = NODE, searchPath = '', hostServiceDir = null as string | null } = {},
): Promise<() => Promise<void>> => {
  const controller = new AbortController();
  const closer = createCloser();
  setMaxListeners(0, controller.signal);
  const agentContext = { dir, searchPath, logger: silentLogger, clock: systemClock, closer, signal: controller.signal };
  const stop = async (): Promise<void> => {
    controller.abort();
    await closer.close();
  };
  onTestFinished(stop);
  (
    await startAgent(agentContext, {
      config: ConfigSchema.parse({ node }).node,
      membership: createNodeMembership(agentContext, joined),
      hostServiceDir,
      readLog: ({ text }) => ({ lines: [], cursor: `${joined.name} ${text}`, hasGap: false }),
    })
  )(joined.replicaUrls);
  return stop;
};

const joinAndRun = async (name: string) => {
  const dir = await newDir();
  const joined = await joinAsNode({ dir, name, invitation: await invite() }, never);
  const stop = await runAgent(dir, joined);
  await waitForState(name, 'ready');
  return { dir, joined, stop };
};

describe('nodes of a running replica', { timeout: 60_000 }, () => {
  it("registers the replica's own node automatically, and rejects its removal while it runs", async () => {
    await waitForState('r0', 'ready');
    expect(await listNodes()).toMatchObject([
      { metadata: { name: 'r0' }, status: { isReplica: true, freeDiskBytes: expect.any(Number), arch: process.arch } },
    ]);
    await expect(replica.call('mutation', 'nodes.delete', { name: 'r0' })).rejects.toThrow('CONFLICT');
  });

  it('records one event when a node joins, stops responding or returns, and writes nothing for heartbeats', async () => {
    const { dir, joined, stop } = await joinAndRun('h1');
    // The record identifies the host, so that a blank host cannot report in its place after a restore.
    const record = await runEtcdctl(replica, 'get', keysForKind('compute/nodes').getKey('h1'), '--print-value-only');
    expect(JSON.parse(record.stdout).facts.agentId).toBe(readFileSync(join(dir, 'agent-id'), 'utf8'));
    const readLivenessRecord = async () =>
      (
        await runEtcdctl(
          replica,
          'get',
          '--prefix',
          keysForKind('compute/nodes-alive').getKey('r0'),
          '--print-value-only',
        )
      ).stdout;
    await waitForState('r0', 'ready');
    let latest = { record: await readLivenessRecord(), sinceMs: performance.now() };
    const readLog = (host: string) => replica.call('query', 'diagnostics.log', { replica: host, text: 'qemu' });
    expect(await readLog('h1')).toMatchObject({ cursor: 'h1 qemu' });
    await expect(readLog('nowhere')).rejects.toThrow('MEMBER_NOT_FOUND');
    await stop();
    await waitForState('h1', 'not-ready');
    await expect(readLog('h1')).rejects.toThrow('NODE_UNREACHABLE');
    await vi.waitFor(async () => expect(await getChecksJson()).toContain('HOST_DOWN'), POLL_OPTIONS);
    // A record that outlasts its TTL of three seconds was renewed without a write. On a busy host, a late heartbeat
    // replaces the record, and the observation starts again.
    await vi.waitFor(async () => {
      const record = await readLivenessRecord();
      if (record === '' || record !== latest.record) latest = { record, sinceMs: performance.now() };
      expect(performance.now() - latest.sinceMs).toBeGreaterThan(4_000);
    }, POLL_OPTIONS);
    await runAgent(dir, joined);
    await waitForState('h1', 'ready');
    await vi.waitFor(async () => expect(await getChecksJson()).not.toContain('HOST_DOWN'), POLL_OPTIONS);
    await replica.call('mutation', 'nodes.drain', { name: 'h1' });
    expect(await replica.call('query', 'nodes.get', { name: 'h1' })).toMatchObject({
      status: { state: 'maintenance' },
    });
    await expect
      .poll(() => replica.call('query', 'tasks.get', { id: 'node.drain' }), POLL_OPTIONS)
      .toMatchObject({ state: 'succeeded' });
    await replica.call('mutation', 'nodes.drain', { name: 'h1' });
    expect(await replica.call('mutation', 'nodes.uncordon', { name: 'h1' })).toMatchObject({
      status: { state: 'ready' },
    });
    expect(await listNodeEvents('h1')).toEqual([
      'node.joined',
      'node.ready',
      'node.not-ready',
      'node.ready',
      'node.drained',
      'node.uncordoned',
    ]);
  });

  it.skipIf(installedQemu === null)(
    "warns about a node whose VMs must run as the daemon's user, until the configuration allows it",
    async () => {
      const dir = await newDir();
      const joined = await joinAsNode({ dir, name: 'unprivileged', invitation: await invite() }, never);
      const getuid = vi.spyOn(process, 'getuid').mockReturnValue(1_000);
      onTestFinished(() => getuid.mockRestore());
      const stop = await runAgent(dir, joined, { node: { ...NODE, allow_shared_user: false }, searchPath: testPath() });
      await vi.waitFor(async () => expect(await getChecksJson()).toContain('NODE_SHARED_USER'), POLL_OPTIONS);
      await stop();
      const stopAgain = await runAgent(dir, joined, { searchPath: testPath() });
      await vi.waitFor(async () => expect(await getChecksJson()).not.toContain('NODE_SHARED_USER'), POLL_OPTIONS);
      await stopAgain();
      await replica.call('mutation', 'nodes.delete', { name: 'unprivileged', force: true, confirm: 'unprivileged' });
    },
  );

  it('warns a joining node whose CPU architecture no other node has', async () => {
    const arch = vi.spyOn(process, 'arch', 'get').mockReturnValue('riscv64');
    onTestFinished(() => arch.mockRestore());
    const onWarning = vi.fn();
    await joinAsNode({ dir: await newDir(), name: 'other-arch', invitation: await invite(), onWarning }, never);
    expect(onWarning.mock.calls).toEqual([[expect.stringContaining('has the CPU architecture riscv64')]]);
    await replica.call('mutation', 'nodes.delete', { name: 'other-arch', force: true, confirm: 'other-arch' });
  });

  it("rejects a replica's join token, a name that is taken, and the reuse of a token by another host", async () => {
    const dir = await newDir();
    const invitation = await invite();
    await expect(joinAsNode({ dir, name: 'h2', invitation: await invite('cluster') }, never)).rejects.toMatchObject({
      code: 'JOIN_TOKEN_INVALID',
    });
    await expect(joinAsNode({ dir, name: 'r0', invitation }, never)).rejects.toMatchObject({ code: 'CONFLICT' });
    expect(await readNodeIdentity(dir)).toBeNull();
    const { keyPem } = await joinAsNode({ dir, name: 'h2', invitation }, never);
    expect(await joinAsNode({ dir, name: 'h2', invitation }, never)).toMatchObject({ keyPem });
    await expect(joinAsNode({ dir: await newDir(), name: 'h3', invitation }, never)).rejects.toMatchObject({
      code: 'JOIN_TOKEN_EXHAUSTED',
    });
    await expect(
      joinAsNode({ dir: await newDir(), name: 'h2', invitation: await invite() }, never),
    ).rejects.toMatchObject({ code: 'CONFLICT' });
  });

  it("issues a node certificate that is valid only for the node link, regardless of the node's name, until it is removed", async () => {
    const { clusterId } = ClusterStatusSchema.parse(await replica.call('query', 'cluster.status'));
    // This is the common name that etcd requires from its peers.
    const name = peerCommonName(clusterId, 1);
    const { dir, joined, stop } = await joinAndRun(name);
    const idle = await idleReplicaServer();
    const protectedRoutes = replicaRows(idle.routes).filter(
      ({ rule }) => rule !== 'anyone' && rule !== 'join token' && rule !== 'node',
    );
    await idle.close();
    const client = createReplicaClient(toTlsOptions(joined));
    onTestFinished(() => client.close());
    for (const { route } of protectedRoutes) {
      const [method, path = ''] = route.replaceAll(/\{\w+\}/g, 'a'.repeat(32)).split(' ');
      const request =
        method === 'GET'
          ? ({ method } as const)
          : ({ method: 'POST', body: { token: null, reason: 'a test' } } as const);
      expect([
        route,
        await getErrorCode(client.call({ url: REPLICA_URL, path, schema: z.unknown(), ...request })),
      ]).toEqual([route, 'FORBIDDEN']);
    }
    const tryEtcdPort = (port: number, tls: object) =>
      getErrorCode(
        requestJson({
          method: 'GET',
          url: `https://${ADDRESS}:${port}/version`,
          tls: { ...tls, rejectUnauthorized: false },
        }),
      );
    const [cert, key] = ['crt', 'key'].map((extension) =>
      readFileSync(join(replica.dataDir, 'pki', `peer.${extension}`), 'utf8'),
    );
    const nodeTls = { cert: joined.certPem, key: joined.keyPem };
    expect([
      await tryEtcdPort(2380, { cert, key }),
      await tryEtcdPort(2380, nodeTls),
      await tryEtcdPort(2379, nodeTls),
    ]).toEqual([null, 'DAEMON_UNREACHABLE', 'DAEMON_UNREACHABLE']);

    await replica.call('mutation', 'nodes.delete', { name });
    await vi.waitFor(async () => expect(await tryLink(joined)).toBe('CERTIFICATE_REVOKED'), POLL_OPTIONS);
    expect(await getNodeState(name)).toBeUndefined();
    await stop();
    expect((await joinAsNode({ dir, name, invitation: await invite() }, never)).keyPem).not.toBe(joined.keyPem);
  });

  it("accepts and renews an expired certificate with the node's registered key, and rejects other expired certificates", async () => {
    const dir = await newDir();
    const joined = await joinAsNode({ dir, name: 'h4', invitation: await invite() }, never);
    const ca = parseClusterCa({
      certPem: joined.trustPem,
      keyPem: readFileSync(join(replica.dataDir, 'ca', 'cluster-ca.key'), 'utf8'),
    });
    const expiredLeaf = {
      kind: 'node',
      clusterId: ca.clusterId,
      generation: 1,
      hosts: [],
      nowMs: Date.now() - 86_400_000,
      validForMs: 1_000,
    } as const;
    for (const memberName of ['h4', 'r0', 'h5'])
      expect(await tryLink({ ...joined, ...(await createLeaf(ca, { ...expiredLeaf, memberName })) })).toBe(
        'UNAUTHENTICATED',
      );
    // A valid certificate without a node record is also rejected if the cluster was never restored, because anyone with
    // the CA key could create one.
    const forged = await createLeaf(ca, {
      kind: 'node',
      clusterId: ca.clusterId,
      generation: 1,
      hosts: [],
      memberName: 'h5',
    });
    expect(await tryLink({ ...joined, ...forged })).toBe('UNAUTHENTICATED');
    const certPem = await issueLeaf(ca, { ...expiredLeaf, memberName: 'h4' }, toPublicKeyPem(joined.keyPem));
    await runAgent(dir, { ...joined, certPem });
    await waitForState('h4', 'ready');
    const readStoredCert = async () => (await readNodeIdentity(dir))?.certPem ?? '';
    await vi.waitFor(async () => expect([joined.certPem, certPem]).not.toContain(await readStoredCert()), POLL_OPTIONS);
    expect(identifyPeer(parseChain(await readStoredCert()), joined.trustPem)).toMatchObject({
      kind: 'node',
      memberName: 'h4',
    });
  });

  it.runIf(installedQemu !== null)("keeps VMs out of the memory that a host's Ceph daemons need", async () => {
    const host = await startFakeHost('ceph1');
    onTestFinished(host.close);
    const reservedMemoryBytes = totalmem() - 2 ** 20;
    const membership = { fsid: randomUUID(), address: '10.0.0.1', hasMonitor: true, osds: [], reservedMemoryBytes };
    host.handlers.readCephMembership = async () => ({ membership });
    const dir = await newDir();
    const joined = await joinAsNode({ dir, name: 'ceph1', invitation: await invite() }, never);
    const options = { searchPath: testPath(), hostServiceDir: host.dir };
    const stop = await runAgent(dir, joined, options);
    const waitForReservation = (storageMemoryBytes: number) =>
      expect
        .poll(() => replica.call('query', 'nodes.get', { name: 'ceph1' }), POLL_OPTIONS)
        .toMatchObject({ status: { state: 'ready', storageMemoryBytes } });
    const arch = process.arch === 'arm64' ? 'aarch64' : 'x86_64';
    const hardware = { ...parseOvf(buildOvf({ cpus: 1, memoryMib: 64, nics: [] })), arch };
    // The preview of an import runs the scheduler, and creates nothing.
    const place = () =>
      replica.call('query', 'vms.planImport', { name: 'web', node: 'ceph1', start: true, sourceIsOff: true, hardware });
    await waitForReservation(reservedMemoryBytes);
    await expect(place()).rejects.toThrow(/NODE_UNSCHEDULABLE.*memory/s);

    // An agent reads the value when it starts, and otherwise only every ten seconds.
    await stop();
    host.handlers.readCephMembership = async () => ({ membership: null });
    const stopAgain = await runAgent(dir, joined, options);
    await waitForReservation(0);
    await expect.poll(place, POLL_OPTIONS).toMatchObject({ node: 'ceph1' });
    await stopAgain();
  });

  it('limits the writes for a node whose host facts change constantly', async () => {
    const joined = await joinAsNode({ dir: await newDir(), name: 'h8', invitation: await invite() }, never);
    const controller = new AbortController();
    onTestFinished(() => controller.abort());
    const membership = {
      credentials: async () => joined,
      acceptGeneration: async () => undefined,
      onClusterInfo: async () => undefined,
    };
    const { callReplica: ask, dial } = createDialer(
      { clock: systemClock, logger: silentLogger, signal: controller.signal },
      { membership, dispatch: async () => ({}) },
    );
    dial([REPLICA_URL]);
    for (let cpus = 1; cpus <= 30; cpus += 1)
      await ask(nodeRequests.heartbeat, { facts: { ...getHostFacts(), cpus } }, controller.signal);
    const { stdout } = await runEtcdctl(replica, 'get', keysForKind('compute/nodes').getKey('h8'), '--write-out=json');
    // The writes are the join, the first heartbeat and one change, plus a few before the replica saw those.
    expect(JSON.parse(stdout).kvs[0].version).toBeLessThan(10);
  });

  it('makes other nodes block the ports of a node only on the address from which it connects', async () => {
    const dir = await newDir();
    const joined = await joinAsNode({ dir, name: 'claimant', invitation: await invite() }, never);
    const controller = new AbortController();
    onTestFinished(() => controller.abort());
    const context = { dir, clock: systemClock, logger: silentLogger, signal: controller.signal };
    const membership = createNodeMembership(context, joined);
    const { callReplica, dial } = createDialer(context, { membership, dispatch: async () => ({}) });
    dial([REPLICA_URL]);
    const addresses = ['0.0.0.0/0', '127.0.0.1/32', '203.0.113.9/32'];
    const facts = { ...getHostFacts(), addresses, transferPorts: '5432-5433' };
    await callReplica(nodeRequests.heartbeat, { facts }, controller.signal);
    const listBlockedHosts = () =>
      ReportsSchema.parse(JSON.parse(readFileSync(join(replica.dataDir, 'node/networks/reports.json'), 'utf8')))
        .replicas.flatMap(({ endpoints }) => endpoints)
        .flatMap(({ hosts, ports }) => (ports.includes(5_432) ? hosts : []));
    await expect.poll(listBlockedHosts, POLL_OPTIONS).toEqual(['127.0.0.1']);
  });

  it('survives an unauthenticated link request that is pipelined behind another request', async () => {
    const socket = connect({ host: ADDRESS, port: 8443, rejectUnauthorized: false }).on('error', () => undefined);
    socket
      .resume()
      .write(
        `GET /x HTTP/1.1\r\nHost: a\r\n\r\nGET ${NODE_LINK_PATH} HTTP/1.1\r\nHost: a\r\nConnection: upgrade\r\nUpgrade: x\r\n\r\n`,
      );
    await new Promise((resolve) => socket.once('close', resolve));
    expect(await getNodeState('r0')).toBe('ready');
  });

  it('is rejected by a node that has seen a newer generation', async () => {
    const joined = await joinAsNode({ dir: await newDir(), name: 'h6', invitation: await invite() }, never);
    const controller = new AbortController();
    onTestFinished(() => controller.abort());
    const credentials = vi.fn(async () => ({ ...joined, generation: 2 }));
    const obey = vi.fn(async () => undefined);
    const membership = {
      credentials,
      acceptGeneration: obey,
      onClusterInfo: async () => undefined,
    };
    createDialer(
      { clock: systemClock, logger: silentLogger, signal: controller.signal },
      { membership, dispatch: async () => ({}) },
    ).dial([REPLICA_URL]);
    await vi.waitFor(() => expect(credentials.mock.calls.length).toBeGreaterThan(2), POLL_OPTIONS);
    expect(obey).not.toHaveBeenCalled();
    credentials.mockResolvedValue(joined);
    await vi.waitFor(() => expect(obey).toHaveBeenCalledWith(1), POLL_OPTIONS);
  });

  it("is rejected by a node that knows that the replica's certificate was revoked", async () => {
    const joined = await joinAsNode({ dir: await newDir(), name: 'h9', invitation: await invite() }, never);
    const controller = new AbortController();
    onTestFinished(() => controller.abort());
    const serial = getSerial(new X509Certificate(readFileSync(join(replica.dataDir, 'pki', 'server.crt'))));
    const credentials = vi.fn(async () => ({ ...joined, revokedSerials: [serial] }));
    const obey = vi.fn(async () => undefined);
    const membership = {
      credentials,
      acceptGeneration: obey,
      onClusterInfo: async () => undefined,
    };
    createDialer(
      { clock: systemClock, logger: silentLogger, signal: controller.signal },
      { membership, dispatch: async () => ({}) },
    ).dial([REPLICA_URL]);
    await vi.waitFor(() => expect(credentials.mock.calls.length).toBeGreaterThan(2), POLL_OPTIONS);
    expect(obey).not.toHaveBeenCalled();
    credentials.mockResolvedValue({ ...joined, revokedSerials: [] });
    await vi.waitFor(() => expect(obey).toHaveBeenCalled(), POLL_OPTIONS);
  });

  it('drops all node links while the cluster is suspended', async () => {
    const { joined } = await joinAndRun('h7');
    const suspended = { ...ORIGINAL_CLUSTER, hold: { reason: 'restored', message: 'a test', sinceMs: Date.now() } };
    await runEtcdctl(replica, 'put', keys.suspensionState, JSON.stringify(suspended));
    await vi.waitFor(async () => expect(await tryLink(joined)).toBe('CLONE_SUSPENDED'), POLL_OPTIONS);
    expect((await listNodes()).filter(({ status }) => status.freeDiskBytes !== null)).toEqual([]);
  });
});
