import { describe, expect, it } from 'vitest';
import type * as z from 'zod';
import { HostInterfaceSchema, HostNetworkConfigSchema, mapNics } from './config';
import { findNetworkProblems } from './drift';
import { getInterfaceSettings, planLanBridge, putInterface, removeInterface } from './edit';
import { exampleLink, exampleNetworkReport } from './example-report';
import { followNics } from './nics';
import { listSubnetProbes, planNetworkChange } from './plan';
import { renderNetworkFiles } from './render';
import type { HostNetworkReport } from './report';

type Entry = z.input<typeof HostInterfaceSchema>;

const report = exampleNetworkReport('10.0.0.11/24');
const peer = { name: 'n2', address: '10.0.0.12', replicaPort: 8443, links: exampleNetworkReport('10.0.0.12/24').links };
const toConfig = (...interfaces: Entry[]) => HostNetworkConfigSchema.parse({ interfaces });
const put = (entry: Entry, host: HostNetworkReport = report) => putInterface(host, HostInterfaceSchema.parse(entry));
const plan = (config: ReturnType<typeof toConfig>, host: HostNetworkReport = report) =>
  planNetworkChange(config, {
    self: { name: 'n1', address: '10.0.0.11' },
    report: host,
    peers: [peer],
    virtualIps: ['10.0.0.100'],
  });
const nic = (name: string, fields: object = {}): Entry => ({ type: 'ethernet', name, ...fields });

describe('editing', () => {
  it('passes the address, the gateway, the DNS server and the MAC address of a NIC to its bridge', () => {
    const files = renderNetworkFiles(planLanBridge(report, 'br0', 'eno1') ?? toConfig(), report.links);
    expect(files['05-quorate-br0.netdev']).toContain('MACAddress=52:54:00:00:00:01\n');
    expect(files['05-quorate-br0.network']).toContain('Address=10.0.0.11/24\nDNS=10.0.0.1\n');
    expect(files['05-quorate-br0.network']).toContain('Destination=0.0.0.0/0\nGateway=10.0.0.1\n');
    expect(files['05-quorate-eno1.network']).toContain('Bridge=br0\nLinkLocalAddressing=no\n');
    expect(files['05-quorate-eno1.network']).not.toMatch(/^Address=/m);
    expect(Object.keys(files)).toHaveLength(3);
  });

  it('keeps the identity of a DHCP lease on the bridge', () => {
    const addresses = ['10.0.0.77/24'];
    const links = [exampleLink('eno1', { addresses, dynamicAddresses: addresses, dhcpIaid: 7 })];
    const files = renderNetworkFiles(planLanBridge({ ...report, links }, 'br0', 'eno1') ?? toConfig(), links);
    expect(files['05-quorate-br0.network']).toContain('ClientIdentifier=duid\nIAID=7\n');
    expect(files['05-quorate-br0.network']).not.toContain('10.0.0.77');
  });

  it('returns the settings of a deleted bond to the port from which they came', () => {
    const bonded = put({ type: 'bond', name: 'bond0', ports: ['eno2', 'eno1'] });
    expect(removeInterface(bonded, 'bond0').interfaces).toContainEqual(getInterfaceSettings(report, 'eno1'));
  });

  it("manages the administrator's VLAN together with its parent, which would otherwise lose it", () => {
    const vlan = exampleLink('storage', { type: 'vlan', vlan: { parent: 'eno2', vlanId: 20 } });
    const host = { ...report, links: [...report.links, vlan] };
    expect(renderNetworkFiles(put(nic('eno2'), host), host.links)['05-quorate-eno2.network']).toContain('VLAN=storage');
    expect(() => plan(toConfig(nic('eno2')), host)).toThrow('storage uses eno2');
  });

  it('maps the NICs of a replaced host, also if two exchange their names', () => {
    const bond = { type: 'bond', name: 'bond0', ports: ['eno1'], macAddress: '02:00:00:00:00:01' } satisfies Entry;
    const vlan = { type: 'vlan', name: 'v20', parent: 'eno2', vlanId: 20 } satisfies Entry;
    expect(mapNics(toConfig(nic('eno1'), nic('eno2'), bond, vlan), { eno1: 'eno2', eno2: 'eno1' })).toEqual(
      toConfig(nic('eno2'), nic('eno1'), { type: 'bond', name: 'bond0', ports: ['eno2'] }, { ...vlan, parent: 'eno1' }),
    );
  });
});

