import { describe, expect, it } from 'vitest';
import { findDefaultRouteNic } from './default-route';
import { createAddressIndex, DEFAULT_NETWORK, type NetworkPlan, planNics } from './network';
import { findBridgeProblem, toClonedNicRequest } from './nic-options';

type Input = Parameters<typeof planNics>[0];
type Overrides = Partial<Input> & { readonly others?: Input['neighbors'] };
const range = { first: '192.168.7.1', last: '192.168.7.3' };
const OFFICE: NetworkPlan = {
  name: 'office',
  project: 'default',
  type: 'bridge',
  bridge: 'br0',
  cidr: '192.168.7.0/24',
  gateway: '192.168.7.1',
  range,
};
const WEB_FORWARDS = [{ protocol: 'tcp', hostPort: 8_081, guestPort: 80 } as const];

const plan = (
  requests: readonly Partial<Input['requests'][number]>[],
  { others = [], ...overrides }: Overrides = {},
) => {
  const addresses = createAddressIndex();
  for (const other of others) addresses.add(other);
  let macCount = 0;
  const all = requests.map((request) => ({ network: DEFAULT_NETWORK, forwards: [], ...request }));
  return planNics({
    requests: all,
    currentNics: [],
    node: 'n1',
    name: 'new',
    project: 'default',
    neighbors: others,
    addresses,
    newMac: () => `52:54:00:00:00:0${macCount++}`,
    ...overrides,
  });
};
const others = [{ name: 'web', project: 'default', nics: plan([{ forwards: WEB_FORWARDS }]) }];

describe('planNics', () => {
  it('assigns a MAC and an IP address that no VM on any node has', () => {
    expect(plan([{}, { address: '10.92.0.4' }], { others, node: 'n2', neighbors: [] })).toMatchObject([
      { mac: '52:54:00:00:00:01', address: '10.92.0.5' },
      { mac: '52:54:00:00:00:02', address: '10.92.0.4' },
    ]);
  });

  it("does not attach a kept or cloned NIC to a bridge that has taken its network's name", () => {
    const currentNics = plan([{ network: { ...DEFAULT_NETWORK, name: OFFICE.name } }]);
    const cloned = currentNics.map((nic, index) => ({ ...toClonedNicRequest(nic, index), network: OFFICE }));
    expect(() => plan(cloned)).toThrow('overlay network office no longer exists');
    expect(() => plan([{ network: OFFICE }], { currentNics })).toThrow('overlay network office no longer exists');
  });

  it('keeps the MAC and IP address of a NIC that stays in its network', () => {
    const currentNics = plan([{ address: '10.92.3.3' }, { network: OFFICE }]);
    expect(plan([{ network: OFFICE }, {}], { currentNics })).toEqual([
      { ...currentNics[1], slot: 1 },
      { ...currentNics[0], slot: 0 },
    ]);
  });

  it('treats the addresses of the VM itself and of a removed VM as free', () => {
    expect(plan([{ address: '10.92.0.3' }], { others, name: 'web' })).toMatchObject([{ address: '10.92.0.3' }]);
    const addresses = createAddressIndex();
    const web = { name: 'web', project: 'default', nics: plan([{}]) };
    const twin = { ...web, name: 'twin' };
    for (const vm of [web, twin]) addresses.add(vm);
    addresses.remove(web);
    expect(plan([{}], { addresses })).toMatchObject([{ address: '10.92.0.4' }]);
    addresses.remove(twin);
    expect(plan([{}], { addresses })).toEqual(web.nics);
  });

  it('assigns addresses from the range, skips the gateway, and fails when none is left', () => {
    expect(plan([{ network: OFFICE }, { network: OFFICE }]).map(({ address }) => address)).toEqual([
      '192.168.7.2',
      '192.168.7.3',
    ]);
    expect(() => plan([{ network: OFFICE }, { network: OFFICE }, { network: OFFICE }])).toThrow('no free IP addresses');
  });

  it.each([{ address: '10.92.0.3' }, { forwards: WEB_FORWARDS }])(
    'does not name a VM of another project that has %j',
    (request) => {
      expect(() => plan([request], { others, name: 'new.shop', project: 'shop' })).toThrow(
        /to a VM of another project$/,
      );
    },
  );

  it('allows a port forward that a VM on another node also has', () => {
    expect(plan([{ forwards: WEB_FORWARDS }], { others, node: 'n2', neighbors: [] })).toMatchObject([
      { forwards: WEB_FORWARDS },
    ]);
  });

  it.each([
    [[{ address: '10.92.0.3' }], 'is already assigned to web'],
    [[{ address: '10.92.0.2' }], 'is not a valid VM address'],
    [[{ address: '10.92.255.255' }], 'is not a valid VM address'],
    [[{ network: { ...OFFICE, cidr: null }, address: '192.168.7.9' }], 'does not manage the addresses'],
    [[{ forwards: WEB_FORWARDS }], 'is already forwarded to VM web'],
    [[{ forwards: [...WEB_FORWARDS, ...WEB_FORWARDS] }], 'forwarded twice'],
    [[{ network: OFFICE, forwards: [{ protocol: 'udp', hostPort: 8_081, guestPort: 1 } as const] }], 'is a bridge'],
  ])('rejects %j', (requests, message) => expect(() => plan(requests, { others })).toThrow(message));
});

