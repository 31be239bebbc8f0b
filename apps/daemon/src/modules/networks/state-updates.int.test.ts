// Tests the path from the records in etcd to the state that agents receive, with two replicas and the real link protocol.

import { generateKeyPairSync, randomUUID } from 'node:crypto';
import { setMaxListeners } from 'node:events';
import { createLinks } from '@quorate/agent/client/links';
import { type Enforcement, openClusterState } from '@quorate/agent/networks/cluster-state';
import { linkInMemory } from '@quorate/agent/testing/link-in-memory';
import { ConfigSchema } from '@quorate/core/config/schema';
import { DEFAULT_NETWORK, getDefaultNetwork, numberToIpv4, parseCidr } from '@quorate/core/networks/network';
import { networkCalls } from '@quorate/core/networks/network-calls';
import { PEERS_ID, type StateEntry } from '@quorate/core/networks/network-state';
import { parseSecurityRule } from '@quorate/core/networks/security-rules';
import { toFullName } from '@quorate/core/resources/names';
import type { NetworkConfig } from '@quorate/core/vms/vm';
import type { EtcdClient, Op } from '@quorate/etcd/api';
import { type ServiceEtcd, startServiceEtcd } from '@quorate/etcd/testing/start-service-etcd';
import { createLatch } from '@quorate/kit/abort';
import { systemClock } from '@quorate/kit/clock';
import { silentLogger } from '@quorate/kit/logger';
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { createResources } from '../../platform/resources/resource-store';
import { createNoHold } from '../../platform/testing/no-hold';
import { serialForKey } from '../nodes/admission';
import { admitNetworkState, admitVmNetworks } from '../resources/admission/network-budgets';
import { buildNodeRecord, createNodesStore } from '../resources/definitions/node';
import { createSecurityGroupsStore } from '../resources/definitions/security-group';
import { createVmsStore, type VmRecord } from '../resources/definitions/vm';
import { startNetworkReports } from './reports';
import { startStateUpdates } from './state-updates';

const POLL = { timeout: 10_000, interval: 20 };
const FACTS = { cpus: 1, memoryBytes: 1, arch: 'x64', accel: null, qemuVersion: null, quorateVersion: '0.5.0' };
const stopping = new AbortController();
const { signal } = stopping;
setMaxListeners(0, signal);
const ENFORCED: Enforcement = { isEnforced: true, problem: null };
const warn = vi.fn();
const untilServing = vi.fn(async (): Promise<void> => undefined);
/** Runs before the watch of replica r0 delivers events. */
const beforeEvents = vi.fn(async (): Promise<void> => undefined);
/** Runs when a timer of a replica expires, and can hold the timer back. */
const afterSleep = vi.fn(async (): Promise<void> => undefined);
const revoked: string[] = [];
const closers: (() => Promise<void>)[] = [];
let server: ServiceEtcd;
let replica: ReturnType<typeof startReplica>;
let a: TestNode;
let b: TestNode;
let c: TestNode;

const getResources = () => createResources({ etcd: server.client });
const getNodes = () => createNodesStore(server.client, getResources());
const write = (...then: Op[]) => server.client.txn({ compares: [], then });

const startReplica = (name: string) => {
  const registry = createLinks({ signal });
  const background = { signal, logger: { ...silentLogger, warn } };
  const watch: EtcdClient['watch'] = async function* (options) {
    for await (const batch of server.client.watch(options)) {
      if (name === 'r0') await beforeEvents();
      yield batch;
    }
  };
  const context = {
    ...background,
    clock: { ...systemClock, sleep: (ms: number, abort: AbortSignal) => systemClock.sleep(ms, abort).then(afterSleep) },
    clusterId: 'test',
    generation: 1,
    config: ConfigSchema.parse({}),
    clusterSettings: { subscribe: () => undefined },
    etcd: server.client,
    resources: createResources({ etcd: { ...server.client, watch }, background }),
    revokedCertificates: { serials: () => revoked },
    self: () => ({ name }),
    untilServing,
    restoreHold: createNoHold(),
  };
  const reports = startNetworkReports(context, registry.links);
  return { ...registry, reports, enforcement: startStateUpdates(context, registry.links, reports) };
};

