/** The checks of the firewall with real packets. They do not use Vitest, so that they can also run in a QEMU guest. */
import assert from 'node:assert/strict';
import { randomUUID } from 'node:crypto';
import { PROXY_SOURCE } from '@quorate/core/compute/connection-explanation';
import { explainConnection } from '@quorate/core/compute/explain-connection';
import { DEFAULT_NETWORK } from '@quorate/core/compute/network';
import { compileFilter } from '@quorate/core/compute/network-rules';
import { getIpv6Cidr } from '@quorate/core/compute/overlay';
import { getProxyAddress } from '@quorate/core/compute/overlay-addresses';
import type { GroupDefinition } from '@quorate/core/compute/security-groups';
import { type Direction, parseSecurityRule } from '@quorate/core/compute/security-rules';
import { getUplinkAddress, HOST_ADDRESS } from '../../layout';
import { ROUTER_ADDRESS, setTestGroups, type TestNetwork } from '../../testing/test-network';
import { ALLOWED_PORT, expectNoForgedConnection, expectNoForgedOrigin, expectRefused } from './forged-connections';
import { buildFrames } from './frames';
import { ECHO_PORTS, type Probe, startTraffic, type Traffic } from './traffic';

const project = 'default';
const DENIED_HOST = '192.0.2.253';
const METADATA_HOST = '169.254.169.254';
const PROTECTED = [{ service: 'api', hosts: ['192.0.2.1', ROUTER_ADDRESS], ports: [8_080] }];
const NETWORK_RULES = {
  allow: ['192.0.2.1', `${ROUTER_ADDRESS}:8080`, `${DENIED_HOST}:81`, METADATA_HOST],
  deny: [DENIED_HOST],
};
const SERVICES = [
  ...ECHO_PORTS.map((port) => ({ protocol: 'tcp', port }) as const),
  { protocol: 'udp', port: 81 },
  { protocol: 'icmp', port: undefined },
] as const;

type Endpoint = Traffic & { readonly mac: string; readonly address: string };

const defineGroup = (selector: string, rules: Partial<Record<Direction, string[]>>): GroupDefinition => {
  const parse = (direction: Direction) => rules[direction]?.map((text) => parseSecurityRule(text, direction)) ?? null;
  return { name: randomUUID(), project, spec: { selector, inbound: parse('inbound'), outbound: parse('outbound') } };
};

/** Connects the guests web and db to host 1, and the guest remote to host 2. Each has its name as the label `app`. */
export const setUpFirewall = async (network: TestNetwork) => {
  const { overlay, lan } = network;
  overlay.ipv6Cidr = getIpv6Cidr(DEFAULT_NETWORK);
  const addGuest = async (name: string, hostIndex: number) => {
    const guest = await network.addGuest(name, hostIndex);
    const nics = [{ ...guest.port, network: DEFAULT_NETWORK, securityGroups: undefined, antiSpoofing: undefined }];
    return { ...guest, project, labels: { app: name }, nics, warning: null };
  };
  const vms = await Promise.all([addGuest('web', 1), addGuest('db', 1), addGuest('remote', 2)]);
  overlay.rules = NETWORK_RULES;
  for (const index of [1, 2]) network.host(index).state.protectedEndpoints = PROTECTED;
  await network.apply();
  await lan.sh(`ip address add ${DENIED_HOST}/32 dev lan; ip address add ${METADATA_HOST}/32 dev lan`);
  const start = async (vm: (typeof vms)[number]) => ({ ...vm, ...(await startTraffic(vm, [vm.address, vm.ipv6])) });
  const enterProxy = `nsenter --net --target ${await network.host(2).getPid('proxy-1')}`;
  const [web, db, remote, proxy, host] = await Promise.all([
    start(vms[0]),
    start(vms[1]),
    start(vms[2]),
    startTraffic(network.host(2), [getProxyAddress(1, 2)], enterProxy),
    startTraffic(network.host(1), ['192.0.2.1', HOST_ADDRESS]),
    startTraffic(lan, [ROUTER_ADDRESS, DENIED_HOST, METADATA_HOST]),
  ]);
  const setGroups = (...groups: GroupDefinition[]): Promise<void> => {
    setTestGroups(overlay, groups, vms);
    return network.apply();
  };
  await expectPorts(web, remote.address, { 80: true });
  return { network, web, db, remote, proxy, host, setGroups };
};
export type FirewallFixture = Awaited<ReturnType<typeof setUpFirewall>>;

