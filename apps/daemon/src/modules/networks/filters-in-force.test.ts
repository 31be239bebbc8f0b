import { explainDuringHold } from '@quorate/core/networks/explain-connection';
import { LoadBalancerSpecSchema } from '@quorate/core/networks/load-balancer';
import { DEFAULT_NETWORK } from '@quorate/core/networks/network';
import { compileFilter } from '@quorate/core/networks/network-rules';
import type { VmNic, VmSpec } from '@quorate/core/vms/vm';
import { describe, expect, it } from 'vitest';
import { toResource } from '../../platform/resources/resource-store';
import type { Hold } from '../resources/definitions/hold';
import { loadBalancerResource } from '../resources/definitions/load-balancer';
import { type VmRecord, vmResource } from '../resources/definitions/vm';
import { restrictSpec } from '../vms/state/confirm-restored-records';
import { applyHold, type Filters, listHeldSubjects } from './filters-in-force';

const REVISIONS = { modRevision: 1n, createRevision: 1n };
const CLUSTER = { generation: 2, servingNodes: ['a', 'b'], getProjectId: () => 'restored' };
const DB_GROUP = { name: 'db', project: 'default', spec: { selector: 'app=db', inbound: [], outbound: null } };

const nic = (number: number): VmNic => ({
  network: DEFAULT_NETWORK,
  mac: `52:54:00:00:00:0${number}`,
  address: `10.92.0.${number}`,
  forwards: [],
});
const spec = (name: string, nics: VmNic[]): VmSpec => ({
  ...{ id: name, name, project: 'default', cpus: 1, memoryBytes: 1, disks: [], iso: null, seed: null, nics },
  ...{ ha: false, startOrder: 1, snapshots: [], createdAt: '', createdBy: '' },
});
/** By default, the record is restored and not confirmed yet. */
const vm = (
  name: string,
  { app = 'none', number = 3, ...fields }: { app?: string; number?: number } & Partial<VmRecord>,
) => {
  const record: VmRecord = { v: 1, spec: spec(name, [nic(number)]), node: 'a', desired: 'running', task: null };
  return toResource(vmResource, { ...record, metadata: { labels: { app } }, ...fields }, REVISIONS);
};
const balancer = (name: string, owner: string, allowedSources: string[] = []) => {
  const parsed = LoadBalancerSpecSchema.parse({
    port: 80,
    selector: 'app=db',
    published: { port: 80, allowedSources },
  });
  const identity = { v: 1, id: name, name, project: 'default', createdAt: null, createdBy: null } as const;
  return toResource(loadBalancerResource, { ...identity, spec: parsed, address: '10.92.0.9', owner }, REVISIONS);
};

const apply = (records: Partial<Filters>, held: Partial<Hold>) => {
  const recorded: Filters = { vms: [], groups: [], balancers: [], rules: new Map(), ...records };
  const vms = [...(held.vms?.values() ?? [])].filter((entry) => entry !== null);
  const hold: Hold = {
    ...{ id: 'r1', isComplete: true, isProvisional: false, createdAt: '', released: new Set<string>() },
    ...{ groups: new Map(), rules: new Map(), balancers: new Map(), vms: new Map(), projectIds: new Map() },
    vmsById: new Map(vms.map((entry) => [entry.metadata.id, entry])),
    ...held,
  };
  const inForce = applyHold(recorded, hold, CLUSTER);
  return { ...inForce, subjects: [...listHeldSubjects(recorded, inForce)] };
};

