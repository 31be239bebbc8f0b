// Tests what a node enforces for a running VM that the cluster does not adopt after a restore.
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type LocalPort, PEERS_ID, type StateEntry } from '@quorate/core/networks/network-state';
import { silentLogger } from '@quorate/kit/logger';
import { listLocalGroups } from '@quorate/network/firewall/filters';
import { createNetworkModel } from '@quorate/network/model';
import { openStateCopies } from '@quorate/network/state/copies';
import { createSnapshot } from '@quorate/network/state/snapshot';
import { describe, expect, it, onTestFinished } from 'vitest';
import { openHold } from './hold';

const VM_ID = '33333333-0000-0000-0000-000000000000';
const PEER: StateEntry = {
  type: 'peer',
  ...{ name: 'a', index: 1, publicKey: Buffer.alloc(32).toString('base64') },
  endpoint: { host: '192.0.2.1', port: 1 },
};
const OVERLAY = {
  type: 'overlay' as const,
  ...{ vni: 1, name: 'lab', project: 'default', cidr: '10.0.0.0/24', ipv6Cidr: 'fd00::/64' },
  ...{ mtu: 1_370, domain: 'lab.internal', upstreamDns: [], searchDomains: [], nodeIndexes: [1, 2] },
  rules: { allow: [], deny: ['192.0.2.5'] },
};
const member = (number: number, selectors: string[] = []) => ({
  type: 'member' as const,
  ...{ vm: `vm-${number}`, shortId: String(number).repeat(8) },
  ...{ mac: `52:54:00:00:00:0${number}`, address: `10.0.0.${number}`, selectors },
});
const group = (id: string, peer: string): StateEntry => ({
  type: 'group',
  ...{ id, selector: 'db', outbound: null },
  inbound: [{ protocol: 'any', ports: [], peers: [], selector: peer }],
});
const project = (id: string): StateEntry => ({ type: 'project', id });
/** The VM's groups before the restore, each with the selector that it admits. */
const LAST_GROUPS = ['db admits ad'];

/** Starts an agent whose VM 3 runs during a restore, and lets the 30 seconds for an adoption pass. */
const setUp = async (network: string, base: readonly StateEntry[]) => {
  const dir = mkdtempSync(join(tmpdir(), 'quorate-unmanaged-'));
  onTestFinished(() => rmSync(dir, { recursive: true, force: true }));
  let nowMs = 0;
  const clock = { monotonic: () => nowMs };
  const { mac, address } = member(3);
  const port: LocalPort = { vmId: VM_ID, tap: 'tap3', mac, address, network, forwards: [] };
  const world = { ports: [port], managed: [] as string[], generation: 1, hold: undefined as string | undefined };
  const deps = {
    clock,
    logger: silentLogger,
    listPorts: () => world.ports,
    fetchManagedVms: async () => world.managed,
  };
  const start = async () => {
    const copies = await openStateCopies(join(dir, 'states'), silentLogger);
    return { copies, receive: await openHold(copies, dir, deps) };
  };
  let agent = await start();
  let revision = 0;
  const send = async (entries: readonly StateEntry[], id = network) => {
    revision += 1;
    const { generation, hold } = world;
    const { digest } = createSnapshot(entries);
    const version = { clusterId: 'c1', generation, hold, revision: String(revision), nodeIndex: 1, digest };
    const page = { put: [...entries], remove: [], isLast: true };
    const { problem } = await agent.receive({ network: id, sender: 'r0', base: null, version, ...page });
    await agent.copies.open(id).save();
    return problem;
  };
  const restore = async (hold?: string): Promise<void> => {
    Object.assign(world, { generation: world.generation + 1, hold });
    await send([PEER], PEERS_ID);
    nowMs += 60_000;
  };
  const getModel = () => createNetworkModel(agent.copies.open(network));
  await send([PEER], PEERS_ID);
  await send([...base, project('p1'), group('db', 'ad'), member(3, ['db']), member(4, ['ad'])]);
  await restore();
  return {
    ...{ world, send, restore, getModel },
    restart: async (): Promise<void> => {
      agent = await start();
    },
    listGroups: () =>
      listLocalGroups(getModel(), [port]).map((local) =>
        local.isUnlisted ? 'blocked' : `${'id' in local ? local.id : ''} admits ${local.inbound?.[0]?.selector}`,
      ),
  };
};

