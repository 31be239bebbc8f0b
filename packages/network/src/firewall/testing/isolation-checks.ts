/** The checks of isolated VMs, and of the protection of the hosts. */
import assert from 'node:assert/strict';
import { ALL_ADDRESSES, type ClusterHost } from '@quorate/core/networks/host-list';
import { getProxyAddress } from '@quorate/core/networks/overlay-addresses';
import type { Forward } from '@quorate/core/vms/forward';
import { ROUTER_ADDRESS } from '../../testing/test-network';
import { defineGroup, expectPorts, type FirewallFixture, NETWORK_RULES } from './fixture';
import { buildFrames } from './frames';
import { startTraffic, type Traffic } from './traffic';

const BALANCER = '10.92.0.100';
const toHex = (text: string): string => Buffer.from(text).toString('hex');

/** Asserts that TCP, UDP and ping all reach the addresses, or that none of them does. */
const expectReach = async (from: Traffic, addresses: readonly string[], isExpected: boolean): Promise<void> => {
  const probes = addresses.flatMap((address) =>
    (['tcp', 'udp', 'icmp'] as const).map((protocol) => ({ protocol, address, port: 80, isExpected })),
  );
  const results = await from.probe(probes);
  assert.deepEqual(
    probes.filter((_, index) => results[index] !== isExpected),
    [],
  );
};

const expectService = async (from: Traffic, target: `${'tcp' | 'udp'} ${string}:${number}`, isExpected: boolean) => {
  const [protocol, address = '', port] = target.split(/[ :]/);
  const probe = { protocol: protocol as 'tcp' | 'udp', address, port: Number(port), isExpected };
  assert.deepEqual(await from.probe([probe]), [isExpected], target);
};

/** The guest `db` is the copy. Its security group allows everything. */
export const checkIsolation = async (fixture: FirewallFixture): Promise<void> => {
  const { network, web, db, remote, proxy, lan, setGroups } = fixture;
  const backends = [{ vm: 'web', address: web.address, port: 80 }];
  const balancer = { id: 'shop', name: 'shop', address: BALANCER, port: 80, ownerIndex: 1, backends };
  network.overlay.balancers = [{ ...balancer, published: { port: 30_080, allowedSources: [] } }];
  const forwards: Forward[] = [
    { protocol: 'tcp', hostPort: 30_081, guestPort: 81 },
    { protocol: 'udp', hostPort: 30_081, guestPort: 81 },
  ];
  db.port.forwards = forwards;
  await setGroups(defineGroup('app=db', { inbound: ['any from any'], outbound: ['any to any'] }));
  const neighbors = [web, remote].flatMap(({ address, ipv6 }) => [address, ipv6]);
  const outside = [ROUTER_ADDRESS, '192.0.2.1'];
  const expectBalancer = async (isExpected: boolean) => {
    await expectPorts(db, BALANCER, { 80: isExpected });
    await expectPorts(db, '192.0.2.1', { 30080: isExpected });
  };
  const expectIsolated = async () => {
    await expectPorts(proxy, db.address, { 80: true });
    assert.equal(await db.discover(db.mac), db.address);
    await expectReach(db, [...neighbors, ...outside], false);
    for (const from of [web, remote]) await expectReach(from, [db.address, db.ipv6], false);
    await expectBalancer(false);
    await expectPorts(db, getProxyAddress(1, 2), { 80: false });
  };
  /** Returns the error code of a query, or `resolved`. */
  const query = (server: string, timeoutMs = 15_000) =>
    db.sh(`'${process.execPath}' -e "const resolver = new dns.Resolver({ tries: 1, timeout: ${timeoutMs} });
      resolver.setServers(['${server}']); resolver.resolve4('web', (error) => console.log(error?.code ?? 'resolved'))"`);
  const gatewayIpv6 = network.overlay.ipv6Cidr.replace('::/64', ':51:ff:fe00:1');

  try {
    await expectReach(db, [...neighbors, ...outside], true);
    await expectBalancer(true);
    assert.equal(await query('10.92.0.2'), 'resolved');
    assert.equal(await query(gatewayIpv6), 'resolved');
    const connections = [
      [db, web.address],
      [db, ROUTER_ADDRESS],
      [remote, db.address],
    ] as const;
    for (const [from, to] of connections) assert.ok(await from.useConnection(to));

    db.port.isIsolated = true;
    await network.apply();
    for (const [from, to] of connections) assert.equal(await from.useConnectionLastTime(to), false);
    await expectIsolated();
    assert.equal(await query('10.92.0.2'), 'ECONNREFUSED');
    assert.equal(await query(gatewayIpv6, 500), 'ETIMEOUT');
    for (const protocol of ['tcp', 'udp'] as const) await expectService(lan, `${protocol} 192.0.2.1:30081`, true);

    // The gateway does not route between the copy and other guests either.
    await db.sh(`ip route add ${web.address} via 10.92.0.1`);
    await web.sh(`ip route add ${db.address} via 10.92.0.1`);
    await expectReach(db, [web.address], false);
    await expectReach(web, [db.address], false);
    await db.sh(`ip route delete ${web.address}`);
    await web.sh(`ip route delete ${db.address}`);

    for (const [receiver, sender] of [
      [web, remote],
      [remote, web],
    ] as const) {
      const broadcasts = Object.values(buildFrames(db, receiver)).flatMap((frames) => frames.map(({ hex }) => hex));
      const multicasts = broadcasts.map((hex) => hex.replace('ffffffffffff', '01005e000012'));
      const last = buildFrames(sender, receiver).valid.at(-1)?.hex.replace(toHex('IPv4'), toHex('last')) ?? '';
      await receiver.startCapture();
      await db.sendFrames([...broadcasts, ...multicasts]);
      await sender.sendFrames([last]);
      assert.deepEqual(await receiver.readFrames('last'), ['last']);
    }

    await network.host(1).killService();
    await network.host(1).shIn('network-1', 'nft flush ruleset');
    await network.host(1).startService();
    await network.host(1).call('check', null);
    await expectIsolated();
    await db.migrate(2);
    await expectIsolated();
    await db.migrate(1);
  } finally {
    delete db.port.isIsolated;
    db.port.forwards = [];
    network.overlay.balancers = [];
    await setGroups();
  }
  await expectReach(db, [...neighbors, ...outside], true);
};