const startNode = async (name: string, to = replica, key = name) => {
  const publicKeyPem = String(
    generateKeyPairSync('ec', { namedCurve: 'P-256' }).publicKey.export({ type: 'spki', format: 'pem' }),
  );
  await write(getNodes().put({ ...buildNodeRecord({ name, publicKeyPem, facts: FACTS }, 0), isAlive: true }));
  const link = linkInMemory({ node: name, replica: to });
  closers.push(link.close);
  const identity = { publicKey: Buffer.alloc(32, key).toString('base64'), endpoint: { host: '192.0.2.1', port: 1 } };
  const enforce = vi.fn(async (_network: string) => ENFORCED);
  const state = await openClusterState(link.context, { dir: link.context.dir, enforce });
  link.context.handle(networkCalls.report, async () => ({
    mode: 'kernel' as const,
    identity,
    networks: [...state.copies.all].map(([network, copy]) => ({
      network,
      digest: copy.getVersion()?.digest ?? null,
      failure: null,
    })),
  }));
  const refresh = (...networks: string[]) => state.refresh(networks, signal);
  expect(await refresh()).toBe(true);
  const list = <Type extends StateEntry['type']>(type: Type, network = 'default') =>
    [...state.copies.open(network).entries.values()].filter(
      (entry): entry is Extract<StateEntry, { type: Type }> => entry.type === type,
    );
  const listPeers = () =>
    list('peer', PEERS_ID)
      .flatMap((peer) => (peer.name === name ? [] : peer.name))
      .sort();
  return { ...link, copies: state.copies, enforce, refresh, list, listPeers, publicKeyPem };
};
type TestNode = Awaited<ReturnType<typeof startNode>>;

const buildVm = (
  number: number,
  overrides: Partial<VmRecord> = {},
  network: NetworkConfig = DEFAULT_NETWORK,
): VmRecord => {
  const address = numberToIpv4(parseCidr(network.cidr ?? '').base + number);
  const nics = [{ network, mac: `52:54:00:00:00:${number.toString(16).padStart(2, '0')}`, address, forwards: [] }];
  const hardware = { cpus: 1, memoryBytes: 2 ** 24, disks: [], iso: null, seed: null, nics, snapshots: [] };
  const spec = {
    id: randomUUID(),
    name: toFullName(`vm-${number}`, network.project),
    project: network.project,
    ...hardware,
    ha: false,
    startOrder: 1,
    createdAt: '',
    createdBy: '',
  };
  return { v: 1, spec, node: 'a', desired: 'running', task: null, ...overrides };
};
const putVm = (...args: Parameters<typeof buildVm>): Op => createVmsStore(getResources()).put(buildVm(...args));

/** The group applies to the VMs with its name as the label `app`. */
const buildGroup = (name: string, project: string, rules: readonly string[] = []) => {
  const inbound = rules.map((rule) => parseSecurityRule(rule, 'inbound'));
  const spec = { selector: `app=${name}`, inbound, outbound: null };
  return { v: 1, id: name, name: toFullName(name, project), project, spec, createdAt: '', createdBy: '' } as const;
};
const putGroup = (group: ReturnType<typeof buildGroup>, generation = 1): Op =>
  createSecurityGroupsStore(getResources()).put({ ...group, metadata: { generation } });
const readStatus = async (name: string, project: string, generation = 1) => {
  const getStatus = await replica.enforcement.prepareStatus('group', [], signal);
  const { condition, observedGeneration } = getStatus({
    fullName: toFullName(name, project),
    project,
    generation,
    createdAt: '2026-01-02T03:04:05.000Z',
  });
  return { ...condition, observedGeneration };
};

beforeAll(async () => {
  server = await startServiceEtcd({ address: '127.0.52.144' });
  replica = startReplica('r0');
  [a, b, c] = await Promise.all([startNode('a'), startNode('b', startReplica('r1')), startNode('c')]);
  await Promise.all([a, b, c].map((node) => node.refresh()));
});
afterAll(async () => {
  stopping.abort();
  await Promise.all(closers.map((close) => close()));
  await server?.stop();
});

it('gives distinct indexes to nodes that register concurrently with different replicas', () => {
  expect([a, b, c].map((node) => node.copies.open(PEERS_ID).getVersion()?.nodeIndex).sort()).toEqual([1, 2, 3]);
});