describe('applyHold', () => {
  it('uses the held labels of a VM that has failed over, on its new node', () => {
    const { vms, subjects } = apply(
      { vms: [vm('db', { node: 'b', generation: 2 })], groups: [DB_GROUP], balancers: [balancer('shop', 'a')] },
      { vms: new Map([['old-name', vm('db', { app: 'db' })]]) },
    );
    expect(vms).toMatchObject([{ metadata: { labels: { app: 'db' } }, value: { node: 'b' } }]);
    expect(subjects).toEqual(['group/db', 'balancer/shop']);
  });

  it('disconnects the records of deleted VMs, but not a new VM with the same name', () => {
    const recorded = [
      vm('deleted', { number: 4 }),
      vm('missing', { generation: 2, provisional: { order: '1' } }),
      vm('new', { number: 5, generation: 2 }),
    ];
    const held = new Map(Object.entries({ deleted: null, missing: null, new: null, later: vm('later', {}) }));
    expect(apply({ vms: recorded }, { vms: held }).vms.map(({ value }) => value.spec.nics.length)).toEqual([0, 0, 1]);
  });

  it('serves the held load balancers, each on a node that is alive', () => {
    const { balancers, subjects } = apply(
      { balancers: [balancer('changed', 'b'), balancer('deleted', 'b')] },
      {
        balancers: new Map([
          ['changed', balancer('changed', 'a', ['192.0.2.0/24'])],
          ['deleted', null],
          ['later', balancer('later', 'lost')],
        ]),
      },
    );
    expect(balancers.map(({ name, value }) => [name, value.owner, value.spec.published?.allowedSources])).toEqual([
      ['changed', 'b', ['192.0.2.0/24']],
      ['later', 'a', []],
    ]);
    expect(subjects).toEqual(['balancer/changed', 'balancer/deleted']);
  });

  it('holds the rules of networks, except for a network that only the backup has', () => {
    const allow = { allow: ['api'], deny: [] };
    const deny = { allow: [], deny: ['192.0.2.5'] };
    const { rules, subjects } = apply(
      { rules: new Map(Object.entries({ default: allow, deleted: deny })) },
      { rules: new Map(Object.entries({ default: null, deleted: null, lab: deny })) },
    );
    expect([Object.fromEntries(rules), subjects]).toEqual([
      { deleted: deny, lab: deny },
      ['network/default', 'network/lab'],
    ]);
  });

  it.each(['later', null])('allows nothing in a project whose name had the ID %s before the restore', (id) => {
    const group = { ...DB_GROUP, name: 'db.shop', project: 'shop' };
    const moved = vm('moved', { spec: { ...spec('moved', [nic(3)]), project: 'shop' } });
    const restored = { allow: ['api'], deny: ['192.0.2.5'] };
    const { groups, rules, balancers, vms } = apply(
      { groups: [group], rules: new Map([['default.shop', restored]]), vms: [vm('moved', {})] },
      {
        projectIds: new Map([['shop', id]]),
        groups: new Map([['db.shop', null]]),
        rules: new Map([['default.shop', { allow: ['s3'], deny: [] }]]),
        balancers: new Map([['web.shop', balancer('web', 'a')]]),
        vms: new Map([['moved.shop', moved]]),
      },
    );
    expect([groups, balancers, vms[0]?.value.spec.nics]).toEqual([[group], [], []]);
    expect(rules.get('default.shop')).toEqual({ allow: [], deny: ['192.0.2.5'] });
  });
});

it('explains a connection with the filters in force, and says what acceptance changes', () => {
  const vms = ['web', 'db'].map((app, index) => ({
    ...{ name: app, project: 'default', labels: { app }, warning: null },
    nics: [nic(3 + index)],
  }));
  const recorded = { vms, groups: [], balancers: [], filter: compileFilter([], []) };
  const clusters = { recorded, inForce: { ...recorded, groups: [DB_GROUP] } };
  const input = { from: 'web', to: 'db', protocol: 'icmp' } as const;
  expect(explainDuringHold(input, clusters, { id: 'r1', isComplete: true })).toMatchObject({
    isAllowed: false,
    warnings: [expect.stringContaining('After "quorate restore accept r1", the connection is allowed.')],
  });
});

it('keeps a failover from restoring a NIC, a port forward or a missing filter', () => {
  const forward = (hostPort: number) => ({ protocol: 'tcp', hostPort, guestPort: 22 }) as const;
  const restored = spec('db', [nic(3), { ...nic(4), forwards: [forward(30_022), forward(30_023)] }]);
  const newer = spec('db', [{ ...nic(4), forwards: [forward(30_023), forward(30_024)], securityGroups: true }]);
  expect(restrictSpec(restored, { ...newer, isolated: true })).toMatchObject({
    isolated: true,
    nics: [{ mac: nic(4).mac, slot: 1, forwards: [forward(30_023)], securityGroups: true }],
  });
});

it('keeps a failover from restoring an allowed address', () => {
  const allow = (allowedAddresses: string[]) => spec('db', [{ ...nic(3), allowedAddresses }]);
  const { nics } = restrictSpec(allow(['10.92.9.9', '0.0.0.0/0']), allow(['10.92.9.9', '10.92.9.10']));
  expect(nics[0]?.allowedAddresses).toEqual(['10.92.9.9']);
});
