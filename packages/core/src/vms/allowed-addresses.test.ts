import { describe, expect, it } from 'vitest';
import { explainConnection } from '../networks/explain-connection';
import {
  createAddressIndex,
  DEFAULT_NETWORK,
  listPortableAddresses,
  type NetworkPlan,
  planNics,
} from '../networks/network';
import { compileFilter } from '../networks/network-rules';
import { PROXY_CIDR } from '../networks/overlay-addresses';
import { parseSecurityRule } from '../networks/security-rules';
import { AllowedAddressesSchema, resolveAllowedAddresses } from './allowed-addresses';
import type { VmNic } from './vm';

type Vm = { readonly name: string; readonly project: string; readonly nics: VmNic[] };
type Request = Partial<Parameters<typeof planNics>[0]['requests'][number]>;

const OFFICE: NetworkPlan = {
  ...DEFAULT_NETWORK,
  name: 'office',
  type: 'bridge',
  bridge: 'br0',
  cidr: '192.168.7.0/24',
  gateway: '192.168.7.1',
  range: { first: '192.168.7.100', last: '192.168.7.199' },
};

const toIndex = (vms: readonly Vm[]) => {
  const addresses = createAddressIndex();
  for (const vm of vms) addresses.add(vm);
  return addresses;
};
/** Plans a VM with one NIC. A name such as `web.shop` selects the project. */
const plan = (name: string, request: Request, vms: readonly Vm[] = []): Vm => {
  const project = name.split('.')[1] ?? 'default';
  const nics = planNics({
    name,
    project,
    requests: [{ network: DEFAULT_NETWORK, forwards: [], ...request }],
    currentNics: vms.find((vm) => vm.name === name)?.nics ?? [],
    node: 'n1',
    neighbors: [],
    addresses: toIndex(vms),
    newMac: () => `52:54:00:00:00:0${vms.length}`,
  });
  return { name, project, nics };
};

describe('the entries', () => {
  it.each(['10.0.0.5', '10.0.0.5-10.0.1.4', '10.1.0.0/24', '0.0.0.0/0'])('accepts %s', (entry) => {
    expect(AllowedAddressesSchema.parse([entry])).toEqual([entry]);
  });

  it.each([
    '',
    '10.0.0',
    '010.0.0.1',
    '10.0.0.9-10.0.0.5',
    '10.0.0.5/24',
    'fd00::1',
    '1.1.1.1-2.2.2.2-3.3.3.3',
    '1.1.1.1 }',
  ])('rejects "%s"', (entry) => expect(AllowedAddressesSchema.safeParse([entry]).success).toBe(false));

  it.each([
    [['10.92.0.1'], "it is the network's gateway"],
    [['10.92.0.2-10.92.0.9'], "it is the network's DNS server"],
    [['10.92.255.255'], 'not a valid VM address'],
    [['10.92.255.250-10.93.0.5'], 'only partly inside'],
    [['10.92.1.0/24', '10.92.2.1'], 'can have 256 allowed addresses'],
    [[PROXY_CIDR], 'is reserved'],
    [['169.254.169.254'], 'is reserved'],
  ])('rejects %j in the default network', (allowedAddresses, message) => {
    expect(() => plan('web', { allowedAddresses })).toThrow(message);
  });

  it('rejects the gateway of a bridge, and a bridge whose addresses are not managed', () => {
    expect(() => plan('web', { network: OFFICE, allowedAddresses: ['192.168.7.1'] })).toThrow('not a valid VM address');
    const network = { ...OFFICE, cidr: null, range: null };
    expect(() => plan('web', { network, allowedAddresses: ['192.168.7.5'] })).toThrow('does not manage the addresses');
  });

  it("never lets a routed range cover the network's own subnet or the proxies", () => {
    const nic = { network: DEFAULT_NETWORK, allowedAddresses: ['0.0.0.0/0', '10.92.7.1-10.92.7.2', '11.0.0.0/8'] };
    expect(resolveAllowedAddresses(nic, {})).toEqual({
      floatingAddresses: ['10.92.7.1', '10.92.7.2'],
      routedRanges: [
        { first: '1.0.0.0', last: '10.91.255.255' },
        { first: '10.93.0.0', last: '126.255.255.255' },
        { first: '128.0.0.0', last: '169.253.255.255' },
        { first: '169.255.0.0', last: '198.17.255.255' },
        { first: '198.20.0.0', last: '223.255.255.255' },
      ],
    });
    expect(resolveAllowedAddresses(nic, { isolated: true })).toEqual({});
  });
});