describe('the interfaces for which a boot waits', () => {
  const gateway = nic('eno1', { addresses: ['10.0.0.11/24'], routes: [{ to: '0.0.0.0/0', via: '10.0.0.1' }] });
  const dhcp = nic('eno2', { dhcp: true });
  const ipv6 = nic('eno3', { addresses: ['fd00::11/64'] });

  it.each<[string, Entry[], string[]]>([
    ['the one with the gateway', [gateway, dhcp, ipv6], ['eno1']],
    ['the one with DHCP, without a gateway', [nic('eno1'), dhcp, ipv6], ['eno2']],
    ['the one with an address, without DHCP', [nic('eno1'), ipv6], ['eno3']],
    ["none, if the administrator's file has the gateway", [dhcp, ipv6], []],
  ])('are %s', (_, interfaces, expected) => {
    const files = renderNetworkFiles(toConfig(...interfaces), report.links);
    const required = interfaces.filter(({ name }) => files[`05-quorate-${name}.network`]?.includes('ForOnline=yes'));
    expect(required.map(({ name }) => name)).toEqual(expected);
  });
});

describe('validation', () => {
  const bridge = (name: string, ...ports: string[]): Entry => ({ type: 'bridge', name, ports });
  const vlan = (parent: string, fields: object = {}): Entry => ({
    type: 'vlan',
    name: 'v9',
    parent,
    vlanId: 9,
    ...fields,
  });

  it.each<[string, Entry[]]>([
    ['the host has no NIC eth9', [nic('eth9')]],
    ['the name quorate0 is reserved', [bridge('quorate0')]],
    ['eno2 already exists', [bridge('eno2')]],
    ['a port of only one', [nic('eno2'), bridge('br0', 'eno2'), bridge('br1', 'eno2')]],
    ['v9 is a VLAN on a bridge', [bridge('br0', 'v9'), vlan('br0')]],
    ['can form a loop', [nic('eno2'), nic('eno3'), bridge('br0', 'eno2', 'eno3')]],
    ['eno2 is a port', [nic('eno2', { dhcp: true }), bridge('br0', 'eno2')]],
    ['exceeds that of eno2', [nic('eno2'), vlan('eno2', { mtu: 9000 })]],
    ['at most 9000', [nic('eno2', { mtu: 9216 })]],
    ['is not a host address', [nic('eno2', { addresses: ['10.1.0.0/24'] })]],
    [
      'requires an address of the same IP version',
      [nic('eno2', { addresses: ['fd00::2/64'], routes: [{ to: '0.0.0.0/0', via: '10.2.0.1' }] })],
    ],
    [
      'the gateway 10.1.0.255 is not a host address',
      [nic('eno2', { addresses: ['10.1.0.2/24'], routes: [{ to: '0.0.0.0/0', via: '10.1.0.255' }] })],
    ],
    ['10.0.0.12 is an address of n2', [nic('eno2', { addresses: ['10.0.0.12/24'] })]],
    ['is the virtual IP', [nic('eno2', { addresses: ['10.0.0.100/24'] })]],
  ])('reports "%s"', (message, interfaces) => {
    expect(() => plan(toConfig(...interfaces))).toThrow(message);
  });

  it.each([{ name: '../x' }, { name: 'eth*' }, { ntp: ['a\nDNS=1.1.1.1'] }, { searchDomains: ['a\n'] }])(
    'rejects %j, which would change the meaning of a file',
    (fields) => expect(HostInterfaceSchema.safeParse(nic('eno2', fields)).success).toBe(false),
  );

  it.each([
    ['requires the mode 802.3ad', { lacpRate: 'fast' }],
    ['eno3 is not a port of bond0', { primary: 'eno3' }],
    ['no primary port in the mode', { mode: '802.3ad', primary: 'eno2' }],
    ['and no ARP targets', { mode: '802.3ad', arpTargets: ['10.0.0.1'] }],
    ['multiples of its monitoring interval', { upDelayMs: 150 }],
  ])('reports "%s" for a bond', (message, options) => {
    const bond = { type: 'bond', name: 'bond0', ports: ['eno2'], ...options } as Entry;
    expect(() => plan(toConfig(nic('eno2'), bond))).toThrow(message);
  });

  it('warns about a new gateway outside the subnets, and puts it on the link even with DHCP', () => {
    const routes = [{ to: '::/0', via: 'fd00:1::1' }];
    const { warnings, files } = plan(toConfig(nic('eno2', { dhcp: true, addresses: ['fd00::2/64'], routes })));
    expect(warnings).toEqual([expect.stringContaining('fd00:1::1 is not in a subnet of eno2')]);
    expect(files[0]?.text).toContain('GatewayOnLink=yes');
  });

  it('rejects the deletion of a bridge that has VMs', () => {
    const facts = { stp: false, isVlanAware: false, vlans: [], hasGuests: true };
    const links = [...report.links, exampleLink('br0', { type: 'bridge', bridge: facts })];
    expect(() => plan(toConfig(), { ...report, links, config: toConfig(bridge('br0')) })).toThrow('VMs are attached');
  });

  it.each([
    ['VLAN', exampleLink('other', { type: 'vlan', vlan: { parent: 'bond0', vlanId: 20 } })],
    ['port', exampleLink('other', { master: 'bond0' })],
  ])("rejects the deletion of a bond that has the administrator's %s, which a revert cannot restore", (_, other) => {
    const bond = { type: 'bond', name: 'bond0', ports: ['eno2'] } satisfies Entry;
    const link = exampleLink('bond0', { type: 'bond', bond: { mode: 'active-backup', hashPolicy: 'layer2' } });
    const host = { ...report, links: [...report.links, link], config: toConfig(nic('eno2'), bond) };
    const shared = { ...host, links: [...host.links, other] };
    for (const config of [toConfig(nic('eno2')), toConfig(nic('eno2'), { ...bond, mode: '802.3ad' })]) {
      expect(plan(config, host).changes).not.toEqual([]);
      expect(() => plan(config, shared)).toThrow('other depends on bond0');
    }
  });

  it('rejects every change of a read-only host, and new DNS servers without a resolver', () => {
    const readOnly = { network: null, dns: 'no resolver', ntp: null };
    expect(() => plan(toConfig(), { ...report, readOnly: { ...readOnly, network: 'ifupdown' } })).toThrow('ifupdown');
    expect(() => plan(toConfig(nic('eno2', { dns: ['9.9.9.9'] })), { ...report, readOnly })).toThrow('no resolver');
    expect(plan(put(bridge('br0', 'eno1')), { ...report, readOnly }).changes).toHaveLength(2);
  });
});