describe.each([
  { type: 'an overlay', network: 'lab', base: [OVERLAY] },
  { type: 'a bridge', network: 'lan+default', base: [] },
])('an unmanaged VM in $type network', ({ network, base }) => {
  it.each([
    { title: 'is empty', state: [] },
    { title: 'lacks the NIC, and has a looser group', state: [...base, group('db', 'ee'), member(5, ['db'])] },
  ])('keeps its groups after the acceptance and a restart if the state $title', async ({ state }) => {
    const { world, send, restore, restart, listGroups } = await setUp(network, base);
    await restore('r1');
    await send(state);
    world.hold = undefined;
    expect(await send(state)).toBeNull();
    await restart();
    await send(state);
    expect(listGroups()).toEqual(LAST_GROUPS);
  });

  it('does not get the labels of its record on another node until it is adopted', async () => {
    const { world, send, listGroups } = await setUp(network, base);
    expect(await send([...base, group('db', 'ad'), member(3, ['db'])])).toBeNull();
    expect(await send([...base, member(3)])).toMatchObject({ reason: 'UnmanagedVm' });
    expect(listGroups()).toEqual(LAST_GROUPS);
    world.managed = [VM_ID];
    expect(await send([...base, member(3)])).toBeNull();
    expect(listGroups()).toEqual([]);
  });

  it('keeps its groups during the hold of a second restore that adopts it', async () => {
    const { world, send, restore, getModel, listGroups } = await setUp(network, base);
    await send([...base, member(4)]);
    await restore('r2');
    world.managed = [VM_ID];
    await send([...base, group('old', 'ee'), member(3), member(5, ['db'])]);
    expect(listGroups()).toEqual(LAST_GROUPS);
    expect(getModel().getGroups()).toMatchObject([{ id: 'old' }]);
  });

  it('is an ordinary VM once the cluster has confirmed it on the node', async () => {
    const { world, send, restart, listGroups } = await setUp(network, base);
    world.managed = [VM_ID];
    await send([...base, member(3)]);
    world.managed = [];
    await restart();
    await send([...base, member(3)]);
    await send([]);
    expect(listGroups()).toEqual(['blocked']);
  });

  it('loses the network when it stops', async () => {
    const { world, send, getModel } = await setUp(network, base);
    await send([]);
    world.ports = [];
    await send([]);
    expect([getModel().getOverlay(), getModel().findMembers('mac', member(3).mac)]).toEqual([null, []]);
  });

  it.each([
    { taken: 'IP address', entry: { ...member(5), address: member(3).address } },
    { taken: 'MAC address', entry: { ...member(5), mac: member(3).mac } },
    { taken: "project's name", entry: project('p2') },
  ])('is blocked when its $taken gets another owner', async ({ entry }) => {
    const { send, listGroups } = await setUp(network, base);
    await send([...base, member(4)]);
    expect(listGroups()).toEqual(LAST_GROUPS);
    await send([...base, entry]);
    expect(listGroups()).toEqual(['blocked']);
  });
});

it('keeps the addresses that the rules admit on a bridge that the cluster has removed from the node', async () => {
  const { send, getModel } = await setUp('lan+default', []);
  await send([]);
  expect(getModel().findMembers('selector', 'ad')).toEqual([member(4, ['ad'])]);
});

it('keeps a removed overlay network without other nodes, until another network needs its VNI', async () => {
  const { send, getModel } = await setUp('lab', [OVERLAY]);
  await send([]);
  expect(getModel().getOverlay()).toEqual({ ...OVERLAY, nodeIndexes: [1] });
  await send([{ ...OVERLAY, name: 'other' }], 'other');
  await send([]);
  expect(getModel().getOverlay()).toBeNull();
});

it('does not resolve the name of another VM to an unmanaged VM', async () => {
  const { send, getModel } = await setUp('lab', [OVERLAY]);
  await send([OVERLAY, { ...member(5), vm: 'vm-3' }]);
  expect(getModel().findMembers('mac', member(3).mac)).toMatchObject([{ vm: 'unmanaged-33333333' }]);
});
