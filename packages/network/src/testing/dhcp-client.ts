/** Runs a real DHCP client in a test's guest. */
import { spawnSync } from 'node:child_process';
import { findSkipReason, type TestNamespace } from './namespaces';

/** With `slaac private`, the client generates random IPv6 addresses, as Windows and NetworkManager do. */
const CONFIG = `slaac private
noarp
nodelay
option domain_name, domain_name_servers, domain_search, host_name, classless_static_routes, interface_mtu`;

/** Returns why tests with a DHCP client cannot run on this host, or null if they can. */
export const findDhcpSkipReason = (): string | null =>
  process.getuid?.() === 0 && spawnSync('dhcpcd', ['--version']).status === 0
    ? findSkipReason()
    : 'this test requires root and dhcpcd';

/** Replaces the static addresses of the devices with DHCP. Returns a function that reads the client's log. */
export const startDhcpClient = async (guest: TestNamespace, devices = ['eth0']) => {
  await guest.sh(`mount -t tmpfs leases /var/lib/dhcpcd; mount -t sysfs sys /sys; echo '${CONFIG}' >/run/config
    for device in ${devices.join(' ')}; do ip address flush $device; done
    printf '#!/bin/sh\nenv >>/run/log' >/run/hook; chmod +x /run/hook; : >/run/log`);
  for (const device of devices)
    await guest.start(`dhcpcd --nobackground --config /run/config --script /run/hook ${device} >>/run/log 2>&1`);
  return () => guest.sh('cat /run/log');
};
