// Tests the path from the records in etcd to the state that agents receive, with two replicas and the real link protocol.

import { generateKeyPairSync, randomUUID } from 'node:crypto';
import { setMaxListeners } from 'node:events';
import { createLinks } from '@quorate/agent/client/links';
import { openClusterState } from '@quorate/agent/networks/cluster-state';
import { linkInMemory } from '@quorate/agent/testing/link-in-memory';
import { DEFAULT_NETWORK, numberToIpv4, parseCidr } from '@quorate/core/compute/network';
import { networkCalls } from '@quorate/core/compute/network-calls';
import type { NetworkConfig } from '@quorate/core/compute/vm';
import { ConfigSchema } from '@quorate/core/config/schema';
import type { Op } from '@quorate/etcd/api';
import { startTestEtcd, type TestEtcd } from '@quorate/etcd/testing/start-test-etcd';
import { systemClock } from '@quorate/kit/clock';
import { silentLogger } from '@quorate/kit/logger';
import { afterAll, beforeAll, expect, it, vi } from 'vitest';
import { createResources } from '../../../platform/resources/resource-store';
import { buildNodeRecord, createNodesStore } from '../definitions/node';
import { createSecurityGroupsStore } from '../definitions/security-group';
import { createVmsStore, type VmRecord } from '../definitions/vm';
import { serialForKey } from '../nodes/admission';
import { startNetworkReports } from './reports';
import { startStateUpdates } from './state-updates';

const POLL = { timeout: 10_000, interval: 20 };
const FACTS = { cpus: 1, memoryBytes: 1, arch: 'x64', accel: null, qemuVersion: null, quorateVersion: '0.5.0' };
const stopping = new AbortController();
const { signal } = stopping;
setMaxListeners(0, signal);
const revoked: string[] = [];
const closers: (() => Promise<void>)[] = [];
let server: TestEtcd;
let replica: ReturnType<typeof createLinks>;
let a: TestNode;
let b: TestNode;
let c: TestNode;

const getResources = () => createResources({ etcd: server.client });
const getNodes = () => createNodesStore(server.client, getResources());
const write = (...then: Op[]) => server.client.txn({ compares: [], then });

const startReplica = (name: string) => {
  const registry = createLinks({ signal });
  const background = { signal, logger: silentLogger };
  const context = {
    ...background,
    clock: systemClock,
    clusterId: 'test',
    generation: 1,
    config: ConfigSchema.parse({}),
    etcd: server.client,
    resources: createResources({ etcd: server.client, background }),
    revokedCertificates: { serials: () => revoked },
    self: () => ({ name }),
    untilServing: async () => undefined,
  };
  startStateUpdates(context, registry.links, startNetworkReports(context, registry.links));
  return registry;
};

const startNode = async (name: string, to = replica, key = name) => {
  const publicKeyPem = String(
    generateKeyPairSync('ec', { namedCurve: 'P-256' }).publicKey.export({ type: 'spki', format: 'pem' }),
  );
  await write(getNodes().put({ ...buildNodeRecord({ name, publicKeyPem, facts: FACTS }, 0), isAlive: true }));
  const link = linkInMemory({ node: name, replica: to });
  closers.push(link.close);
  const identity = { publicKey: Buffer.alloc(32, key).toString('base64'), endpoint: { host: '192.0.2.1', port: 1 } };
  link.context.handle(networkCalls.report, async () => ({ mode: 'kernel' as const, identity }));
  const onChange = vi.fn();
  const state = await openClusterState(link.context, { dir: link.context.dir, onChange });
  expect(await state.refresh(signal)).toBe(true);
  return { ...link, ...state, onChange, publicKeyPem, listPeers: () => state.get()?.peers.map((peer) => peer.name) };
};
type TestNode = Awaited<ReturnType<typeof startNode>>;

const putVm = (number: number, overrides: Partial<VmRecord> = {}, network: NetworkConfig = DEFAULT_NETWORK): Op => {
  const address = numberToIpv4(parseCidr(network.cidr ?? '').base + number);
  const nics = [{ network, mac: `52:54:00:00:00:${number.toString(16).padStart(2, '0')}`, address, forwards: [] }];
  const hardware = { cpus: 1, memoryBytes: 2 ** 24, disks: [], iso: null, seed: null, nics, snapshots: [] };
  const spec = {
    id: randomUUID(),
    name: `vm-${number}`,
    project: 'default',
    ...hardware,
    ha: false,
    startOrder: 1,
    createdAt: '',
    createdBy: '',
  };
  return createVmsStore(getResources()).put({ v: 1, spec, node: 'a', desired: 'running', task: null, ...overrides });
};

