// Tests the takeover of existing networks, from the output of `ip` to the plan.

import { spawnSync } from 'node:child_process';
import { getInterfaceSettings, planLanBridge, putInterface } from '@quorate/core/hosts/network/edit';
import { exampleNetworkReport } from '@quorate/core/hosts/network/example-report';
import { planNetworkChange } from '@quorate/core/hosts/network/plan';
import type { HostLink } from '@quorate/core/hosts/network/report';
import { describe, expect, it } from 'vitest';
import { observeLinks } from './links';
import { runTool } from './tools';

const ADD_NIC = [
  'link add lan0 address 02:00:00:00:00:01 type veth peer name veth0',
  'link set veth0 up',
  'link set lan0 up',
];
const HAS_NAMESPACES = spawnSync('unshare', ['--net', 'ip', 'link', 'add', 'type', 'veth']).status === 0;

/** Each command runs in a new network namespace, after the `ip` commands of `setup`. */
const observeKernel = (...setup: string[]) =>
  observeLinks(async (...command) => {
    if (command[0] === 'networkctl') throw new Error('the namespace has no systemd-networkd');
    const script = [...[...ADD_NIC, ...setup].map((line) => `ip ${line}`), 'exec "$@"'].join('\n');
    return runTool('unshare', '--net', 'sh', '-ec', script, 'sh', ...command);
  });

/** Plans a bridge on the interface, or else takes the interface over unchanged. */
const takeOver = (links: HostLink[], name: string) => {
  const report = { ...exampleNetworkReport('192.0.2.1/24'), links };
  const config = planLanBridge(report, 'br0', name) ?? putInterface(report, getInterfaceSettings(report, name));
  const plan = planNetworkChange(config, { self: { name: 'n1', address: null }, report, peers: [], virtualIps: [] });
  const read = (file: string) => plan.files.find((entry) => entry.name === `05-quorate-${file}`)?.text;
  return { read, warnings: plan.warnings.filter((warning) => !warning.includes('has no link')).join('\n') };
};

describe.skipIf(!HAS_NAMESPACES)('a network of the real kernel', () => {
  const address = 'address add 192.0.2.5/24 dev lan0';
  const address6 = 'address add 2001:db8:a:7::5/64 dev lan0';

  it.each([
    [
      'a gateway behind a link route',
      [address6, 'route add 2001:db8:a:ff::1 dev lan0', 'route add default via 2001:db8:a:ff::1'],
      /Destination=2001:db8:a:ff::1\/128\n\n.*Gateway=2001:db8:a:ff::1\nGatewayOnLink=yes/s,
    ],
    [
      'an on-link gateway with a metric',
      [address, 'route add default via 198.51.100.1 dev lan0 onlink metric 50'],
      /OnLink=yes\nMetric=50/,
    ],
    [
      'a peer',
      ['address add 192.0.2.5 peer 198.51.100.0/28 dev lan0'],
      /Address=192.0.2.5\/32.*Destination=198.51.100.0\/28/s,
    ],
    [
      'an IPv6 gateway for IPv4',
      [address, 'route add 0.0.0.0/0 via inet6 fe80::1 dev lan0'],
      /0.0.0.0\/0\nGateway=fe80::1/,
    ],
    [
      'two IPv6 gateways',
      [address6, '-6 route add default nexthop via 2001:db8:a:7::1 nexthop via 2001:db8:a:7::2'],
      /Gateway=2001:db8:a:7::1.*Gateway=2001:db8:a:7::2/s,
    ],
    ['a changed MAC address', ['link set lan0 address 02:00:00:00:00:09'], /MACAddress=02:00:00:00:00:09/],
    [
      'two ports without STP',
      [
        'link add br0 type bridge',
        'link add lan1 type veth peer name veth1',
        'link set lan0 master br0',
        'link set lan1 master br0',
      ],
      /Name=br0/,
    ],
  ])('keeps %s', async (_, setup, expected) => {
    const { read, warnings } = takeOver(await observeKernel(...setup), setup[0]?.includes('br0') ? 'br0' : 'lan0');
    expect(read('br0.network')).toMatch(expected);
    expect(warnings).toBe('');
  });

  it('names the addresses, routes and rules that a takeover loses', async () => {
    const links = await observeKernel(
      address,
      'address add 203.0.113.5/24 dev lan0 noprefixroute label lan0:1',
      'address add fe80::1/64 dev lan0',
      'route add default nexthop via 192.0.2.1 weight 3 nexthop via 192.0.2.2',
      'route add 10.1.0.0/16 via 192.0.2.1 src 203.0.113.5 mtu 1400',
      'route add 10.2.0.0/16 via 192.0.2.1 table 70',
      'route add blackhole 10.3.0.0/16',
      'route add 10.4.0.0/16 via 192.0.2.1 proto dhcp metric 200',
      'rule add from 203.0.113.5 table 70 priority 700',
    );
    expect(links[0]?.unsupported?.toSorted()).toEqual([
      'the address 203.0.113.5/24 (noprefixroute, label lan0:1)',
      'the address fe80::1/64 (scope link)',
      'the policy rule (priority 700, src 203.0.113.5, table 70)',
      'the route to 0.0.0.0/0 via 192.0.2.1 (weight 3, multipath)',
      'the route to 0.0.0.0/0 via 192.0.2.2 (multipath)',
      'the route to 10.1.0.0/16 via 192.0.2.1 (prefsrc 203.0.113.5, metrics mtu:1400)',
      'the route to 10.2.0.0/16 via 192.0.2.1 (table 70)',
      'the route to 10.3.0.0/16 (type blackhole)',
      'the route to 10.4.0.0/16 via 192.0.2.1 from DHCP (metric 200)',
    ]);
    const { read, warnings } = takeOver(links, 'lan0');
    expect(warnings).toContain('the policy rule');
    expect(read('br0.network')).toMatch(/Gateway=192.0.2.1\n.*Gateway=192.0.2.2\n/s);
    expect(read('br0.network')).not.toContain('10.2.0.0');
  });

  it('names the options of a bridge and of its port', async () => {
    const links = await observeKernel(
      'link add br0 type bridge ageing_time 0 priority 4096',
      'link set lan0 master br0 promisc on',
      'link set lan0 type bridge_slave hairpin on learning off',
    );
    expect(links.map(({ unsupported }) => unsupported)).toEqual([
      ['the bridge options (ageing_time 0, priority 4096)'],
      ['the port options (hairpin, learning false)', 'the flags (PROMISC)'],
    ]);
  });
});

