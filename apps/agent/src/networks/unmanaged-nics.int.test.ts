/**
 * Tests with real packets what a node enforces for a VM that the cluster does not adopt after a restore. The agent
 * drives a real network service, and the test takes the place of the replica. A guest is a network namespace.
 */
// @module-tag extended
import { randomUUID } from 'node:crypto';
import { join } from 'node:path';
import { NodeNetworkConfigSchema } from '@quorate/core/config/node-network-schema';
import { networkCalls, networkRequests } from '@quorate/core/networks/network-calls';
import { isBridgeId, PEERS_ID, type StateEntry, toShortVmId } from '@quorate/core/networks/network-state';
import { testPath } from '@quorate/etcd/testing/etcd-binary';
import { systemClock } from '@quorate/kit/clock';
import { startTraffic } from '@quorate/network/firewall/testing/traffic';
import { SOCKET_NAME } from '@quorate/network/protocol';
import { createSnapshot } from '@quorate/network/state/snapshot';
import { findSkipReason } from '@quorate/network/testing/namespaces';
import { startTestNetwork, type TestNetwork } from '@quorate/network/testing/test-network';
import { createTestLauncher } from '@quorate/qemu/testing/installed';
import { beforeEach, describe, expect, it, onTestFinished } from 'vitest';
import { linkInMemory } from '../testing/link-in-memory';
import { signal } from '../testing/test-node';
import { openNicFiles } from './nic-files';
import { startNetworkService } from './service';

type Guest = Awaited<ReturnType<typeof addGuest>>;
type GuestOptions = {
  readonly networkId: string;
  readonly number: number;
  readonly address?: string;
  /** False for a NIC on a bridge that has only anti-spoofing. */
  readonly securityGroups?: boolean;
};

const DB = 'db';
const CLIENT = 'c1';
const allowTcp = (port: number) => ({ protocol: 'tcp' as const, ports: [{ first: port, last: port }], peers: [] });
const DB_GROUP: StateEntry = {
  type: 'group',
  id: 'db',
  selector: DB,
  inbound: [{ ...allowTcp(80), selector: CLIENT }],
  outbound: [{ ...allowTcp(81), peers: ['0.0.0.0/0'] }],
};
/** The backup has an earlier version of the group, which restricts nothing. */
const RESTORED_GROUP: StateEntry = { ...DB_GROUP, inbound: null, outbound: null };
const NEW_VM = { type: 'member' as const, vm: 'new', shortId: '99999999', mac: '52:54:00:00:00:99', selectors: [] };
const skipReason = findSkipReason();

const getAgentDir = (network: TestNetwork): string => join(network.host(1).dir, 'node');

/** Creates a guest with echo servers. The next agent finds its NIC file, as it does for a running VM. */
const addGuest = async (network: TestNetwork, options: GuestOptions) => {
  const { networkId, number, address = `10.92.0.${number}`, securityGroups = true } = options;
  const host = network.host(1);
  const vmId = randomUUID();
  const tap = `tap${number}`;
  const mac = `52:54:00:00:00:${number}`;
  const namespace = await network.lan.createChild();
  await namespace.sh(`ip link add eth0 up address ${mac} mtu 1370 type veth peer name ${tap} netns ${host.pid}
    ip address add ${address}/16 dev eth0`);
  if (isBridgeId(networkId)) await host.sh(`ip link set ${tap} up master office`);
  const filters = isBridgeId(networkId) ? { securityGroups, antiSpoofing: true } : {};
  const nicFiles = await openNicFiles(join(getAgentDir(network), 'networks/nics'));
  nicFiles.update(vmId, { ports: [{ vmId, tap, mac, address, network: networkId, forwards: [], ...filters }] });
  const member = { type: 'member' as const, vm: `vm-${number}`, shortId: toShortVmId(vmId), mac, address };
  const toEntry = (...selectors: string[]): StateEntry => ({ ...member, selectors });
  return { ...(await startTraffic(namespace, [address])), sh: namespace.sh, vmId, mac, address, toEntry };
};

/** Starts the agent's network component. The cluster confirms only the VMs in `managedIds` on the node. */
const startAgent = async (network: TestNetwork, managedIds: readonly string[]) => {
  let skippedMs = 0;
  const clock = { ...systemClock, monotonic: () => systemClock.monotonic() + skippedMs };
  const { context, links, node, close } = linkInMemory({ dir: getAgentDir(network), clock });
  onTestFinished(close);
  links.handle(networkRequests.managedVms, async () => ({ ids: [...managedIds] }));
  await startNetworkService(context, {
    config: { forward_address: '0.0.0.0', forward_ports: '18000-18099', network: NodeNetworkConfigSchema.parse({}) },
    location: { socketPath: join(network.host(1).dir, 'run', SOCKET_NAME), commandPrefix: [] },
    launcher: await createTestLauncher(testPath()),
    listRunningVms: () => [],
  });
  const skipTime = (ms: number): void => {
    skippedMs += ms;
  };
  return { links, node, close, skipTime };
};