/** Asserts which TCP ports are reachable. */
const expectPorts = async (from: Traffic, address: string, ports: Record<number, boolean>): Promise<void> => {
  const probes = Object.entries(ports).map(
    ([port, isExpected]): Probe => ({ protocol: 'tcp', address, port: Number(port), isExpected }),
  );
  assert.deepEqual(await from.probe(probes), Object.values(ports));
};

/** Sends all frames, and asserts which kinds arrive. */
const expectFrames = async (from: Endpoint, to: Endpoint, kinds: (keyof ReturnType<typeof buildFrames>)[]) => {
  const frames = buildFrames(from, to);
  await to.startCapture();
  await from.sendFrames(Object.values(frames).flatMap((list) => list.map(({ hex }) => hex)));
  assert.deepEqual(
    await to.readFrames('IPv4'),
    kinds.flatMap((kind) => frames[kind].map(({ name }) => name)),
  );
};

const checkExplain = async ({ web, db, remote, proxy, setGroups }: FirewallFixture): Promise<void> => {
  const groups = [
    defineGroup('app=db', { inbound: ['tcp:80 from app=web', 'udp:80-81,81 from app=remote', 'tcp:8080 from proxy'] }),
    defineGroup('app!=web', { inbound: ['icmp from network', `tcp:81 from ${web.ipv6}`] }),
    defineGroup('app=db', { outbound: ['tcp:81 to any', 'udp to 192.0.2.0/24', 'icmp to app=remote'] }),
  ];
  await setGroups(...groups);
  const vms = [web, db, remote];
  const cluster = {
    vms,
    groups,
    balancers: [],
    filter: compileFilter(PROTECTED, [{ network: 'default', ...NETWORK_RULES }]),
  };
  const others = [
    ROUTER_ADDRESS,
    DENIED_HOST,
    METADATA_HOST,
    HOST_ADDRESS,
    '192.0.2.1',
    '10.92.0.1',
    getProxyAddress(1, 2),
  ];
  const compare = async (from: string, traffic: Traffic, addresses: readonly string[]) => {
    const probes = addresses.flatMap((address) =>
      SERVICES.map((service) => {
        const { isAllowed } = explainConnection({ from, to: address, ...service }, cluster);
        return { ...service, from, address, isExpected: isAllowed };
      }),
    );
    const results = await traffic.probe(probes);
    return probes.filter(({ isExpected }, index) => results[index] !== isExpected);
  };
  const getNeighbors = (vm: unknown) => vms.flatMap((other) => (other === vm ? [] : [other.address, other.ipv6]));
  const differences = await Promise.all([
    ...vms.map((vm) => compare(vm.name, vm, [...getNeighbors(vm), ...others])),
    compare(
      PROXY_SOURCE,
      proxy,
      vms.map(({ address }) => address),
    ),
  ]);
  assert.deepEqual(differences.flat(), []);
  // The kernel and the explanation share the resolved rules, so some results are also stated here.
  await Promise.all([
    expectPorts(web, db.address, { 80: true, 81: false, 8080: false }),
    expectPorts(proxy, db.address, { 80: false, 8080: true }),
    expectPorts(remote, '192.0.2.1', { 80: true, 8080: false }),
    expectPorts(db, ROUTER_ADDRESS, { 80: false, 81: true }),
  ]);
  assert.equal(await db.discover(db.mac), db.address);
  assert.ok((await db.sh('getent ahostsv4 web')).includes(web.address));
};

const checkRoutes = async ({ network, web, db, host, setGroups }: FirewallFixture): Promise<void> => {
  await setGroups(defineGroup('app=db', { inbound: ['tcp:80 from any'] }));
  await web.sh(`ip route add ${db.address} via 10.92.0.1`);
  await expectPorts(web, db.address, { 81: false });
  await web.sh(`ip route delete ${db.address}; ip route flush cache`);
  // Even with routes all the way, a connection from outside does not enter the network.
  await network.host(1).sh(`ip route add ${web.address} via 169.254.92.2`);
  await network.host(1).shIn('transit', `ip route add ${web.address} via ${getUplinkAddress(1)}`);
  await expectPorts(host, web.address, { 80: false });
};