describe('planNetworkChange', () => {
  it('previews only the settings that differ from the current state', () => {
    const { changes, warnings } = plan(put({ ...getInterfaceSettings(report, 'eno1'), mtu: 9000 }));
    expect(changes).toEqual([
      { name: 'eno1', action: 'adopt', settings: [{ setting: 'mtu', before: '', after: '9000' }] },
    ]);
    expect(warnings).toEqual([expect.stringContaining('20-wired.network'), expect.stringContaining('that of n2')]);
  });

  it("probes a peer's addresses only in shared subnets", () => {
    const links = [exampleLink('eno2', { mtu: 9000, addresses: ['10.20.0.12/24', '10.30.0.12/24'] })];
    expect(
      listSubnetProbes(toConfig(nic('eno2', { addresses: ['10.20.0.11/24'] })).interfaces, { ...peer, links }),
    ).toEqual([{ kind: 'ping', address: '10.20.0.12', mtu: 9000 }]);
  });
});

it('reports a bond that has lost a port, until the cable is back', () => {
  const managed = (name: string, fields: object) =>
    exampleLink(name, { networkFile: `/x/05-quorate-${name}.network`, ...fields });
  const config = toConfig(nic('eno2'), { type: 'bond', name: 'bond0', ports: ['eno2'] });
  const bond = managed('bond0', { type: 'bond', bond: { mode: 'active-backup', hashPolicy: 'layer2' } });
  const find = (state: string) =>
    findNetworkProblems({ ...report, config, links: [bond, managed('eno2', { master: 'bond0', state })] });
  expect(find('no-carrier')).toEqual(['eno2, a port of bond0, has no link']);
  expect(find('up')).toEqual([]);
});