beforeAll(async () => {
  server = await startTestEtcd({ address: '127.0.52.144' });
  replica = startReplica('r0');
  [a, b, c] = await Promise.all([startNode('a'), startNode('b', startReplica('r1')), startNode('c')]);
  await Promise.all([a, b, c].map((node) => node.refresh(signal)));
});
afterAll(async () => {
  stopping.abort();
  await Promise.all(closers.map((close) => close()));
  await server?.stop();
});

it('gives distinct indexes to nodes that register concurrently with different replicas', () => {
  expect([a, b, c].map((node) => node.get()?.nodeIndex).sort()).toEqual([1, 2, 3]);
});

it('sends only the difference, and only to the nodes that have the network', async () => {
  c.onChange.mockClear();
  await write(...Array.from({ length: 100 }, (_, index) => putVm(100 + index)));
  await expect.poll(() => a.get()?.overlays[0]?.members.length, POLL).toBe(100);
  const bytesBefore = a.getLinkBytes();
  await write(putVm(10), putVm(99));
  await expect.poll(() => a.get()?.overlays[0]?.members.length, POLL).toBe(102);
  expect(a.getLinkBytes() - bytesBefore).toBeLessThan(1_500);
  await c.refresh(signal);
  expect(c.onChange).not.toHaveBeenCalled();
});

it("gives a migration's target the VM's network and groups, even if a restore has removed the network's record", async () => {
  const spec = { selector: 'app=db', inbound: [], outbound: null };
  const group = { v: 1, id: 'db', name: 'db', project: 'default', spec, createdAt: '', createdBy: '' } as const;
  const task = { jobId: 'job1', kind: 'vm.migrate', isDone: false, requestId: '', generation: 1, targetNode: 'b' };
  const migrating = { metadata: { labels: { app: 'db' } }, task };
  await write(
    createSecurityGroupsStore(getResources()).put(group),
    putVm(3, migrating, { ...DEFAULT_NETWORK, name: 'restored' }),
  );
  await b.refresh(signal);
  expect(b.get()?.overlays).toMatchObject([
    { name: 'restored', vni: 2, groups: [{ inbound: [], members: ['52:54:00:00:00:03'] }] },
  ]);
  await write(putVm(3));
  await expect.poll(() => b.get()?.overlays, POLL).toEqual([]);
});

it('ignores the state of a replica that lags behind', async () => {
  const before = a.get();
  const patch = [{ path: [], set: { ...before, revision: '1', peers: [] } }];
  await a.links.call({ node: 'a', call: networkCalls.state }, { replica: 'r9', baseRevision: null, patch }, { signal });
  expect(a.listPeers()).toEqual(['b', 'c']);
});

it("does not register a node with another node's key", async () => {
  await startNode('impostor', replica, 'b');
  await a.refresh(signal);
  expect(a.listPeers()).toEqual(['b', 'c']);
});

it('drops a removed node, and does not admit it when a restore brings back its record', async () => {
  const records = (await getNodes().list(signal)).filter(({ name }) => name === 'c');
  revoked.push(serialForKey(c.publicKeyPem));
  await write(...getNodes().remove('c'));
  await expect.poll(a.listPeers, POLL).toEqual(['b']);
  await write(...records.map(getNodes().put));
  await a.refresh(signal);
  expect(a.listPeers()).toEqual(['b']);
});

it('keeps a silent node as a peer, unless it was registered in the cluster that a snapshot came from', async () => {
  await b.disconnect();
  const setSilent = async (generation: number) => {
    const records = (await getNodes().list(signal)).filter(({ name }) => name === 'b');
    await write(
      ...records.map(({ overlay, ...node }) =>
        getNodes().put({ ...node, isAlive: false, overlay: overlay && { ...overlay, generation } }),
      ),
    );
    await a.refresh(signal);
  };
  await setSilent(1);
  expect(a.listPeers()).toContain('b');
  await setSilent(0);
  expect(a.listPeers()).not.toContain('b');
});

it('loads the stored state after a restart of the agent, and then receives the whole state again', async () => {
  await a.refresh(signal);
  const restarted = await openClusterState(a.context, { dir: a.context.dir, onChange: () => undefined });
  expect(restarted.get()?.overlays).toEqual(a.get()?.overlays);
  await write(putVm(4));
  await expect.poll(() => restarted.get()?.overlays[0]?.members.map(({ vm }) => vm), POLL).toContain('vm-4');
});
