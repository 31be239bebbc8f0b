import { expect, it, onTestFinished } from 'vitest';
import { findDhcpSkipReason, startDhcpClient } from './testing/dhcp-client';
import { startTestNetwork } from './testing/test-network';

it('configures a guest by DHCP and DHCPv6, and gives its address to the next guest', { tags: ['extended'] }, async ({
  skip,
}) => {
  const reason = findDhcpSkipReason();
  skip(reason !== null, reason ?? '');
  const network = await startTestNetwork({ hostCount: 1 });
  onTestFinished(network.stop);
  const peer = await network.addGuest('peer', 1);
  const guest = await network.addGuest('old', 1);
  await network.apply();
  const readLog = await startDhcpClient(guest);
  for (const line of [
    `ip_address=${guest.address}`,
    'host_name=old',
    'interface_mtu=1370',
    'domain_name_servers=10.92.0.2',
    'domain_name=default.internal',
    'domain_search=default.internal',
    `ia_addr1=${guest.ipv6}`,
  ])
    await expect.poll(readLog).toContain(line);
  expect(await guest.sh('ip route')).toMatch(/^default via 10.92.0.1 .*^198.18.32.0\/19 via 10.92.0.1 /ms);
  expect(await guest.sh('ip -6 route show default')).toBe('');
  expect(await guest.sh('ip -6 address show deprecated')).toContain('inet6 fd92:');
  await guest.sh('ping -6 -c 1 -w 10 peer');
  await peer.sh('ping -6 -c 1 -w 10 old');
  const host = network.host(1);
  expect(await host.sh(`grep Uid /proc/${await host.getPid('dnsmasq-network-1')}/status`)).not.toMatch(/\s0\s/);

  const next = await network.addGuest('next', 1);
  const pid = await host.getPid('dnsmasq-network-1');
  network.overlay.members = network.overlay.members.slice(0, 1);
  host.state.ports = [peer.port];
  await network.apply();
  await expect.poll(() => peer.sh('getent ahostsv4 old || true')).toBe('');
  await expect.poll(() => peer.sh('getent ahostsv4 peer')).toContain(peer.address);
  expect(await host.getPid('dnsmasq-network-1')).toBe(pid);
  network.overlay.members = [{ vm: next.name, mac: next.mac, address: guest.address, selectors: [] }];
  host.state.ports = [{ ...next.port, address: guest.address }];
  await network.apply();
  await expect.poll(await startDhcpClient(next)).toContain(`ip_address=${guest.address}`);
  await expect.poll(() => next.sh('getent ahostsv4 next')).toContain(guest.address);
  await expect(next.sh('getent ahostsv4 old.default.internal')).rejects.toThrow();
});