describe('a VLAN on a bond', () => {
  const toLink = (ifname: string, fields: object) => ({
    ...{ ifindex: 9999, ifname, flags: ['UP', 'LOWER_UP'], mtu: 1500, link_type: 'ether', addr_info: [] },
    ...{ address: '02:00:00:00:00:01', ...fields },
  });
  const toPort = (name: string, permaddr: string, perm_hwaddr: string) =>
    toLink(name, {
      master: 'bond0',
      permaddr,
      linkinfo: { info_slave_kind: 'bond', info_slave_data: { state: 'BACKUP', perm_hwaddr, queue_id: 0 } },
    });
  const observeBond = (options: object, vlan: object = {}) => {
    const bond = {
      miimon: 0,
      arp_validate: null,
      fail_over_mac: 'none',
      ad_lacp_active: 'on',
      xmit_hash_policy: 'layer2',
      ...options,
    };
    const links = [
      toPort('port1', '04:00:00:00:00:01', '02:00:00:00:00:01'),
      toPort('port2', '04:00:00:00:00:02', '04:00:00:00:00:02'),
      toLink('bond0', { linkinfo: { info_kind: 'bond', info_data: bond } }),
      toLink('v7', {
        link: 'bond0',
        address: '02:00:00:00:00:07',
        linkinfo: { info_kind: 'vlan', info_data: { protocol: '802.1Q', id: 7, flags: ['REORDER_HDR'], ...vlan } },
      }),
    ];
    return observeLinks(async (...command) => JSON.stringify(command.includes('address') ? links : []));
  };

  it('keeps the options of LACP and the changed MAC addresses, and matches the ports by their permanent ones', async () => {
    const options = { mode: '802.3ad', ad_lacp_rate: 'fast', miimon: 50, updelay: 200, min_links: 1 };
    const { read, warnings } = takeOver(await observeBond(options), 'v7');
    expect(read('bond0.netdev')).toContain('LACPTransmitRate=fast\nMinLinks=1\nMIIMonitorSec=50ms\nUpDelaySec=200ms\n');
    expect(read('bond0.netdev')).toContain('MACAddress=02:00:00:00:00:01');
    expect(read('v7.network')).toContain('MACAddress=02:00:00:00:00:07');
    expect(read('port1.network')).toContain('[Match]\nPermanentMACAddress=04:00:00:00:00:01\nKind=!*\n\n');
    expect(read('port1.network')).not.toMatch(/^MACAddress/m);
    expect(warnings).toBe('');
  });

  it('keeps the primary port and the ARP targets, and names the other options', async () => {
    const options = { mode: 'active-backup', primary: 'port2', arp_interval: 500, arp_ip_target: ['192.0.2.1'] };
    const links = await observeBond({ ...options, fail_over_mac: 'active', future_option: 3 }, { protocol: '802.1ad' });
    const { read, warnings } = takeOver(links, 'v7');
    expect(read('bond0.netdev')).toMatch(/layer2\nARPIntervalSec=500ms\nARPIPTargets=192.0.2.1\n$/);
    expect([read('port1.network'), read('port2.network')].map((text) => text?.includes('PrimarySlave=yes'))).toEqual([
      false,
      true,
    ]);
    expect(warnings).toContain('the bond options (fail_over_mac active, future_option 3)');
    expect(warnings).toContain('the vlan options (protocol 802.1ad)');
  });
});