it('sends only the difference, and only to the nodes that have the network', async () => {
  await write(...Array.from({ length: 100 }, (_, index) => putVm(100 + index)));
  await expect.poll(() => a.list('member').length, POLL).toBe(100);
  const bytesBefore = a.getLinkBytes();
  await write(putVm(10), putVm(99));
  await expect.poll(() => a.list('member').length, POLL).toBe(102);
  expect(a.getLinkBytes() - bytesBefore).toBeLessThan(1_500);
  await c.refresh('default');
  expect(c.list('member')).toEqual([]);
});

it('combines the announcements of new VMs, but not a removal or the request of a node', async () => {
  const pause = createLatch<void>();
  // Besides the end of the pause between two announcements, a periodic report or a retry would send the new VMs.
  afterSleep.mockImplementation(() => pause.wait(signal));
  onTestFinished(() => pause.resolve());
  const listNew = () =>
    a
      .list('member')
      .flatMap(({ vm }) => (/^vm-9[5-8]$/.test(vm) ? vm : []))
      .sort();
  const getUnconfirmed = async () => (await replica.enforcement.compare(signal)).findNetworkLag('default', 'a');
  // This VM starts a pause, unless that of the previous test still lasts.
  await write(putVm(95));
  await a.refresh('default');
  await expect.poll(getUnconfirmed, POLL).toBeNull();
  await write(putVm(96));
  await c.refresh();
  expect([listNew(), await getUnconfirmed()]).toMatchObject([['vm-95'], { node: 'a' }]);
  await a.refresh('default');
  expect(listNew()).toEqual(['vm-95', 'vm-96']);
  await write(putVm(97), ...createVmsStore(getResources()).remove('vm-95'));
  await expect.poll(listNew, POLL).toEqual(['vm-96', 'vm-97']);
  await write(putVm(98));
  await c.refresh();
  pause.resolve();
  await expect.poll(listNew, POLL).toEqual(['vm-96', 'vm-97', 'vm-98']);
});

it("gives a migration's target the VM's network and groups, even if a restore has removed the network's record", async () => {
  const task = { jobId: 'job1', kind: 'vm.migrate', isDone: false, requestId: '', generation: 1, targetNode: 'b' };
  const migrating = { metadata: { labels: { app: 'db' } }, task };
  await write(putGroup(buildGroup('db', 'default')), putVm(3, migrating, { ...DEFAULT_NETWORK, name: 'restored' }));
  await b.refresh('restored');
  expect(b.list('overlay', 'restored')).toMatchObject([{ name: 'restored', vni: 2 }]);
  const [group] = b.list('group', 'restored');
  expect(b.list('member', 'restored')).toMatchObject([{ mac: '52:54:00:00:00:03', selectors: [group?.selector] }]);
  await write(putVm(3));
  await expect.poll(() => b.copies.open('restored').entries.size, POLL).toBe(0);
});

it('sends rules without the addresses that their selectors match', async () => {
  const shop = getDefaultNetwork('shop');
  const rules = Array.from({ length: 64 }, (_, index) => `tcp:${index + 1} from app=web`);
  const labeled = { metadata: { labels: { app: 'web' } } };
  await write(putGroup(buildGroup('web', 'shop', rules)), putVm(3, labeled, shop));
  await expect.poll(() => readStatus('web', 'shop'), POLL).toMatchObject({ status: 'true', observedGeneration: 1 });
  const takeChanges = a.copies.open(shop.name).track();
  await write(putVm(4, labeled, shop));
  await a.refresh(shop.name);
  expect([...takeChanges().keys()]).toEqual(['member/vm-4.shop/52:54:00:00:00:04']);
});