it('accepts and names an option of a managed bond that only the kernel has', () => {
  const bond = { type: 'bond', name: 'bond0', ports: ['eno2'], mode: '802.3ad' } satisfies Entry;
  const links = [
    exampleLink('eno2', { master: 'bond0' }),
    exampleLink('bond0', { type: 'bond', bond: { mode: '802.3ad', hashPolicy: 'layer2', lacpRate: 'fast' } }),
  ].map((link) => ({ ...link, networkFile: `/x/05-quorate-${link.name}.network` }));
  const host = { ...report, links, config: toConfig(nic('eno2'), bond) };
  expect(findNetworkProblems(host)).toEqual([]);
  expect(plan(toConfig(nic('eno2'), { ...bond, minLinks: 2 }), host).warnings.join()).toContain('lacpRate fast');
  expect(findNetworkProblems({ ...host, config: toConfig(nic('eno2'), { ...bond, lacpRate: 'slow' }) })).toEqual([
    'bond0 has other bond settings',
  ]);
});

describe('followNics', () => {
  const config = toConfig(nic('eth0'), nic('eth1'), { type: 'bond', name: 'bond0', ports: ['eth0'], primary: 'eth0' });

  it.each([
    ['exchanged names', { eth0: 'b', eth1: 'a' }, 'eth1', { eth1: 'a', eth0: 'b' }],
    ['a new card that takes the old name', { eth0: 'c', eth1: 'b', eth2: 'a' }, 'eth2', { eth2: 'a', eth1: 'b' }],
    ['a replaced card', { eth0: 'c', eth1: 'b' }, 'eth0', { eth0: 'c', eth1: 'b' }],
    ['a missing card', { eth1: 'b' }, 'eth0', { eth0: 'a', eth1: 'b' }],
    ['a missing card whose name another one takes', { eth0: 'b' }, 'missing0', { missing0: 'a', eth0: 'b' }],
    ['a shared address', { eth0: 'a', eth1: 'b', eth2: 'a' }, 'eth0', { eth1: 'b' }],
    ['a NIC without a permanent address', { eth0: undefined, eth1: 'b' }, 'eth0', { eth1: 'b' }],
  ])('handles %s', (_, hardware, port, nics) => {
    const links = Object.entries(hardware).map(([name, permanentMacAddress]) =>
      exampleLink(name, { permanentMacAddress }),
    );
    const followed = followNics(config, { eth0: 'a', eth1: 'b' }, links);
    expect(followed.nics).toEqual(nics);
    expect(followed.config.interfaces[2]).toMatchObject({ ports: [port], primary: port });
    expect(followNics(followed.config, followed.nics, links)).toEqual({ ...followed, names: new Map() });
  });
});

describe('the address of replicated storage', () => {
  const planOnStorageHost = (config: ReturnType<typeof toConfig> | null, host = report) =>
    planNetworkChange(config ?? toConfig(), {
      ...{ self: { name: 'n1', address: '10.0.0.11' }, report: host, peers: [peer], virtualIps: [] },
      storageAddress: '10.0.0.11',
    });

  it.each([{ addresses: ['10.0.0.50/24'] }, { dhcp: true }])('cannot be replaced by %j', (fields) => {
    expect(() => planOnStorageHost(toConfig(nic('eno1', fields)))).toThrow('the address of its replicated storage');
  });

  it('can be replaced if Ceph may stop on the host, but only within the storage network', () => {
    const plan = (address: string, network: string | null) =>
      planNetworkChange(toConfig(nic('eno1', { addresses: [address] })), {
        ...{ self: { name: 'n1', address: '10.0.0.11' }, report, peers: [peer], virtualIps: [] },
        ...{ storageAddress: '10.0.0.11', storageMove: { network } },
      });
    expect(plan('10.9.0.50/24', null).changes).toHaveLength(1);
    expect(plan('10.0.0.50/24', '10.0.0.0/24').changes).toHaveLength(1);
    expect(() => plan('10.9.0.50/24', '10.0.0.0/24')).toThrow('the address of its replicated storage');
  });

  it('can move to a bridge, also with its DHCP lease, and does not prevent other changes', () => {
    const addresses = ['10.0.0.11/24'];
    const leased = { ...report, links: [exampleLink('eno1', { addresses, dynamicAddresses: addresses, dhcpIaid: 7 })] };
    for (const host of [report, leased])
      expect(planOnStorageHost(planLanBridge(host, 'br0', 'eno1'), host).changes).toHaveLength(2);
    expect(planOnStorageHost(toConfig(nic('eno2', { addresses: ['10.20.0.11/24'] }))).changes).toHaveLength(1);
  });
});
