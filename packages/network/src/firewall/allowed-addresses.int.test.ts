/** Tests floating addresses and router VMs with real packets and real keepalived, on two hosts. */

import { randomUUID } from 'node:crypto';
import { existsSync } from 'node:fs';
import { DEFAULT_NETWORK } from '@quorate/core/networks/network';
import type { LocalPort } from '@quorate/core/networks/network-state';
import { getProxyAddress } from '@quorate/core/networks/overlay-addresses';
import { type Direction, parseSecurityRule } from '@quorate/core/networks/security-rules';
import { resolveAllowedAddresses } from '@quorate/core/vms/allowed-addresses';
import { afterAll, beforeAll, beforeEach, describe, expect, it, onTestFinished } from 'vitest';
import { findSkipReason, type TestNamespace } from '../testing/namespaces';
import {
  ROUTER_ADDRESS,
  setTestGroups,
  startTestNetwork,
  type TestGuest,
  type TestNetwork,
} from '../testing/test-network';

const skipReason = findSkipReason();
if (skipReason !== null) process.stderr.write(`skipped: allowed addresses cannot be tested, because ${skipReason}\n`);
const hasKeepalived = existsSync('/usr/sbin/keepalived');
const VIP = '10.92.200.1';
const POLL = { timeout: 20_000, interval: 100 };
const EXTENDED = { tags: ['extended'] };

const canPing = async (from: TestNamespace, target: string, source?: string): Promise<boolean> =>
  (await from.sh(`ping -c 2 -i 0.1 -W 0.3 ${source ? `-I ${source}` : ''} ${target} || true`)).includes('bytes from');
const expectPing = (...args: Parameters<typeof canPing>) => expect.poll(() => canPing(...args), POLL).toBe(true);
const holds = async (guest: TestNamespace): Promise<boolean> => (await guest.sh('ip address')).includes(VIP);
/** Adds the address and sends a gratuitous ARP request for it, as kube-vip and MetalLB do. */
const announce = (guest: TestNamespace, address = VIP) =>
  guest.sh(`ip address add ${address}/32 dev eth0; echo 1 >/proc/sys/net/ipv4/conf/eth0/arp_notify
    ip link set eth0 address $(ip -br link show eth0 | awk '{ print $3 }')`);
const release = (guest: TestNamespace, address = VIP) => guest.sh(`ip address delete ${address}/32 dev eth0`);