it('names the node that has not applied a change of rules or labels, while other networks continue', async () => {
  const shop = getDefaultNetwork('shop');
  const release = createLatch<Enforcement>();
  a.enforce.mockImplementation(async (network) => (network === shop.name ? release.wait(signal) : ENFORCED));
  await write(putVm(4, {}, shop));
  const pending = { status: 'false', reason: 'Pending', message: 'Host a has not applied the latest change yet.' };
  expect(await readStatus('web', 'shop')).toMatchObject(pending);
  // The node may have applied the change, so its reversal is not enforced either.
  await expect.poll(() => a.list('member', shop.name).some(({ selectors }) => selectors.length === 0), POLL).toBe(true);
  await write(putVm(4, { metadata: { labels: { app: 'web' } } }, shop));
  expect(await readStatus('web', 'shop')).toMatchObject(pending);
  await write(putGroup(buildGroup('web', 'shop'), 2), putVm(5, { metadata: { labels: { app: 'db' } } }));
  expect(await readStatus('web', 'shop', 2)).toMatchObject({ ...pending, observedGeneration: 1 });
  expect((await replica.enforcement.compare(signal)).findNetworkLag(shop.name, 'a')).toMatchObject({ node: 'a' });
  expect(await a.refresh('default')).toBe(true);
  expect(await readStatus('db', 'default')).toMatchObject({ status: 'true' });
  release.resolve(ENFORCED);
  await expect.poll(() => readStatus('web', 'shop', 2), POLL).toMatchObject({ status: 'true', observedGeneration: 2 });
});

it("reports a node's own reason, and a network that cannot be sent, only for that network", async () => {
  const shop = getDefaultNetwork('shop');
  const problem = { reason: 'ApplyFailed', message: 'has an error: nft failed', affectsAllRules: true };
  a.enforce.mockImplementation(async (network) => (network === shop.name ? { isEnforced: false, problem } : ENFORCED));
  await a.refresh(shop.name, 'default');
  expect(await readStatus('web', 'shop', 2)).toMatchObject({
    reason: 'ApplyFailed',
    message: 'Host a has an error: nft failed.',
  });
  a.enforce.mockImplementation(async (network) => ({ isEnforced: network !== shop.name, problem: null }));
  await a.refresh(shop.name);
  expect(await readStatus('web', 'shop', 2)).toMatchObject({ status: 'false', reason: 'Pending' });
  a.enforce.mockImplementation(async (network) =>
    network === shop.name ? Promise.reject(new Error('bug')) : ENFORCED,
  );
  for (let attempt = 0; attempt < 3; attempt += 1) expect(await a.refresh(shop.name)).toBe(false);
  expect(replica.enforcement.listSendErrors('a')).toMatchObject([{ network: shop.name }]);
  expect(warn.mock.calls.filter(([fields]) => fields.network === shop.name)).toHaveLength(1);
  expect(await readStatus('db', 'default')).toMatchObject({ status: 'true' });
  a.enforce.mockResolvedValue(ENFORCED);
  await expect.poll(() => readStatus('web', 'shop', 2), POLL).toMatchObject({ status: 'true' });
});

it('does not show a reversal as enforced on a node that may have received the change from another replica', async () => {
  await a.disconnect();
  await expect.poll(replica.links.connectedNodes, POLL).not.toContain('a');
  expect(await readStatus('web', 'shop', 2)).toMatchObject({ status: 'true' });
  await write(putGroup(buildGroup('web', 'shop', ['tcp:22 from any']), 3));
  await c.refresh();
  await write(putGroup(buildGroup('web', 'shop'), 4));
  expect(await readStatus('web', 'shop', 4)).toMatchObject({ reason: 'NodeUnreachable', observedGeneration: 2 });
  a.reconnect();
  await expect.poll(() => readStatus('web', 'shop', 4), POLL).toMatchObject({ status: 'true', observedGeneration: 4 });
});