const checkChanges = async ({ network, web, db, setGroups }: FirewallFixture): Promise<void> => {
  const allow = (port: number) =>
    setGroups(defineGroup('app=db', { inbound: ['udp:80 from app=web', `tcp:${port} from any`] }));
  await allow(80);
  await web.startLoad(db.address);
  for (const port of [81, 80, 8_080, 81]) await allow(port);
  const { opened, ...errors } = await web.stopLoad();
  assert.ok(opened > 0);
  assert.deepEqual(errors, { lost: 0, leaked: 0 });
  await expectPorts(web, db.address, { 80: false, 81: true });

  const { members } = network.overlay;
  network.overlay.members = members.filter(({ mac }) => mac !== db.mac);
  await setGroups();
  await expectPorts(web, db.address, { 81: false });
  const listConnections = () => network.host(1).shIn('network-1', `conntrack --dump --orig-dst ${db.address} -p tcp`);
  assert.notEqual(await listConnections(), '');
  network.overlay.members.push({ vm: 'successor', mac: '52:54:00:00:01:99', address: db.address, selectors: [] });
  await network.apply();
  assert.equal(await listConnections(), '');
  network.overlay.members = members;
};

/** A pass loads the filters of the remaining ports before it takes the device of a removed port off the bridge. */
const checkUnlistedPort = async ({ network, web, setGroups }: FirewallFixture): Promise<void> => {
  await setGroups();
  const host = network.host(1);
  // The service does not delete a device whose name also exists in the proxy's namespace.
  const addDevice = `ip link add extra up type veth peer name extra netns ${await host.getPid('network-1')}`;
  const chain = 'chain count { type filter hook prerouting priority -400; iifname extra ip protocol icmp counter; }';
  await host.shIn('proxy-1', `${addDevice}; nft 'table ip observer { ${chain}; }'`);
  await host.shIn('network-1', 'ip link set extra up master br0');
  await web.sh('ping -b -c 5 -i 0.05 -W 0.05 10.92.255.255 || true');
  const counters = await host.shIn('proxy-1', 'nft list table ip observer; nft delete table ip observer');
  await host.shIn('proxy-1', 'ip link delete extra');
  assert.match(counters, /counter packets 0 /);
};

const checkLabels = async ({ network, web, db, remote, setGroups }: FirewallFixture): Promise<void> => {
  const group = defineGroup('app=db', { inbound: ['tcp:80 from app=web', 'tcp:81 from app=web'] });
  const listRules = () => network.host(1).shIn('network-1', 'nft --handle list chain bridge quorate_filter inbound_0');
  await setGroups(group);
  const rules = await listRules();
  assert.equal(new Set(rules.match(/@\w+/g)).size, 2);
  for (const app of ['web', 'remote']) {
    setTestGroups(network.overlay, [group], [web, db, { ...remote, labels: { app } }]);
    await network.apply();
    for (const address of [db.address, db.ipv6]) await expectPorts(remote, address, { 80: app === 'web' });
    await expectPorts(web, db.address, { 80: true });
  }
  assert.equal(await listRules(), rules);
};

/** Waits until the service has restored a rule, which it must do without a call of `check`. */
const waitForRule = (sh: (script: string) => Promise<string>) =>
  sh(`timeout 100 sh -c 'until nft list ruleset | grep -q "chain inbound_0"; do sleep 0.2; done'`);

const checkMigration = async ({ network, web, db, setGroups }: FirewallFixture): Promise<void> => {
  await setGroups();
  assert.ok(await web.useConnection(db.address));
  await setGroups(defineGroup('app=db', { inbound: [], outbound: ['icmp to any'] }));
  const nic = { vni: network.overlay.vni, mac: db.mac };
  for (const [source, target] of [
    [1, 2],
    [2, 1],
  ] as const) {
    const connections = await network.host(source).call('exportConnections', nic);
    await network.host(target).call('importConnections', { ...nic, connections });
    await db.migrate(target);
    assert.ok(await web.useConnection(db.address));
    await expectPorts(web, db.address, { 80: false });
  }
};

const checkDrift = async ({ network, web, db, setGroups }: FirewallFixture): Promise<void> => {
  await setGroups(defineGroup('app=db', { inbound: ['tcp:80 from any'] }));
  for (const command of ['insert rule bridge quorate_filter inbound_0 accept', 'flush ruleset']) {
    await network.host(1).shIn('network-1', `nft ${command}`);
    await network.host(1).call('check', null);
    await expectPorts(web, db.address, { 80: true, 81: false });
  }
  await setGroups(defineGroup('app=db', { inbound: ['tcp:80 from app=web'] }));
  await network.host(1).shIn('network-1', 'nft flush ruleset');
  await waitForRule((script) => network.host(1).shIn('network-1', script));
  await expectPorts(web, db.address, { 80: true, 81: false });
};

