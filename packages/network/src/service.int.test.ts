import { randomUUID } from 'node:crypto';
import { text } from 'node:stream/consumers';
import { getProxyAddress } from '@quorate/core/networks/overlay-addresses';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { startTraffic } from './firewall/testing/traffic';
import { findSkipReason, type TestNamespace, waitForPing } from './testing/namespaces';
import {
  LISTEN_PORT,
  ROUTER_ADDRESS,
  startTestNetwork,
  type TestGuest,
  type TestNetwork,
} from './testing/test-network';

/** Sends the client's address, and then echoes. */
const SERVER = `exec '${process.execPath}' -e "net.createServer((socket) => {
  socket.on('error', () => {}).write(socket.remoteAddress + os.EOL); socket.pipe(socket);
}).listen(7000, '0.0.0.0', () => console.log('ready'))"`;
const skipReason = findSkipReason();
let network: TestNetwork;
let web: TestGuest;
let db: TestGuest;

const ping = (from: TestNamespace, target: string) =>
  from.sh(`ping -n -c 1 -W 1 ${target}`).then(
    () => true,
    () => false,
  );
const expectReachable = (from: TestNamespace, target: string) =>
  expect.poll(() => ping(from, target), { message: target }).toBe(true);
const readSourceAddress = (from: TestNamespace, address: string) =>
  from.sh(`timeout 5 bash -c 'head -1 </dev/tcp/${address}/7000'`);
const resolve = (from: TestNamespace, name: string) => from.sh(`getent ahostsv4 ${name} | head -1 | cut -d' ' -f1`);
const check = () => network.host(1).call('check', null);
const expectConnected = async () => {
  await expectReachable(web, '-4 db');
  expect(await readSourceAddress(web, ROUTER_ADDRESS)).toBe('192.0.2.1');
};

beforeAll(async () => {
  if (skipReason !== null) return;
  network = await startTestNetwork({ hostCount: 2 });
  web = await network.addGuest('web', 1);
  db = await network.addGuest('db', 2);
  await Promise.all([network.apply(), db.start(SERVER, 'ready'), network.lan.start(SERVER, 'ready')]);
  await waitForPing(web, db.address);
});
beforeEach(({ skip }) => skip(skipReason !== null, skipReason ?? ''));
afterAll(() => network?.stop());

it('connects guests on two hosts by name, with full-size IPv4 and IPv6 packets', async () => {
  await expectReachable(web, '-4 -M do -s 1342 db');
  await expectReachable(web, '-6 -M do -s 1322 db.default.internal');
  expect((await network.host(1).call('counters', null))[web.port.tap]?.sentBytes).toBeGreaterThan(2_700);
  expect(await check()).toMatchObject({
    failures: [],
    outboundBlocker: null,
    hostRoutes: ['192.0.2.0/24'],
    probes: [{ node: 'node2', result: 'ok' }],
  });
});

it("translates outbound connections to the address of the guest's host", async () => {
  expect(await readSourceAddress(web, ROUTER_ADDRESS)).toBe('192.0.2.1');
  expect(await readSourceAddress(db, ROUTER_ADDRESS)).toBe('192.0.2.2');
});

it.each([1, 2])('connects to a guest from the proxy address of host %i', async (index) => {
  const dial = (port: number) => network.host(index).call('dial', { vni: 1, address: db.address, port });
  expect(await text((await dial(7_000)).end('hello'))).toBe(`${getProxyAddress(1, index)}\nhello`);
  await expect(dial(7_001)).rejects.toMatchObject({ data: { reason: 'ECONNREFUSED' } });
});

