// @module-tag extended
// Tests the paths of guests' connections: their segment sizes, and the routes of guests with several NICs.
import { text } from 'node:stream/consumers';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { findDhcpSkipReason, startDhcpClient } from './testing/dhcp-client';
import { findSkipReason, type TestNamespace, waitForPing } from './testing/namespaces';
import { ROUTER_ADDRESS, startTestNetwork, type TestGuest, type TestNetwork } from './testing/test-network';

const BYTES = 200_000;
const ECHO_SERVER = `exec '${process.execPath}' -e "net.createServer((socket) => socket.on('error', () => {}).pipe(socket))
  .listen(7000, () => console.log('ready'))"`;
const DROP_ICMP_ERRORS = `nft 'add table inet strict { chain in { type filter hook input priority 0;
  icmp type destination-unreachable drop; icmpv6 type packet-too-big drop; }; }'`;
const skipReason = findSkipReason();
let network: TestNetwork;
let web: TestGuest;
let db: TestGuest;

/** Returns how many bytes have made the round trip, which requires full-size packets in both directions. */
const echo = (from: TestNamespace, address: string) =>
  from
    .sh(
      `timeout 20 bash -c 'exec 3<>/dev/tcp/${address}/7000; head -c ${BYTES} /dev/zero >&3 & head -c ${BYTES} <&3' | wc -c`,
    )
    .then(Number);
/** Segmentation offload would let oversized packets pass a veth device. */
const sendSinglePackets = (device: string) => `ip link set ${device} gso_max_segs 1`;

beforeAll(async () => {
  if (skipReason !== null) return;
  network = await startTestNetwork({ hostCount: 2 });
  web = await network.addGuest('web', 1);
  db = await network.addGuest('db', 2);
  await Promise.all([network.apply(), db.start(ECHO_SERVER, 'ready'), network.lan.start(ECHO_SERVER, 'ready')]);
  await network.lan.sh(`${DROP_ICMP_ERRORS}; ${sendSinglePackets('lan')}`);
  for (const guest of [web, db]) await guest.sh(`${DROP_ICMP_ERRORS}; ${sendSinglePackets('eth0')}`);
  await waitForPing(web, db.address);
});
beforeEach(({ skip }) => skip(skipReason !== null, skipReason ?? ''));
afterAll(() => network?.stop());

describe('TCP without ICMP errors', () => {
  it("works for a container whose MTU is larger than its guest's", async () => {
    const container = await network.lan.createChild();
    await web.sh(`ip link add docker0 up type veth peer name eth0 netns ${container.pid}
      ip address add 172.17.0.1/16 dev docker0; echo 1 >/proc/sys/net/ipv4/ip_forward
      nft 'add table ip docker { chain out { type nat hook postrouting priority 100; oifname eth0 masquerade; }; }'`);
    await container.sh(`ip address add 172.17.0.2/16 dev eth0; ip link set eth0 up; ip route add default via 172.17.0.1
      ${DROP_ICMP_ERRORS}; ${sendSinglePackets('eth0')}`);
    expect(await echo(container, ROUTER_ADDRESS)).toBe(BYTES);
  });

  it('works between nodes for guests that ignore the MTU', async () => {
    for (const guest of [web, db]) await guest.sh('ip link set eth0 mtu 1500');
    expect(await echo(web, db.address)).toBe(BYTES);
    await waitForPing(web, db.ipv6);
    expect(await echo(web, db.ipv6)).toBe(BYTES);
  });

  it("works if the host's uplink has a smaller MTU than the network", async () => {
    await network.host(1).sh('ip link set eth0 mtu 1280');
    expect(await echo(web, ROUTER_ADDRESS)).toBe(BYTES);
    await network.host(1).sh('ip link set eth0 mtu 1500');
  });
});

it('gives a guest in two networks one default route, the names of both, and replies through either', async ({
  skip,
}) => {
  const reason = findDhcpSkipReason();
  skip(reason !== null, reason ?? '');
  const host = network.host(1);
  const guest = await network.addGuest('both', 1);
  const back = Object.assign(network.addOverlay('back'), { cidr: '10.93.0.0/24', ipv6Cidr: 'fd93::/64' });
  const nic = { mac: '52:54:00:00:02:11', address: '10.93.0.11' };
  const first = Object.assign(network.overlay.members.at(-1) ?? {}, { otherDomains: [back.domain] });
  const second = { vm: guest.name, ...nic, selectors: [], otherDomains: [network.overlay.domain] };
  back.members.push(Object.assign(second, { isSecondary: true as const }));
  host.state.ports.push({ ...guest.port, ...nic, tap: 'tap-second', network: back.name });
  await guest.sh(`ip link add eth1 up address ${nic.mac} type veth peer name tap-second netns ${host.pid}
    echo 1 >/proc/sys/net/ipv4/conf/all/rp_filter`);
  await Promise.all([network.apply(), guest.start(ECHO_SERVER, 'ready')]);
  const readLog = await startDhcpClient(guest, ['eth0', 'eth1']);
  await expect.poll(readLog).toContain(`ip_address=${nic.address}`);
  const listDefaultRoutes = () => guest.sh("ip route show default | cut -d' ' -f3");
  const expectReplies = async () => {
    for (const [vni, address] of [
      [1, guest.address],
      [back.vni, nic.address],
    ] as const)
      for (const index of [1, 2])
        expect(await text((await network.host(index).call('dial', { vni, address, port: 7_000 })).end('hi'))).toBe(
          'hi',
        );
    expect(await echo(guest, ROUTER_ADDRESS)).toBe(BYTES);
  };
  await expect.poll(() => guest.sh('ip route | grep -c ^198.18 || true')).toBe('2');
  await expect.poll(listDefaultRoutes).toBe('10.92.0.1');
  await expectReplies();

  await guest.sh("printf 'nameserver 10.92.0.2\\nnameserver 10.93.0.2\\n' >/etc/resolv.conf");
  // The host's name server knows no such name.
  await host.start(
    'exec dnsmasq --no-daemon --conf-file=/dev/null --no-resolv --bind-interfaces --listen-address=127.0.0.53 --local=/#/',
    'started',
  );
  expect(await guest.sh('getent ahostsv4 both.back.internal')).toContain(nic.address);
  expect(await guest.sh('getent ahostsv4 db.default.internal')).toContain(db.address);
  await expect(web.sh('getent ahostsv4 both.back.internal')).rejects.toThrow();

  Object.assign(first, { isSecondary: true });
  Object.assign(second, { isSecondary: undefined });
  await network.apply();
  // dhcpcd 9.4.1 ignores the command while its hook runs. See findings/dhcpcd-renew-during-hook.sh.
  const renew = () => guest.sh('dhcpcd --renew eth1; dhcpcd --renew eth0').then(listDefaultRoutes);
  await expect.poll(renew, { interval: 1_000, timeout: 30_000 }).toBe('10.93.0.1');
  await expectReplies();
});