const checkAllowedAddresses = async ({ network, web, db, remote, setGroups }: FirewallFixture): Promise<void> => {
  const floating = '10.92.200.1';
  const routed = '10.50.0.5';
  const setAddresses = (floatingAddresses: string[], routedRanges: { first: string; last: string }[]) => {
    // The guest `web` may hold the addresses too, and has no groups.
    for (const { port } of [db, web]) Object.assign(port, { floatingAddresses, routedRanges });
  };
  const changeAddresses = (command: string) =>
    db.sh(`for address in ${floating} ${routed}; do ip address ${command} $address/32 dev eth0; done`);
  setAddresses([floating], [{ first: routed, last: routed }]);
  await changeAddresses('add');
  try {
    await setGroups(defineGroup('app=db', { inbound: [`udp:${ALLOWED_PORT} from app!=db`], outbound: [] }));
    for (const client of [web, remote])
      for (const address of [floating, routed]) await expectNoForgedConnection({ client, holder: db, address });
    // The replies to the holder's own connections need no inbound rule.
    await setGroups(defineGroup('app=db', { inbound: [], outbound: ['icmp to any'] }));
    await db.sh(`ping -c 1 -w 15 -I ${floating} ${remote.address}`);
  } finally {
    await changeAddresses('delete');
    setAddresses([], []);
    await network.apply();
  }
};

/** Creates the bridge `office` on host 1, or replaces it. Of its three guests, only `plain` is not filtered. */
const setUpHostBridge = async (network: TestNetwork) => {
  const node = network.host(1);
  await node.sh(`for name in office tap2 tap3 tap4; do ip link delete $name || true; done
    ip link add office up address 02:00:00:00:07:01 type bridge; ip address add 10.7.0.1/24 dev office`);
  const addGuest = async (number: number) => {
    const nic = { tap: `tap${number}`, mac: `52:54:00:00:07:0${number}`, address: `10.7.0.${number}`, forwards: [] };
    const guest = await network.lan.createChild();
    await guest.sh(`ip link add eth0 up address ${nic.mac} type veth peer name ${nic.tap} netns ${node.pid}
      ip address add ${nic.address}/24 dev eth0; ip route add default via 10.7.0.1`);
    await node.sh(`ip link set ${nic.tap} up master office`);
    return { ...nic, sh: guest.sh, ...(await startTraffic(guest, [nic.address])) };
  };
  const [filtered, plain, neighbor] = await Promise.all([addGuest(2), addGuest(3), addGuest(4)]);
  const nics = Object.entries({ filtered, neighbor }).map(
    ([vm, guest]) => ({ ...guest, vm, securityGroups: true, antiSpoofing: true }) as const,
  );
  const bridge = { ...DEFAULT_NETWORK, type: 'bridge' as const };
  const vms = nics.map((nic) => ({ project, labels: { app: nic.vm }, nics: [{ ...nic, network: bridge }] }));
  const members = nics.map(({ vm, mac, address }) => ({ vm, mac, address, selectors: [] }));
  const office = { name: 'office', cidr: null, ipv6Cidr: null, balancers: [], members, groups: [] };
  network.bridges.set('office+default', office);
  const setGroups = (...groups: GroupDefinition[]): Promise<void> => {
    setTestGroups(office, groups, vms);
    return network.apply();
  };
  const removePorts = (): Promise<void> => {
    node.state.ports = node.state.ports.filter((port) => port.network !== 'office+default');
    return network.apply();
  };
  await removePorts();
  node.state.ports.push(...nics.map((nic) => ({ ...nic, vmId: randomUUID(), network: 'office+default' })));
  return { node, office, filtered, plain, neighbor, setGroups, removePorts };
};