describe('floating addresses', () => {
  const first = plan('first', { allowedAddresses: ['10.92.0.3-10.92.0.4'] });

  it('are shared within a project, and are never assigned to a NIC', () => {
    const second = plan('second', { allowedAddresses: ['10.92.0.4'] }, [first]);
    expect([first, second].map(({ nics }) => nics[0]?.address)).toEqual(['10.92.0.5', '10.92.0.6']);
    expect(plan('third', {}, [first, second]).nics[0]?.address).toBe('10.92.0.7');
    expect(() => plan('third', { address: '10.92.0.3' }, [first])).toThrow('assigned to first, as an allowed address');
    expect(() => plan('first', { address: '10.92.0.3' }, [first])).toThrow('assigned to this VM');
    expect(() => plan('third', { allowedAddresses: ['10.92.0.4/30'] }, [first])).toThrow('belongs to first');
  });

  it('stay reserved until the last VM releases them', () => {
    const second = plan('second', { allowedAddresses: ['10.92.0.4'] }, [first]);
    const addresses = toIndex([first, second]);
    addresses.remove(first);
    const isReserved = (last: number) => addresses.getHolders('default')?.get(0x0a5c_0000 + last) !== undefined;
    expect([3, 4].map(isReserved)).toEqual([false, true]);
  });

  it('are kept by an edit, unless it removes them or changes the network', () => {
    const edit = (request: Request) => plan('first', { mac: first.nics[0]?.mac, ...request }, [first]).nics[0];
    expect(edit({})?.allowedAddresses).toEqual(['10.92.0.3-10.92.0.4']);
    for (const request of [{ allowedAddresses: [] }, { network: OFFICE }])
      expect(edit(request)).not.toHaveProperty('allowedAddresses');
  });

  it.each([{ gateway: '192.168.7.53' }, { dns: ['192.168.7.53'] }])('stay usable after the change %j', (change) => {
    const allowedAddresses = ['192.168.7.53'];
    const vms = [plan('a.shop', { network: OFFICE, allowedAddresses })];
    const request = { network: { ...OFFICE, ...change }, allowedAddresses };
    for (const name of ['a.shop', 'b.shop'])
      expect(plan(name, request, vms).nics).toMatchObject([{ allowedAddresses }]);
    expect(() => plan('a.zebra', request, vms)).toThrow('not a valid VM address');
    expect(() => plan('a.shop', request)).toThrow('not a valid VM address');
  });

  it('cannot be shared with another project on a bridge', () => {
    const vms = [plan('a.shop', { network: OFFICE, allowedAddresses: ['192.168.7.150'] })];
    const request = { network: OFFICE, allowedAddresses: ['192.168.7.150', '192.168.7.151'] };
    expect(() => plan('b.zebra', request, vms)).toThrow('belongs to a VM of another project');
    vms.push(plan('b.shop', request, vms));
    const moved = { name: 'b.shop', project: 'zebra', network: OFFICE, addresses: toIndex(vms) };
    expect(vms[1]?.nics.map((nic) => listPortableAddresses(nic, moved))).toEqual([['192.168.7.151']]);
  });

  it('match the selectors of their VMs in an explanation, unlike routed ranges', () => {
    const router = plan('router', { allowedAddresses: ['10.92.9.9', '10.50.0.0/24'] });
    const vms = [router, plan('db', {}, [router])].map((vm) => ({ ...vm, labels: { app: vm.name }, warning: null }));
    const spec = { selector: 'app=db', inbound: [parseSecurityRule('tcp from app=router', 'inbound')], outbound: null };
    const cluster = {
      vms,
      groups: [{ name: 'db', project: 'default', spec }],
      balancers: [],
      filter: compileFilter([], []),
    };
    const explain = (from: string, to: string) => explainConnection({ from, to, protocol: 'tcp', port: 80 }, cluster);
    expect(['10.92.9.9', '10.50.0.5'].map((from) => explain(from, 'db').isAllowed)).toEqual([true, false]);
    expect(explain('db', '10.92.9.9')).toMatchObject({
      isAllowed: true,
      warnings: [expect.stringContaining('while VM router holds it')],
    });
  });
});