describe('the slots and options of NICs', () => {
  const LAN: NetworkPlan = { ...OFFICE, name: 'lan', cidr: null, gateway: null, range: null };
  const currentNics = plan([{}, { network: LAN, vlan: 10 }, { network: LAN, vlan: 20, rateLimitMbps: 5 }]);
  const lastMac = currentNics[2]?.mac;

  it('stay with a NIC when another NIC is removed, and a new NIC gets the lowest free slot', () => {
    const [kept, added] = plan([{ network: LAN, mac: lastMac }, { network: OFFICE }], { currentNics });
    expect(kept).toEqual({ ...currentNics[2], slot: 2 });
    expect(added).toMatchObject({ slot: 0, mac: '52:54:00:00:00:03' });
  });

  it('are removed by null, and a VLAN tag does not follow the NIC to another network', () => {
    const [cleared] = plan([{ network: LAN, mac: lastMac, rateLimitMbps: null }], { currentNics });
    expect([cleared?.vlan, cleared?.rateLimitMbps]).toEqual([20, undefined]);
    const [moved] = plan([{ network: OFFICE, mac: lastMac }], { currentNics });
    expect([moved?.mac, moved?.vlan, moved?.rateLimitMbps]).toEqual([lastMac, undefined, 5]);
  });

  it.each([
    [[{ vlan: 10 }], 'a VLAN tag requires a bridge network'],
    [[{ rateLimitMbps: 10 }], 'a rate limit requires a bridge network'],
    [[{ network: { ...LAN, vlan: 30 }, vlan: 10 }], 'are in VLAN 30'],
    [[{ trunks: '10' }], 'trunks require a bridge network without a VLAN'],
    [[{ network: { ...LAN, vlan: 30 }, trunks: '31' }], 'trunks require a bridge network without a VLAN'],
    [[{ network: LAN, trunks: '31', antiSpoofing: true }], 'cannot have anti-spoofing'],
    [[{ network: LAN, trunks: '31', securityGroups: true }], 'cannot have security groups'],
    [[{ mac: others[0]?.nics[0]?.mac }], 'another NIC already has the MAC address'],
    [[{ mac: '02:00:00:00:00:01' }, { mac: '02:00:00:00:00:01' }], 'another NIC already has the MAC address'],
  ])('are rejected for %j', (requests, message) => {
    expect(() => plan(requests, { others })).toThrow(message);
  });

  it('keep trunks only in their network, without filters, and on VLAN-aware bridges', () => {
    const nics = plan([{ network: LAN, trunks: '5,20-29' }]);
    const edit = (request: object) => plan([{ network: LAN, mac: nics[0]?.mac, ...request }], { currentNics: nics })[0];
    expect(edit({ vlan: 5 })).toMatchObject({ vlan: 5, trunks: '5,20-29' });
    for (const request of [{ trunks: null }, { trunks: '' }, { network: OFFICE }])
      expect(edit(request)).not.toHaveProperty('trunks');
    expect(() => edit({ securityGroups: true })).toThrow('cannot have security groups');
    const bridges = { bridges: ['br0'], details: [{ name: 'br0', mtu: 1_500, isVlanAware: false }] };
    expect(nics.map((nic) => findBridgeProblem(nic, bridges))[0]).toContain('is not VLAN-aware');
  });

  it('keep a tagged NIC off bridges that ignore VLANs', () => {
    const nics = plan([{ network: { ...LAN, vlan: 30, mtu: 9_000 } }]);
    const check = (mtu: number, isVlanAware: boolean) =>
      nics.map((nic) => findBridgeProblem(nic, { bridges: ['br0'], details: [{ name: 'br0', mtu, isVlanAware }] }))[0];
    expect(check(9_000, false)).toContain('is not VLAN-aware');
    expect(check(1_500, true)).toContain('has an MTU of 1500');
    expect(check(9_000, true)).toBeNull();
  });

  it("keep a guest that would use Ethernet's MTU off a bridge with a smaller one", () => {
    const bridges = { bridges: ['br0'], details: [{ name: 'br0', mtu: 1_400, isVlanAware: false }] };
    expect(findBridgeProblem({ network: OFFICE }, bridges)).toContain('MTU to 1400');
  });
});