const checkHostBridge = async ({ network, host }: FirewallFixture): Promise<void> => {
  const { node, office, filtered, plain, setGroups, removePorts } = await setUpHostBridge(network);
  await setGroups(defineGroup('', { inbound: ['tcp:80 from 10.7.0.0/24'], outbound: ['tcp:81 to any'] }));
  for (const from of [plain, host]) await expectPorts(from, filtered.address, { 80: true, 81: false });
  for (const to of [plain, node]) await expectPorts(filtered, to.address, { 80: false, 81: true });
  await node.sh('nft flush ruleset');
  await waitForRule(node.sh);
  await expectPorts(plain, filtered.address, { 80: true, 81: false });
  // The NIC gets no rules from an entry of another VM with its MAC address.
  const listed = office.members;
  office.members = listed.map((member) => ({ ...member, shortId: 'other' }));
  await network.apply();
  await expectPorts(plain, filtered.address, { 80: false });
  office.members = listed;
  await setGroups();
  await expectFrames(filtered, plain, ['valid']);
  await expectFrames(plain, filtered, ['forged', 'overlayOnly', 'valid']);
  await removePorts();
  assert.doesNotMatch(await node.sh('nft list tables'), /quorate_filter/);
};

const checkBridgeConnections = async ({ network, web }: FirewallFixture): Promise<void> => {
  const { node, filtered, plain, neighbor, setGroups, removePorts } = await setUpHostBridge(network);
  const pair = { client: plain, holder: filtered, address: filtered.address };
  const inbound = [`udp:${ALLOWED_PORT} from any`];
  // The neighbor's port accepts the flooded packets, which must not count for any other port.
  await setGroups(defineGroup('app=filtered', { inbound, outbound: [] }));
  await expectNoForgedConnection(pair);
  await setGroups(defineGroup('app=filtered', { inbound }));
  await expectNoForgedOrigin(pair);

  const useConnections = async () => {
    for (const peer of [plain, neighbor]) {
      assert.ok(await filtered.useConnection(peer.address));
      assert.ok(await peer.useConnection(filtered.address));
    }
  };
  await setGroups();
  await useConnections();
  const rules = ['tcp:80', 'udp:81-82', 'icmp'];
  const peers = '10.7.0.0/24';
  await setGroups(
    defineGroup('', {
      inbound: rules.map((rule) => `${rule} from ${peers}`),
      outbound: rules.map((rule) => `${rule} to ${peers}`),
    }),
  );
  await useConnections();
  // The target of a migration has no tracked connections either.
  await node.sh('conntrack --flush');
  await useConnections();
  // The guest `web` connects through the host's NAT.
  await node.sh('echo 1 >/proc/sys/net/ipv4/conf/office/forwarding');
  network.overlay.rules = { ...NETWORK_RULES, allow: [peers] };
  await network.apply();
  await expectPorts(web, filtered.address, { 80: true, 81: false });
  network.overlay.rules = NETWORK_RULES;
  for (const [from, { address }] of [
    [filtered, neighbor],
    [filtered, plain],
    [plain, filtered],
  ] as const) {
    const probes = (['udp', 'icmp'] as const).map((protocol) => ({ protocol, address, port: 81, isExpected: true }));
    assert.deepEqual(await from.probe(probes), [true, true]);
  }
  await setGroups(
    defineGroup('app=filtered', { inbound: [], outbound: ['udp to any'] }),
    defineGroup('app=neighbor', { inbound: ['udp from any'], outbound: [] }),
  );
  await expectRefused(filtered, neighbor.address);
  await removePorts();
};

/** The checks by title. They can run in any order on one fixture. */
export const FIREWALL_CHECKS: Readonly<Record<string, (fixture: FirewallFixture) => Promise<void>>> = {
  'drops forged frames': async ({ web, db, setGroups }) => {
    await setGroups();
    await expectFrames(web, db, ['overlayOnly', 'valid']);
  },
  'allows exactly the connections that network explain allows': checkExplain,
  'cannot be bypassed with routes': checkRoutes,
  'changes rules without dropping allowed packets, blocks unknown NICs, and forgets the connections of a reused address':
    checkChanges,
  'sends nothing to a device whose port was removed': checkUnlistedPort,
  'changes only the elements of a set when a VM gets or loses a label': checkLabels,
  'keeps established connections when a guest migrates and returns': checkMigration,
  'does not let guests forge a connection through a floating or routed address': checkAllowedAddresses,
  'restores rules that another program has changed': checkDrift,
  'filters only the selected NICs on a host bridge': checkHostBridge,
  'allows replies on a host bridge, but no forged connections': checkBridgeConnections,
};