describe('a change and its reversal that the replica combines', () => {
  const shop = getDefaultNetwork('shop');
  const putLabel = (app: string) => putVm(5, { metadata: { labels: { app } } }, shop);
  const findNetworkLag = async () => (await replica.enforcement.compare(signal)).findNetworkLag(shop.name, 'a');
  const getRevision = () => BigInt(a.copies.open(shop.name).getVersion()?.revision ?? 0);
  const putRules = (rules: string[], generation: number) => putGroup(buildGroup('web', 'shop', rules), generation);

  /** The replica loads the records again, and sees neither of the writes. */
  const writeUnseen = async (ops: readonly Op[]): Promise<void> => {
    const written = createLatch<void>();
    beforeEvents.mockImplementationOnce(async () => {
      await written.wait(signal);
      throw new Error('the start revision of the watch has been compacted');
    });
    for (const op of ops) await write(op);
    written.resolve();
  };

  it.each([
    { title: 'rules', group: 'web', getWrites: () => [putRules(['tcp:22 from any'], 5), putRules([], 6)] },
    { title: 'labels', group: 'web', getWrites: () => [putLabel('web'), putLabel('none')] },
    { title: 'the first VM of a group', group: 'empty', getWrites: () => [putLabel('empty'), putLabel('none')] },
  ])('is not enforced until the node confirms a later revision: $title', async ({ group, getWrites }) => {
    await write(putLabel('none'), putGroup(buildGroup('empty', 'shop')), putGroup(buildGroup('other', 'shop')));
    await expect.poll(findNetworkLag, POLL).toBeNull();
    const revision = getRevision();
    const resumed = createLatch<void>();
    untilServing.mockImplementation(() => resumed.wait(signal));
    const applied = createLatch<Enforcement>();
    a.enforce.mockImplementation(() => applied.wait(signal));
    onTestFinished(() => {
      resumed.resolve();
      applied.resolve(ENFORCED);
    });
    for (const op of getWrites()) await write(op);
    expect(await readStatus(group, 'shop')).toMatchObject({ status: 'false', reason: 'Pending' });
    expect(await findNetworkLag()).toMatchObject({ node: 'a' });
    expect(await readStatus('other', 'shop')).toMatchObject({ status: 'true' });
    resumed.resolve();
    await expect.poll(getRevision, POLL).toBeGreaterThan(revision);
    expect(await readStatus(group, 'shop')).toMatchObject({ status: 'false', reason: 'Pending' });
    applied.resolve(ENFORCED);
    await expect.poll(() => readStatus(group, 'shop'), POLL).toMatchObject({ status: 'true' });
  });

  it('is not enforced until the node confirms again, if the watch has failed', async () => {
    await expect.poll(findNetworkLag, POLL).toBeNull();
    const applied = createLatch<Enforcement>();
    a.enforce.mockImplementation(() => applied.wait(signal));
    onTestFinished(() => applied.resolve(ENFORCED));
    await writeUnseen([putLabel('empty'), putLabel('none')]);
    expect(await readStatus('empty', 'shop')).toMatchObject({ status: 'false', reason: 'Pending' });
    expect(await findNetworkLag()).toMatchObject({ node: 'a' });
    applied.resolve(ENFORCED);
    await expect.poll(() => readStatus('empty', 'shop'), POLL).toMatchObject({ status: 'true' });
    await expect.poll(findNetworkLag, POLL).toBeNull();
  });
});

it('ignores the state of a replica that lags behind, and removes a network that only the node has', async () => {
  const send = (network: string, put: StateEntry[]) => {
    const version = { clusterId: 'test', generation: 1, revision: '1', digest: 'outdated', nodeIndex: 1 };
    const update = { network, sender: 'r9', base: null, version, put, remove: [], isLast: true };
    return a.links.call({ node: 'a', call: networkCalls.state }, update, { signal });
  };
  await send(PEERS_ID, []);
  expect(a.listPeers()).toEqual(['b', 'c']);
  await send('deleted', a.list('member'));
  await replica.reports.fetch('a');
  await expect.poll(() => a.list('member', 'deleted'), POLL).toEqual([]);
});

it("sends the start of a VM's ID, so that nodes can distinguish VMs with the same MAC address", async () => {
  const vms = createVmsStore(getResources());
  for (const vm of [buildVm(41), buildVm(41)]) {
    await write(vms.put(vm));
    await a.refresh('default');
    expect(a.list('member').find((member) => member.vm === 'vm-41')?.shortId).toBe(vm.spec.id.slice(0, 8));
  }
  await write(...vms.remove('vm-41'));
});

it('names the old VM in the entries of its successor until the replacement is done', async () => {
  const vms = createVmsStore(getResources());
  const vm = buildVm(42);
  const task = { jobId: 'job', kind: 'vm.replace', requestId: 'request', generation: 1, predecessorId: randomUUID() };
  for (const isDone of [false, true]) {
    await write(vms.put({ ...vm, task: { ...task, isDone } }));
    await a.refresh('default');
    const member = a.list('member').find((entry) => entry.vm === 'vm-42');
    expect(member?.shortId).toBe(vm.spec.id.slice(0, 8));
    expect(member?.predecessorShortId).toBe(isDone ? undefined : task.predecessorId.slice(0, 8));
  }
  await write(...vms.remove('vm-42'));
});