describe('the default route', () => {
  const dhcp = { network: { ...OFFICE, name: 'dhcp', cidr: null, gateway: null, range: null } };
  const storage = { network: { ...OFFICE, gateway: null } };
  const find = (nics: ReturnType<typeof plan>) => findDefaultRouteNic(nics)?.network.name;

  it('prefers a bridge with a router, unless a request decides', () => {
    expect(find(plan([{}, storage, dhcp]))).toBe('dhcp');
    expect(find(plan([storage, {}]))).toBe('default');
    expect(find(plan([{ defaultRoute: true }, dhcp]))).toBe('default');
    expect(find(plan([{}, { ...dhcp, defaultRoute: false }]))).toBe('default');
    expect(find(plan([storage]))).toBeUndefined();
    const forwards = WEB_FORWARDS.map((forward) => ({ ...forward, clientAddress: 'preserve' as const }));
    expect(find(plan([dhcp, { forwards }]))).toBe('default');
  });

  it('stays with its NIC until a request moves it or removes the NIC', () => {
    const added = plan([{}, dhcp], { currentNics: plan([{}]) });
    expect(find(added)).toBe('default');
    expect(find(plan([dhcp, {}], { currentNics: added }))).toBe('default');
    expect(find(plan([dhcp], { currentNics: added }))).toBe('dhcp');
    expect(find(plan([{ defaultRoute: false }, dhcp], { currentNics: added }))).toBe('dhcp');
    const moved = plan([{}, { ...dhcp, defaultRoute: true }], { currentNics: added });
    expect(moved.map(({ defaultRoute }) => defaultRoute)).toEqual([undefined, true]);
  });

  it('is rejected for two NICs, and for a network without a gateway', () => {
    expect(() => plan([{ defaultRoute: true }, { ...dhcp, defaultRoute: true }])).toThrow('only one NIC');
    expect(() => plan([{ ...storage, defaultRoute: true }])).toThrow('has no gateway');
  });
});

it('lets a VM keep an address that has become a DNS server of its network', () => {
  const currentNics = plan([{ network: OFFICE }]);
  const dns = currentNics.map(({ address }) => String(address));
  expect(plan([{ network: { ...OFFICE, dns } }], { currentNics })).toMatchObject([{ address: dns[0] }]);
  expect(() => plan([{ network: { ...OFFICE, dns }, address: dns[0] }])).toThrow('not a valid VM address');
});

it('names the VM that has a MAC address only within its project', () => {
  const index = createAddressIndex();
  const mac = '02:00:00:00:00:07';
  index.add({ name: 'db.shop', project: 'shop', nics: plan([{ mac }]) });
  expect(index.describeMacHolder(mac, 'shop')).toBe('VM db.shop');
  expect(index.describeMacHolder(mac, 'default')).toBe('a VM of another project');
  expect(index.describeMacHolder('02:00:00:00:00:08', 'shop')).toBeUndefined();
});
