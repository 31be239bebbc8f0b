import { expect, it, onTestFinished } from 'vitest';
import { DEVICES } from '../layout';
import { createRootNamespace, findSkipReason } from '../testing/namespaces';
import { detectConnectionLimit, renderForwardLimit } from './connection-limit';
import { formatTable } from './syntax';
import { renderTransitTables } from './tables';

it.runIf(findSkipReason() === null)("limits the guests' entries in the host's connection table", async ({ skip }) => {
  const host = await createRootNamespace();
  onTestFinished(host.stop);
  const limit = await detectConnectionLimit((command, input = '') => host.sh(`echo '${input}' | ${command.join(' ')}`));
  skip(limit === null, 'the kernel cannot count connections');
  const transit = await host.createChild();
  const guest = await host.createChild();
  const { uplink, networkPrefix } = DEVICES;
  const configure = (device: string, address: string) =>
    `ip addr add ${address}/24 dev ${device}; ip link set ${device} up`;
  await transit.sh(`ip link add ${uplink} type veth peer name eth0 netns ${host.pid}
    ip link add ${networkPrefix}1 type veth peer name eth0 netns ${guest.pid}
    ${configure(uplink, '192.0.2.2')}; ${configure(`${networkPrefix}1`, '10.0.0.1')}
    echo 1 >/proc/sys/net/ipv4/ip_forward
    echo '${renderTransitTables(256).map(formatTable).join('')}' | nft -f -`);
  await host.sh(`${configure('eth0', '192.0.2.1')}; ip route add default via 192.0.2.2
    nft 'table inet tracking { chain input { type filter hook input priority 0; ct state new; }; }'`);
  await guest.sh(`${configure('eth0', '10.0.0.2')}; ip route add default via 10.0.0.1; ping -c 1 192.0.2.1`);

  await guest.sh(`bash -c 'for port in {2001..2600}; do echo >/dev/udp/192.0.2.1/$port; done'`);
  expect(await host.sh('conntrack --dump --orig-src 10.0.0.2 | wc -l')).toBe('256');

  await transit.sh('conntrack --flush');
  await guest.sh('ping -c 1 -i 0.2 -w 20 192.0.2.1');
});

it.runIf(findSkipReason() === null)('limits the connections to forwards, per client and in total', async ({ skip }) => {
  const host = await createRootNamespace();
  onTestFinished(host.stop);
  const limit = await detectConnectionLimit((command, input = '') => host.sh(`echo '${input}' | ${command.join(' ')}`));
  skip(limit === null, 'the kernel cannot count connections');
  const [lan, transit] = await Promise.all([host.createChild(), host.createChild()]);
  await host.sh(`ip link add lan up type veth peer name eth0 netns ${lan.pid}; ip addr add 192.0.2.1/24 dev lan
    ip link add ${DEVICES.host} up type veth peer name eth0 netns ${transit.pid}
    ip addr add 10.0.0.1/24 dev ${DEVICES.host}; echo 1 >/proc/sys/net/ipv4/ip_forward
    echo '${formatTable(renderForwardLimit('forwards', DEVICES.host, 256))}' | nft -f -`);
  await transit.sh('ip addr add 10.0.0.2/24 dev eth0; ip link set eth0 up');
  await lan.sh(`for last in $(seq 100 130); do ip addr add 192.0.2.$last/24 dev eth0; done
    ip link set eth0 up; ping -c 1 -i 0.2 -w 20 192.0.2.1`);
  const flood = (clients: string) =>
    lan.sh(`bash -c 'for last in ${clients}; do
      ip route replace default via 192.0.2.1 src 192.0.2.$last
      for port in {2001..2040}; do echo >/dev/udp/10.0.0.2/$port; done
    done'`);
  const count = () => host.sh('conntrack --dump --orig-dst 10.0.0.2 | wc -l');

  const list = () => host.sh('nft --stateless --terse list table ip forwards | sed "s/\\s*# count.*//"');
  const listing = await list();
  await flood('100');
  expect(await count()).toBe('16');
  // A listing that changes would look like a change by another program, whose repair resets the counters.
  expect(await list()).toBe(listing);
  await flood('101');
  expect(await count()).toBe('32');
  await flood('{102..130}');
  expect(await count()).toBe('256');
});