it("keeps a network on the old VM's node until the replacement on another node is done", async () => {
  const vms = createVmsStore(getResources());
  const network = getDefaultNetwork('replaced');
  const vm = buildVm(43, { node: 'a' }, network);
  const predecessor = { predecessorId: randomUUID(), predecessorNode: 'b' };
  const task = { jobId: 'job', kind: 'vm.replace', requestId: 'request', generation: 1, ...predecessor };
  await write(vms.put({ ...vm, task: { ...task, isDone: false } }));
  await expect.poll(() => b.list('member', network.name), POLL).toMatchObject([{ vm: vm.spec.name }]);
  expect(b.list('overlay', network.name)[0]?.nodeIndexes).toHaveLength(2);
  await write(vms.put({ ...vm, task: { ...task, isDone: true } }));
  await expect.poll(() => b.list('member', network.name), POLL).toEqual([]);
  await write(...vms.remove(vm.spec.name));
});

it('rejects rules and NICs that exceed the budget of a project', async () => {
  const resources = getResources();
  const network = getDefaultNetwork('big');
  const rules = Array.from({ length: 50 }, (_, index) => `tcp from a=x,n!=${index}`);
  const groups = ['a', 'b', 'c'].map((name) =>
    buildGroup(
      name,
      'big',
      rules.map((rule) => `${rule},g!=${name}`),
    ),
  );
  const toVm = (number: number, labels: Record<string, string>): VmRecord => {
    const vm = buildVm(number, { metadata: { labels }, node: 'none' }, network);
    return { ...vm, spec: { ...vm.spec, nics: Array.from({ length: 8 }, () => vm.spec.nics).flat() } };
  };
  const vms = Array.from({ length: 18 }, (_, index) => toVm(10 + index, { a: 'x' }));
  const unlabeled = toVm(30, {});
  await write(...groups.map((group) => putGroup(group)), ...[...vms, unlabeled].map(createVmsStore(resources).put));
  const exceeding = { code: 'QUOTA_EXCEEDED', data: { project: 'big', budget: 'networkEntries' } };
  const admitVm = (before: VmRecord | undefined, after: VmRecord) =>
    admitVmNetworks(resources, { before, after }, signal);
  await expect(admitVm(undefined, toVm(31, {}))).rejects.toMatchObject(exceeding);
  const smaller = { ...unlabeled, spec: { ...unlabeled.spec, nics: unlabeled.spec.nics.slice(1) } };
  expect(await admitVm(unlabeled, smaller)).toMatchObject({ compares: [{ kind: 'mod-revision' }] });
  const group = buildGroup('d', 'big', rules);
  await expect(admitNetworkState(resources, { project: 'big', group }, signal)).rejects.toMatchObject(exceeding);
});

it("does not register a node with another node's key", async () => {
  await startNode('impostor', replica, 'b');
  await a.refresh();
  expect(a.listPeers()).toEqual(['b', 'c']);
});

it('drops a removed node, and does not admit it when a restore brings back its record', async () => {
  const records = (await getNodes().list(signal)).filter(({ name }) => name === 'c');
  revoked.push(serialForKey(c.publicKeyPem));
  await write(...getNodes().remove('c'));
  await expect.poll(a.listPeers, POLL).toEqual(['b']);
  await write(...records.map(getNodes().put));
  await a.refresh();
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
    await a.refresh();
  };
  await setSilent(1);
  expect(a.listPeers()).toContain('b');
  await setSilent(0);
  expect(a.listPeers()).not.toContain('b');
});

it('loads the stored state after a restart of the agent, and then receives differences again', async () => {
  await a.refresh('default');
  const restarted = await openClusterState(a.context, {
    dir: a.context.dir,
    enforce: async () => ENFORCED,
  });
  expect(restarted.copies.open('default').entries).toEqual(a.copies.open('default').entries);
  await write(putVm(4));
  await expect
    .poll(() => restarted.findMember('default', { vm: 'vm-4', mac: '52:54:00:00:00:04' }), POLL)
    .toBeDefined();
});