/** Opens new TCP connections, and expects a response on exactly the ports in `open`. */
const expectOpenPorts = async (from: Guest, to: Guest, open: readonly number[]): Promise<void> => {
  const ports = [80, 81];
  const results = await from.probe(
    ports.map((port) => ({ protocol: 'tcp', address: to.address, port, isExpected: open.includes(port) })),
  );
  const responding = ports.filter((_, index) => results[index]);
  expect(responding, `open ports from ${from.address} to ${to.address}`).toEqual(open);
};

/** Starts a node with three guests, and restores a backup that lacks `db`. The hold has ended when this resolves. */
const startRestoredNode = async (networkId: string, { securityGroups = true } = {}) => {
  const network = await startTestNetwork({ hostCount: 1 });
  onTestFinished(network.stop);
  await network.host(1).sh('ip link add office up type bridge');
  const db = await addGuest(network, { networkId, number: 11, securityGroups });
  const client = await addGuest(network, { networkId, number: 12 });
  const other = await addGuest(network, { networkId, number: 13 });
  const managedIds = [client.vmId, other.vmId];
  let agent = await startAgent(network, managedIds);
  const { members: _members, groups: _groups, balancers: _balancers, ...overlay } = network.overlay;
  const base: StateEntry[] = isBridgeId(networkId) ? [] : [{ type: 'overlay', ...overlay }];
  let cluster: { generation: number; hold?: string } = { generation: 1 };
  let revision = 0;
  const sendState = async (id: string, put: StateEntry[]): Promise<void> => {
    revision += 1;
    const { digest } = createSnapshot(put);
    const version = { clusterId: 'test', ...cluster, revision: String(revision), digest, nodeIndex: 1 };
    const update = { network: id, sender: 'replica', base: null, version, put, remove: [], isLast: true };
    const call = () => agent.links.call({ node: agent.node, call: networkCalls.state }, update, { signal });
    await expect.poll(call).toMatchObject({ isEnforced: true });
  };
  /** Sends the network's members and groups, and waits until the node enforces them. */
  const send = async (entries: readonly StateEntry[]): Promise<void> => {
    await sendState(PEERS_ID, [{ type: 'peer', ...network.host(1).peer }]);
    await sendState(networkId, [...base, ...entries]);
  };
  const restartAgent = async (): Promise<void> => {
    await agent.close();
    agent = await startAgent(network, managedIds);
  };

  const known = [client.toEntry(CLIENT), other.toEntry()];
  await send([DB_GROUP, db.toEntry(DB), ...known]);
  await expectOpenPorts(client, db, securityGroups ? [80] : [80, 81]);
  const restored = [RESTORED_GROUP, ...known];
  cluster = { generation: 2, hold: 'restore-1' };
  await send(restored);
  // Every NIC that the state lacks stays connected for the first 30 seconds.
  agent.skipTime(60_000);
  cluster = { generation: 2 };
  await send(restored);
  return { network, db, client, other, restored, send, restartAgent };
};

beforeEach(({ skip }) => skip(skipReason !== null, skipReason ?? ''));

describe.each([
  { type: 'an overlay', networkId: 'default' },
  { type: 'a bridge', networkId: 'office+default' },
])('an unmanaged VM in $type network', ({ networkId }) => {
  it('keeps its security groups after the hold has ended, and after a restart of the agent', async () => {
    const { db, client, other, send, restartAgent } = await startRestoredNode(networkId);
    await expectOpenPorts(client, db, [80]);
    await expectOpenPorts(other, db, []);
    await expectOpenPorts(db, other, [81]);

    await restartAgent();
    // The kernel keeps its rules without an agent. Moving the label shows that the new agent has applied a state.
    await send([RESTORED_GROUP, client.toEntry(), other.toEntry(CLIENT)]);
    await expectOpenPorts(other, db, [80]);
    await expectOpenPorts(client, db, []);
    await expectOpenPorts(db, other, [81]);
  });

  it('is blocked when another VM gets its IP address, and no longer claims that address', async () => {
    const { network, db, client, other, restored, send, restartAgent } = await startRestoredNode(networkId);
    await expectOpenPorts(client, db, [80]);
    await expectOpenPorts(db, other, [81]);

    // The new owner has not started yet, so only the unmanaged VM could respond.
    await send([...restored, { ...NEW_VM, address: db.address }]);
    await expectOpenPorts(client, db, []);
    await expectOpenPorts(db, other, []);
    await client.sh('ip neighbor flush all');
    await expectOpenPorts(client, db, []);
    expect(await client.sh(`ip neighbor show ${db.address}`)).not.toContain(db.mac);

    const runningOwner = await addGuest(network, { networkId, number: 14, address: db.address });
    await restartAgent();
    await send([...restored, runningOwner.toEntry()]);
    await expectOpenPorts(db, other, []);
    await expectOpenPorts(client, runningOwner, [80, 81]);
  });
});

it('blocks an unmanaged NIC on a bridge that has only anti-spoofing while its address has another owner', async () => {
  const { db, client, restored, send } = await startRestoredNode('office+default', { securityGroups: false });
  for (const taken of [{ address: db.address }, { address: null, mac: db.mac }]) {
    await send([...restored, { ...NEW_VM, ...taken }]);
    await expectOpenPorts(client, db, []);
    await expectOpenPorts(db, client, []);
    await send(restored);
    await expectOpenPorts(client, db, [80, 81]);
  }
});