export const checkHostProtection = async ({ network, web, remote, host, setGroups }: FirewallFixture) => {
  const nodes = [network.host(1), network.host(2)] as const;
  const own = nodes[0].address;
  const other = nodes[1].address;
  const storage = '10.20.0.2';
  const virtualIp = '192.0.2.100';
  const added = '10.30.0.1';
  await nodes[0].sh('ip address add 10.20.0.1/24 dev eth0');
  await nodes[1].sh(`ip address add ${storage}/24 dev eth0; ip address add ${virtualIp}/32 dev eth0`);
  await startTraffic(nodes[1], [other, storage, virtualIp]);
  const apply = async (hosts: ClusterHost[] | undefined, allow: string[] = [], deny: string[] = []) => {
    for (const { state } of nodes) state.hosts = hosts;
    network.overlay.rules = { allow, deny };
    await network.apply();
  };
  const openPorts = { address: ALL_ADDRESSES, tcp: [30_081], udp: [30_081] };
  const hosts = [
    { name: 'node1', addresses: [`${own}/32`, '10.20.0.1/32'], openPorts },
    { name: 'node2', addresses: [other, storage], openPorts },
    { addresses: [virtualIp] },
  ];
  const all = [own, other, storage, virtualIp];
  const forwards = (['tcp', 'udp'] as const).map((protocol) => ({ protocol, hostPort: 30_081, guestPort: 81 }));
  for (const { port } of [web, remote]) port.forwards = forwards;
  await setGroups();

  try {
    await apply(undefined);
    await expectReach(web, all, true);
    assert.ok(await web.useConnection(other));
    for (const allow of [[], ['0.0.0.0/0', '0.0.0.0/0:80', '192.0.2.0/24', '10.0.0.0/8:1-65535']]) {
      await apply(hosts, allow);
      await expectReach(web, [ROUTER_ADDRESS], true);
      for (const guest of [web, remote]) await expectReach(guest, all, false);
    }
    assert.equal(await web.useConnectionLastTime(other), false);
    for (const protocol of ['tcp', 'udp'] as const) {
      for (const address of [own, other]) await expectService(web, `${protocol} ${address}:30081`, true);
      await expectService(host, `${protocol} ${own}:30081`, true);
    }

    await nodes[0].sh(`ip address add ${added}/32 dev eth0`);
    await startTraffic(nodes[0], [added]);
    await expectReach(web, [added], false);

    await apply(hosts, [own, `${other}:80`, '10.20.0.0/24:81']);
    await expectReach(web, [own], true);
    await expectPorts(web, other, { 80: true, 81: false });
    await expectPorts(web, storage, { 80: false, 81: true });

    assert.ok(await web.useConnection(ROUTER_ADDRESS));
    const isConnected = (index: number, { mac }: { readonly mac: string }) =>
      network.host(index).call('hasOutsideConnection', { vni: network.overlay.vni, mac });
    assert.deepEqual([await isConnected(1, web), await isConnected(2, remote)], [true, false]);
    await apply(hosts, [], [ROUTER_ADDRESS]);
    assert.equal(await web.useConnectionLastTime(ROUTER_ADDRESS), false);

    // Both hosts are name servers of the LAN.
    await apply(hosts);
    for (const [index, node] of nodes.entries()) {
      const options = `--conf-file=/dev/null --no-resolv --bind-interfaces --address=/example/203.0.113.${index}`;
      await node.start(`exec dnsmasq --no-daemon ${options} --listen-address=${node.address}`, 'started');
      const resolve = (server: string, timeoutMs = 15_000) =>
        web.sh(`'${process.execPath}' -e "const resolver = new dns.Resolver({ tries: 1, timeout: ${timeoutMs} });
          resolver.setServers(['${server}']);
          resolver.resolve4('name${index}.example', (error, found) => console.log(error?.code ?? found[0]))"`);
      assert.equal(await resolve(node.address, 500), 'ETIMEOUT');
      network.overlay.upstreamDns = [node.address];
      await network.apply();
      for (const server of ['10.92.0.2', node.address]) assert.equal(await resolve(server), `203.0.113.${index}`);
    }
  } finally {
    for (const { port } of [web, remote]) port.forwards = [];
    network.overlay.upstreamDns = [];
    await apply(undefined, NETWORK_RULES.allow, NETWORK_RULES.deny);
  }
};