describe.runIf(skipReason === null)('allowed addresses', { timeout: 90_000 }, () => {
  let network: TestNetwork;
  /** `first` is on host 1, and `second` and `client` are on host 2. */
  let guests: Record<'first' | 'second' | 'client', TestGuest>;
  beforeAll(async () => {
    network = await startTestNetwork({ hostCount: 2 });
    const first = await network.addGuest('first', 1);
    guests = { first, second: await network.addGuest('second', 2), client: await network.addGuest('client', 2) };
  }, 180_000);
  afterAll(() => network?.stop());
  beforeEach(async () => {
    for (const guest of Object.values(guests)) {
      allow(guest, []);
      await guest.sh(`ip address flush dev eth0 to ${VIP}; ip neighbor flush dev eth0`);
    }
    setGroups();
  });

  const allow = ({ port }: Pick<TestGuest, 'port'>, allowedAddresses: string[], cidr = network.overlay.cidr): void => {
    const { floatingAddresses, routedRanges } = resolveAllowedAddresses({ network: { cidr }, allowedAddresses }, {});
    Object.assign(port, { floatingAddresses, routedRanges });
    Object.assign(network.overlay.members.find(({ mac }) => mac === port.mac) ?? {}, { floatingAddresses });
  };
  /** The guest `client` has the label `app=client`, and the others have `app=pair`. */
  const setGroups = (...groups: ({ selector: string } & Partial<Record<Direction, string[]>>)[]): void => {
    const definitions = groups.map((group) => {
      const parse = (direction: Direction) =>
        group[direction]?.map((rule) => parseSecurityRule(rule, direction)) ?? null;
      const spec = { selector: group.selector, inbound: parse('inbound'), outbound: parse('outbound') };
      return { name: randomUUID(), project: 'default', spec };
    });
    const vms = Object.values(guests).map(({ name, mac, address }) => ({
      project: 'default',
      labels: { app: name === 'client' ? name : 'pair' },
      nics: [{ mac, address, network: DEFAULT_NETWORK, forwards: [] }],
    }));
    setTestGroups(network.overlay, definitions, vms);
  };

  it('follow a gratuitous ARP to another host, and cannot be taken by any other guest', async () => {
    const { first, second, client } = guests;
    allow(first, [VIP]);
    await network.apply();
    await announce(first);
    await expectPing(client, VIP);
    await expectPing(first, ROUTER_ADDRESS, VIP);
    await announce(second);
    expect(await canPing(second, client.address, VIP)).toBe(false);
    expect(await client.sh(`ip neighbor show ${VIP}`)).toContain(first.mac);

    await Promise.all([release(first), release(second)]);
    allow(second, ['10.92.200.0/30']);
    await network.apply();
    await announce(second);
    await expect.poll(() => client.sh(`ip neighbor show ${VIP}`), POLL).toContain(second.mac);
    await expectPing(client, VIP);
    await expectPing(second, ROUTER_ADDRESS, VIP);
    // The gateway of the previous holder is prepared for a migration of the new holder.
    expect(await network.host(1).shIn('network-1', `ip neighbor show ${VIP}`)).toContain(second.mac);

    allow(second, []);
    await network.apply();
    expect(await canPing(client, VIP)).toBe(false);
  });

  it.runIf(hasKeepalived).each(['multicast', 'unicast'])(
    'fail over with keepalived and %s VRRP under security groups, without the network services',
    EXTENDED,
    async (mode) => {
      const { first, second, client } = guests;
      for (const guest of [first, second]) allow(guest, [VIP]);
      const setRules = (vrrp: string[]) => {
        const inbound = ['icmp from network', ...vrrp.map((peer) => `vrrp from ${peer}`)];
        setGroups({ selector: 'app=pair', inbound, outbound: vrrp.map((peer) => `vrrp to ${peer}`) });
        return network.apply();
      };
      const start = async (guest: TestGuest, peer: TestGuest, priority: number) => {
        const unicast = mode === 'unicast' ? `unicast_peer {\n${peer.address}\n}` : '';
        // Without a router ID, keepalived looks up its hostname, and the test's hosts have no name server.
        const config = `global_defs {\nrouter_id ${guest.name}\n}\nvrrp_instance test {\ninterface eth0\nvirtual_router_id 51\npriority ${priority}\nversion 3
          advert_int 0.2\n${unicast}\nvirtual_ipaddress {\n${VIP}\n}\n}`;
        await guest.sh(`echo '${config}' >/run/keepalived.conf; keepalived --vrrp -f /run/keepalived.conf`);
        // The parent process would restart its child.
        const kill = () => guest.sh('kill -KILL $(cat /run/keepalived.pid /run/vrrp.pid) || true; rm -f /run/*.pid');
        onTestFinished(async () => void (await kill()));
        return kill;
      };
      const listHolders = () => Promise.all([first, second].map(holds));
      await setRules([]);
      const killFirst = await start(first, second, 200);
      await start(second, first, 100);
      await expect.poll(listHolders, POLL).toEqual([true, true]);
      await setRules(['app=pair']);
      await expect.poll(listHolders, POLL).toEqual([true, false]);
      await expectPing(client, VIP);
      expect(await client.sh(`ip neighbor show ${VIP}`)).toContain(first.mac);

      const hosts = [1, 2].map(network.host);
      await Promise.all(hosts.map((host) => host.killService()));
      onTestFinished(async () => void (await Promise.all(hosts.map((host) => host.startService()))));
      await killFirst();
      await expect.poll(() => client.sh(`ip neighbor show ${VIP}`), POLL).toContain(second.mac);
      await expectPing(client, VIP);
    },
  );

  it('match the selectors of their VMs, until the last of those VMs loses the address', EXTENDED, async () => {
    const { first, second, client } = guests;
    for (const guest of [first, second]) allow(guest, [VIP]);
    setGroups({ selector: 'app=client', inbound: ['icmp from app=pair'] });
    await network.apply();
    await announce(first);
    allow(second, []);
    await network.apply();
    await expectPing(first, client.address, VIP);
    allow(first, []);
    await network.apply();
    expect(await network.host(2).shIn('network-1', 'nft list table bridge quorate_filter')).not.toContain(VIP);
  });

  it('keep their connections in a migration, and lose them if another NIC gets the address', EXTENDED, async () => {
    const { first, client } = guests;
    allow(first, [VIP]);
    await network.apply();
    await announce(first);
    await client.sh(`bash -c 'echo >/dev/udp/${VIP}/9'`);
    const exportConnections = () => network.host(1).call('exportConnections', { vni: 1, mac: first.mac });
    await expect.poll(exportConnections, POLL).toContain(VIP);
    // The target needs the mark of an outgoing connection, which records the VM as its sender.
    await first.sh(`python3 -IS -c 'from socket import *
sender = socket(AF_INET, SOCK_DGRAM); sender.bind(("${VIP}", 7300)); sender.sendto(b"x", ("${client.address}", 9))'`);
    const mark = /--sport 7300 .* -m (\d+)/.exec(await exportConnections())?.[1];
    const listOnTarget = () => network.host(2).shIn('network-1', 'conntrack --dump -p udp --sport 7300');
    await expect.poll(listOnTarget, POLL).toContain('mark=0 ');
    await network.host(2).call('importConnections', { vni: 1, mac: first.mac, connections: await exportConnections() });
    expect(await listOnTarget()).toContain(`mark=${mark} `);

    // After a cluster restore, the port can still have an address that the cluster has assigned since.
    network.overlay.members.push({ vm: 'other', mac: '52:54:00:00:01:99', address: VIP, selectors: [] });
    onTestFinished(() => void network.overlay.members.pop());
    await network.apply();
    expect(await exportConnections()).not.toContain(VIP);
    expect(await canPing(client, VIP)).toBe(false);
  });

  it('let a router forward packets, but not pass for its neighbors or get past the gateway', EXTENDED, async () => {
    const { first: router, second, client } = guests;
    const behind = await network.lan.createChild();
    await router.sh(`ip link add inner up type veth peer name eth0 netns ${behind.pid}
      ip address add 10.50.0.1/24 dev inner; echo 1 >/proc/sys/net/ipv4/ip_forward`);
    await behind.sh('ip link set eth0 up; ip address add 10.50.0.5/24 dev eth0; ip route add default via 10.50.0.1');
    await client.sh(`ip route add 10.50.0.0/24 via ${router.address}`);
    await network.apply();
    expect(await canPing(client, '10.50.0.5')).toBe(false);
    allow(router, ['0.0.0.0/0']);
    await network.apply();
    await expectPing(client, '10.50.0.5');
    setGroups({ selector: 'app=client', inbound: ['icmp from app=pair'] });
    await network.apply();
    expect(await canPing(behind, client.address)).toBe(false);
    setGroups();
    await network.apply();

    const count = (sources: string) =>
      `table ip observer { chain count { type filter hook prerouting priority -400; ip saddr { ${sources} } counter; }; }`;
    const forged = [second.address, '10.92.0.1', getProxyAddress(1, 1)];
    await client.sh(`nft '${count(forged.join())}'`);
    await network.host(2).shIn('transit', `nft '${count(client.address)}'`);
    await network.host(1).shIn('transit', `nft '${count('10.92.0.2')}'`);
    const pingAs = (source: string, target: string) =>
      router.sh(`ip address add ${source}/32 dev lo; ping -c 2 -i 0.1 -W 0.3 -I ${source} ${target} || true
        ip address delete ${source}/32 dev lo`);
    await router.sh(`ip neighbor replace ${client.address} dev eth0 lladdr ${client.mac}`);
    await expectPing(router, '10.92.0.2');
    for (const source of forged) await pingAs(source, client.address);
    // The replies of a guest and of the gateway would go to the forged address, without the checks of new connections.
    for (const target of [client.address, '10.92.0.2']) await pingAs(ROUTER_ADDRESS, target);
    const read = 'nft list table ip observer';
    const counters = [client.sh(read), ...[1, 2].map((index) => network.host(index).shIn('transit', read))];
    expect((await Promise.all(counters)).map((text) => /packets (\d+)/.exec(text)?.[1])).toEqual(['0', '0', '0']);
  });

  it("include the addresses of the VM's other NICs in the network", EXTENDED, async () => {
    const { second, client } = guests;
    const other = await network.addGuest('other', 2);
    other.port.vmId = second.port.vmId;
    await other.sh(`ip link set eth0 down name eth1 netns ${second.pid}`);
    onTestFinished(async () => void (await second.sh('ip link set eth1 down')));
    // As with DHCP, the routes of the first NIC take precedence, so Linux sends all replies through that NIC.
    await second.sh(`ip link set eth1 up
      for cidr in ${other.address}/16 ${other.ipv6}/64; do ip address add $cidr dev eth1 metric 2000 nodad; done`);
    await network.apply();
    for (const address of [other.address, other.ipv6]) await expectPing(client, address);
    other.port.vmId = randomUUID();
    await network.apply();
    expect(await canPing(client, other.address)).toBe(false);
  });

  it('pass anti-spoofing on a host bridge', EXTENDED, async () => {
    const host = network.host(1);
    const guest = await network.lan.createChild();
    const nic = { mac: '52:54:00:00:07:02', address: '10.7.0.2' };
    const port: LocalPort = {
      ...nic,
      vmId: randomUUID(),
      tap: 'tap7',
      network: 'office+default',
      antiSpoofing: true,
      forwards: [],
    };
    await guest.sh(`ip link add eth0 up address ${nic.mac} type veth peer name tap7 netns ${host.pid}
      for last in 2 8 9; do ip address add 10.7.0.$last/24 dev eth0; done`);
    await host.sh(
      'ip link add office up type bridge; ip address add 10.7.0.1/24 dev office; ip link set tap7 up master office',
    );
    network.bridges.set('office+default', { members: [{ ...nic, vm: 'office', selectors: [] }], groups: [] });
    host.state.ports.push(port);
    allow({ port }, ['10.7.0.8', '0.0.0.0/0'], '10.7.0.0/24');
    await network.apply();
    await expectPing(host, '10.7.0.8');
    expect(await canPing(host, '10.7.0.9')).toBe(false);
  });
});