describe('changes and faults', { tags: ['extended'] }, () => {
  it("resolves outside names through the host's loopback resolver, and follows resolv.conf", async () => {
    const dnsmasq = 'exec dnsmasq --no-daemon --conf-file=/dev/null --no-resolv --bind-interfaces --listen-address';
    await network.host(1).start(`${dnsmasq}=127.0.0.53 --address=/example.org/192.0.2.77`, 'started');
    await network.lan.start(`${dnsmasq}=${ROUTER_ADDRESS} --address=/example.org/192.0.2.88`, 'started');
    await expect.poll(() => resolve(web, 'example.org')).toBe('192.0.2.77');
    await network.host(1).sh(`echo nameserver ${ROUTER_ADDRESS} >${network.host(1).dir}/resolv.conf`);
    await expect.poll(() => resolve(web, 'example.org')).toBe('192.0.2.88');
  });

  it('isolates networks that have the same subnet', async () => {
    const other = network.addOverlay('other');
    const first = await network.addGuest('first', 1, other);
    await network.apply();
    expect(first.address).toBe(web.address);
    expect(await readSourceAddress(first, ROUTER_ADDRESS)).toBe('192.0.2.1');
    expect(await ping(first, db.address)).toBe(false);
    expect(await resolve(first, 'db.default.internal')).toBe('');
    await network.addGuest('second', 2, other);
    await network.apply();
    await expectReachable(first, '-4 second');
    await expect(readSourceAddress(first, db.address)).rejects.toThrow('refused');
    expect(await readSourceAddress(web, db.address)).toBe(web.address);
  });

  it('reports the path MTU to a guest that ignores the MTU', async () => {
    await web.sh('ip link set eth0 mtu 1500');
    await expectReachable(web, `-s 1472 ${db.address}`);
    await web.sh('ip link set eth0 mtu 1370');
  });

  it('routes no other traffic unless the administrator enables forwarding, and keeps host bridges working', async () => {
    const host = network.host(1);
    await host.sh('ip link add inner up type bridge; ip address add 172.30.0.1/24 dev inner');
    const addNeighbor = async (number: number) => {
      const neighbor = await network.lan.createChild();
      await host.sh(`ip link add inner${number} up master inner type veth peer name eth0 netns ${neighbor.pid}`);
      await neighbor.sh(
        `ip address add 172.30.0.${number}/24 dev eth0; ip link set eth0 up; ip route add default via 172.30.0.1`,
      );
      return neighbor;
    };
    const [neighbor] = await Promise.all([addNeighbor(2), addNeighbor(3)]);
    await network.lan.sh(`ip route add 172.30.0.0/24 via ${host.address}`);
    await check();
    await expectReachable(neighbor, '172.30.0.3');
    await expectReachable(web, '172.30.0.3');
    // Counting the requests that arrive tests each direction separately.
    const countRequests = () => Promise.all([neighbor, network.lan].map(({ sh }) => sh('nstat -asz IcmpInEchos')));
    const before = await countRequests();
    await Promise.all([ping(neighbor, ROUTER_ADDRESS), ping(network.lan, '172.30.0.2')]);
    expect(await countRequests()).toEqual(before);
    await host.sh('echo 1 >/proc/sys/net/ipv4/ip_forward');
    await check();
    await expectReachable(neighbor, ROUTER_ADDRESS);
    await host.sh('echo 0 >/proc/sys/net/ipv4/ip_forward; ip link delete inner');
    await check();
  });

  it('keeps working without the service, and a new service adopts the programs', async () => {
    const host = network.host(1);
    const listPids = () => Promise.all(['transit', 'network-1', 'dnsmasq-network-1'].map(host.getPid));
    const pids = await listPids();
    await host.killService();
    await expectConnected();
    await host.startService();
    expect(await check()).toMatchObject({ failures: [], publicKey: host.peer.publicKey });
    expect(await listPids()).toEqual(pids);
    await expectConnected();
  });

  it('keeps the NICs of a network whose stored state a killed service has lost', async () => {
    const host = network.host(1);
    await host.killService();
    await host.sh(`echo corrupt >${host.dir}/state/networks/default.jsonl`);
    await host.startService();
    await check();
    await expectConnected();
    await network.apply();
    await expectConnected();
  });

  it('keeps the NICs of a network that gets the VNI of a removed network', async () => {
    const host = network.host(1);
    await host.apply({ overlays: [{ ...network.overlay, vni: 2 }] });
    expect(await host.shIn('network-2', `ip link show ${web.port.tap}`)).toContain('master br0');
    expect(await host.shIn('network-2', 'ip link')).not.toContain('tap-first');
    await network.apply();
    await expectConnected();
  });

  it('blocks the NICs of a network whose rules cannot be loaded, and no others', async () => {
    const host = network.host(1);
    const other = network.addOverlay('broken');
    const guest = await network.addGuest('victim', 1, other);
    await network.apply();
    await expectReachable(guest, ROUTER_ADDRESS);
    await host.sh(`mkdir ${host.dir}/bin; cat >${host.dir}/bin/nft <<SCRIPT
#!/bin/sh
[ "\\$(readlink /proc/self/ns/net)" != "$(readlink /proc/${await host.getPid(`network-${other.vni}`)}/ns/net)" ] || exit 1
exec $(command -v nft) "\\$@"
SCRIPT
      chmod +x ${host.dir}/bin/nft`);
    other.rules = { allow: [], deny: ['203.0.113.1'] };
    const { failures } = await host.apply();
    expect(failures[0]).toMatchObject({ message: expect.stringContaining('NICs are blocked'), taps: ['tap-victim'] });
    const { networks } = await host.call('status', null);
    expect(networks.filter(({ digest }) => digest === null).map((entry) => entry.network)).toEqual(['broken']);
    expect(await ping(guest, ROUTER_ADDRESS)).toBe(false);
    await expectConnected();
    await host.sh(`rm -r ${host.dir}/bin`);
    await network.apply();
    await expectReachable(guest, ROUTER_ADDRESS);
  });

  it('blocks a NIC on a host bridge that runs the spanning tree protocol', async () => {
    const { apply, state, sh, dir } = network.host(1);
    const port = { vmId: randomUUID(), tap: 'on-stp', mac: '52:54:00:00:09:08', address: null, forwards: [] };
    const ports = [...state.ports, { ...port, network: 'stp+default', antiSpoofing: true }];
    const bridges = new Map([['stp+default', { members: [], groups: [] }]]);
    const readPort = () => sh('bridge link show dev on-stp');
    await sh(`ip link add stp up type bridge stp_state 1
      ip link add on-stp up master stp type veth peer name stp-guest; ip link set stp-guest up
      mkdir ${dir}/bin; ln -s /bin/false ${dir}/bin/nft`);
    await expect.poll(readPort).not.toContain('state disabled');
    expect((await apply({ ports, bridges })).failures[0]?.message).toContain('so the NICs are blocked');
    expect(await readPort()).toContain('state disabled');
    await sh(`rm -r ${dir}/bin`);
    await apply({ ports, bridges });
    expect(await readPort()).not.toContain('state disabled');
    await sh('ip link delete on-stp; ip link delete stp');
    await check();
    await network.apply();
  });

  it('adds names and DHCP clients to a large network without reloading dnsmasq', async () => {
    const host = network.host(1);
    const large = network.addOverlay('large');
    const first = await network.addGuest('early', 1, large);
    const members = Array.from({ length: 600 }, (_, index) => ({
      vm: `vm${index}`,
      mac: `52:54:00:01:${String(index).padStart(4, '0').replace(/../, '$&:')}`,
      address: `10.92.${1 + (index >> 7)}.${index & 127}`,
      selectors: [],
    }));
    const applyWith = (others: typeof members) =>
      host.apply({
        overlays: [...network.overlays.slice(0, -1), { ...large, members: [...large.members, ...others] }],
      });
    await applyWith(members);
    await expect.poll(() => resolve(first, 'vm599')).toBe('10.92.5.87');
    const countReloads = () => host.sh(`grep -c addn-hosts ${host.dir}/run/processes/dnsmasq-network-${large.vni}.log`);
    const reloads = await countReloads();
    const added = await network.addGuest('added', 1, large);
    await applyWith(members);
    await expect.poll(() => resolve(first, 'added')).toBe(added.address);
    expect(await (await startTraffic(added, [])).discover(added.mac)).toBe(added.address);
    expect(await countReloads()).toBe(reloads);
    await applyWith(members.slice(0, -1));
    await expect.poll(() => resolve(first, 'vm599')).toBe('');
    expect(await resolve(first, 'added')).toBe(added.address);
    await network.apply();
  });

  it('repairs deleted rules, devices and peers', async () => {
    const host = network.host(1);
    await host.sh('nft flush ruleset; ip link delete quorate0');
    await host.shIn('network-1', 'nft flush ruleset; ip link delete br0; ip link delete vxlan0');
    await host.shIn('transit', `wg set quorate-wg peer ${network.host(2).peer.publicKey} remove`);
    expect(await check()).toMatchObject({ failures: [], outboundBlocker: null });
    await expectConnected();
  });

  it.each(['dnsmasq-network-1', 'network-1', 'transit'])('replaces the killed process %s', async (name) => {
    const host = network.host(1);
    const pid = await host.getPid(name);
    await host.sh(`kill -KILL ${pid}`);
    await expect.poll(() => host.getPid(name)).not.toBe(pid);
    await expectConnected();
  });

  it.each([
    ['unreachable', `udp dport ${LISTEN_PORT}`],
    ['small-mtu', 'meta length > 1400'],
  ])('reports a node as %s if the path drops %s', async (result, match) => {
    await network.lan.sh(
      `nft 'table bridge fault { chain path { type filter hook forward priority 0; ${match} drop; }; }'`,
    );
    const { probes } = await check();
    await network.lan.sh('nft delete table bridge fault');
    expect(probes).toEqual([{ node: 'node2', result }]);
    await expectConnected();
  });

  it.each([
    ['forward', 'Docker (chain FORWARD in table ip filter)'],
    ['input', 'a host firewall (chain INPUT in table ip filter), for DNS queries to port 61853 on quorate0'],
  ])('names a host firewall that drops packets in the %s hook', async (hook, blocker) => {
    const chain = `chain ${hook.toUpperCase()} { type filter hook ${hook} priority 0; policy drop; udp dport ${LISTEN_PORT} accept; }`;
    await network.host(1).sh(`nft 'table ip filter { chain DOCKER-USER { }; ${chain}; }'`);
    expect((await check()).outboundBlocker).toBe(blocker);
    await expectReachable(web, '-4 db');
    await network.host(1).sh(`nft add rule ip filter ${hook.toUpperCase()} iifname quorate0 accept`);
    expect((await check()).outboundBlocker).toBeNull();
    await network.host(1).sh('nft delete table ip filter');
  });

  it("keeps a connection across a migration, and copies only the NIC's own connections", async () => {
    const stream = await network.host(2).call('dial', { vni: 1, address: db.address, port: 7_000 });
    const nic = { vni: 1, mac: db.mac };
    const exported = await network.host(2).call('exportConnections', nic);
    const connections = `${exported}-F\n${exported.replaceAll(db.address, '10.92.9.9')}`;
    await network.host(1).call('importConnections', { ...nic, connections });
    const imported = await network.host(1).shIn('network-1', 'conntrack --dump');
    expect(imported).toContain(`ESTABLISHED src=${getProxyAddress(1, 2)} dst=${db.address}`);
    expect(imported).not.toContain('10.92.9.9');
    await db.migrate(1);
    expect(await text(stream.end('migrated'))).toContain('migrated');
    expect(await readSourceAddress(db, ROUTER_ADDRESS)).toBe('192.0.2.1');
    await db.migrate(2);
    await expectConnected();
  });

  it('keeps a device that leaves a network without a process, and takes no device from a host bridge', async () => {
    const { apply, state, sh, shIn, getPid } = network.host(1);
    const port = { vmId: randomUUID(), tap: 'spare', mac: '52:54:00:00:09:09', address: null, forwards: [] };
    const setNetwork = (name: string | null) => apply({ ports: [...state.ports, { ...port, network: name }] });
    await sh('ip link add spare type veth peer name spare-guest; ip link add office type bridge');
    await setNetwork('default');
    expect(await shIn('network-1', 'ip link show spare')).toContain('master br0');
    await sh(`kill -KILL ${await getPid('network-1')}`);
    expect(await setNetwork(null)).toEqual({ failures: [] });
    expect(await sh('ip link show spare')).toContain('state DOWN');

    await sh('ip link set spare master office');
    await setNetwork('default');
    expect(await sh('ip link show spare')).toContain('master office');
    await sh('ip link delete spare; ip link delete office');
    await network.apply();
  });

  it('denies a removed node that still has its configuration', async () => {
    await network.host(1).apply({ peers: [] });
    expect(await ping(db, web.address)).toBe(false);
    await network.apply();
    await expectConnected();
  });

  it('restores the host when the last network is removed', async () => {
    const { apply, sh, dir } = network.host(1);
    expect(await apply({ nodeIndex: null, ports: [] })).toEqual({ failures: [] });
    expect(await sh(`nft list tables; ls ${dir}/run/processes; ip link | grep quorate || true`)).toBe('');
    expect(await sh('cat /proc/sys/net/ipv4/conf/eth0/forwarding')).toBe('0');
  });

  it('reports a UDP port that is in use, and still connects local guests', async () => {
    const { apply, start } = network.host(1);
    await start(
      `'${process.execPath}' -e "dgram.createSocket('udp4').bind(${LISTEN_PORT}, () => console.log('ready'))"`,
      'ready',
    );
    const guest = await network.addGuest('late', 1);
    const { failures } = await apply();
    expect(failures).toEqual([{ message: expect.stringContaining(`UDP port ${LISTEN_PORT} is in use`), taps: [] }]);
    expect(await readSourceAddress(guest, ROUTER_ADDRESS)).toBe('192.0.2.1');
  });
});
