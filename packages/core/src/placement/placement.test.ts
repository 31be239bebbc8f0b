import { describe, expect, it } from 'vitest';
import { DEFAULT_NETWORK } from '../networks/network';
import { GIB } from '../units';
import { NetworkConfigSchema, type VmSpec } from '../vms/vm';
import type { PlacementVm } from './cluster-load';
import {
  checkFreeSpace,
  evaluateNodes,
  findBestNode,
  findPinReason,
  type PlacementCluster,
  type PlacementRequest,
  requireSizeFits,
  toPlacementError,
} from './placement';
import { buildCluster, buildNode, buildVm } from './testing/placement-cluster';

const web = buildVm('web');
const n1 = buildNode('n1');
const n2 = buildNode('n2');
const threeNodes = [n1, buildNode('n10'), n2];
const errorWith = (code: string, message: string) =>
  expect.objectContaining({ code, message: expect.stringContaining(message) });

const placeVm = (vm: PlacementVm, cluster: PlacementCluster, options: Omit<PlacementRequest, 'vm'> = {}): string => {
  const evaluations = evaluateNodes({ vm, ...options }, cluster);
  const best = findBestNode(evaluations);
  if (best === null) throw toPlacementError({ vm, ...options }, evaluations, cluster);
  return best.node;
};

describe('the scheduler', () => {
  it('prefers KVM to emulation and emulation to failed KVM, unless the VM is always emulated', () => {
    const capabilities = ['emulate-x86_64'] as const;
    const nodes = [
      buildNode('n1', { accel: 'kvm', kvmFailure: '/dev/kvm does not exist' }),
      buildNode('n2', { accel: 'tcg', capabilities }),
      buildNode('n3', { accel: 'kvm', capabilities }),
    ];
    const cluster = buildCluster(nodes, { n3: [buildVm('a', 4)] });
    expect(placeVm(web, cluster)).toBe('n3');
    expect(placeVm(web, cluster, { excludedNodes: ['n3'] })).toBe('n2');
    expect(placeVm(buildVm('web', 1, { capabilities }), cluster)).toBe('n2');
  });

  it('does not give every VM to an untrusted node that reports far more memory than the others', () => {
    const place = (isTrusted: boolean) =>
      placeVm(web, buildCluster([buildNode('n1', { memoryBytes: 2 ** 50, isTrusted }), n2], { n1: [buildVm('a', 4)] }));
    expect([place(false), place(true)]).toEqual(['n2', 'n1']);
  });

  it('does not move a VM to a node that has lost its pool', () => {
    const vm = buildVm('web', 1, { pools: ['nas'] });
    const cluster = {
      ...buildCluster([buildNode('n1', { lostPools: ['nas'] }), n2], { n2: [buildVm('a', 4)] }),
      poolNodes: new Map([['nas', new Set(['n1', 'n2'])]]),
    };
    expect(placeVm(vm, cluster)).toBe('n2');
    expect(() => placeVm(vm, cluster, { node: 'n1' })).toThrow('is not responding on host n1');
  });

  it('applies anti-affinity only within a project', () => {
    const buildDb = (name: string, project: string) =>
      buildVm(`${name}.${project}`, 1, { project, labels: { app: 'db' }, rules: { requiredAntiAffinity: ['app'] } });
    const cluster = buildCluster([buildNode('n2')], { n2: [buildDb('a', 'shop')] });
    expect(placeVm(buildDb('b', 'blog'), cluster)).toBe('n2');
    expect(() => placeVm(buildDb('b', 'shop'), cluster)).toThrow(/n2 has VM a\.shop/);
  });

  it('prefers the node with the smallest share of allocated memory, then the node with the fewest VMs', () => {
    expect(placeVm(web, buildCluster(threeNodes), { excludedNodes: ['n1'] })).toBe('n2');
    expect(placeVm(web, buildCluster(threeNodes, { n1: [buildVm('a')], n2: [buildVm('b', 0)] }))).toBe('n10');
    const large = buildNode('n2', { memoryBytes: 64 * GIB, isReplica: true });
    expect(placeVm(web, buildCluster([n1, large], { n2: [buildVm('a', 4)] }))).toBe('n2');
  });

  it('does not overcommit memory by default, and does not count the memory of the VM being placed twice', () => {
    expect(() => placeVm(web, buildCluster([n1], { n1: [buildVm('a', 7)] }))).toThrow(
      errorWith('NODE_UNSCHEDULABLE', 'n1 has 512 MiB of unallocated memory'),
    );
    expect(placeVm(buildVm('web', 7), buildCluster([n1], { n1: [buildVm('web', 7)] }))).toBe('n1');
  });

  it('requires one node that is large enough for both the memory and the vCPUs of a VM', () => {
    const nodes = [buildNode('cpus', { cpus: 16, state: 'not-ready' }), buildNode('memory', { memoryBytes: 64 * GIB })];
    const limited = { ...buildCluster(nodes, { memory: [buildVm('a', 60)] }), overcommit: { memory: 2, cpu: 2 } };
    const check = (cpus: number, gib: number, cluster: PlacementCluster) => () =>
      requireSizeFits({ name: 'db', cpus, memoryBytes: gib * GIB }, cluster);
    expect(check(32, 15, limited)).not.toThrow();
    expect(check(8, 127, limited)).not.toThrow();
    expect(check(9, 16, limited)).toThrow(errorWith('NODE_UNSCHEDULABLE', 'provides more than 8'));
    expect(check(1, 128, limited)).toThrow(errorWith('NODE_UNSCHEDULABLE', 'the largest host provides 130048 MiB'));
    expect(check(200, 1, buildCluster(nodes))).not.toThrow();
    expect(check(200, 1_000, buildCluster([]))).not.toThrow();
  });

  it('applies the overcommit ratios', () => {
    const cluster = buildCluster([n1], { n1: [buildVm('a', 7, { cpus: 7 })] });
    const overcommitted = { ...cluster, overcommit: { memory: 2, cpu: 2 } };
    expect(placeVm(buildVm('web', 8), overcommitted)).toBe('n1');
    expect(() => placeVm(buildVm('web', 9), overcommitted)).toThrow('8192 MiB of unallocated memory');
    expect(() => placeVm(buildVm('web', 1, { cpus: 2 }), overcommitted)).toThrow('n1 has 1 unallocated vCPUs');
    expect(placeVm(buildVm('web', 0.25, { cpus: 200 }), cluster)).toBe('n1');
  });

  it('places no new VM on a cordoned node, but starts a VM that is already there', () => {
    const nodes = [buildNode('n1', { state: 'cordoned' }), n2];
    const cluster = buildCluster(nodes, { n1: [buildVm('db', 0)], n2: [buildVm('large', 4)] });
    expect(placeVm(web, cluster)).toBe('n2');
    expect(() => placeVm(buildVm('large'), cluster, { node: 'n1' })).toThrow('n1 accepts no new VMs');
    expect(placeVm(buildVm('db'), cluster, { node: 'n1' })).toBe('n1');
  });

  it('avoids a node on which another VM has the same port forward', () => {
    const forwards = [{ protocol: 'tcp', hostPort: 8_080, guestPort: 80 } as const];
    const nics = [{ network: DEFAULT_NETWORK, mac: '', address: null, forwards }];
    const cluster = buildCluster([n1, n2], { n1: [buildVm('a', 0, { nics })], n2: [buildVm('large', 4)] });
    expect(placeVm(buildVm('web', 1, { nics }), cluster)).toBe('n2');
    expect(placeVm(buildVm('a', 1, { nics }), cluster)).toBe('n1');
  });

  it('fails with the error code that all nodes share, and gives the reason for each node', () => {
    expect(() => placeVm(web, buildCluster([buildNode('n1', { qemuVersion: null })]))).toThrow(
      errorWith('QEMU_MISSING', 'n1 does not have QEMU installed'),
    );
    const nodes = [buildNode('n1', { state: 'not-ready' }), n2];
    const cluster = { ...buildCluster(nodes), poolNodes: new Map([['fast', new Set(['n1'])]]) };
    expect(() => placeVm(buildVm('web', 1, { pools: ['fast'] }), cluster)).toThrow(
      errorWith('NODE_UNSCHEDULABLE', 'n1 is not ready; n2 does not have storage pool fast'),
    );
    expect(() => placeVm(web, cluster, { node: 'n9' })).toThrow(errorWith('NOT_FOUND', 'host n9 does not exist'));
    expect(() => placeVm(web, buildCluster([n1]), { excludedNodes: ['n1'] })).toThrow(
      errorWith('NODE_UNSCHEDULABLE', 'no other host'),
    );
  });

  it('rejects a full pool, and accepts a pool whose free space is unknown', () => {
    const write = { node: 'n1', pool: 'fast', bytes: 0 };
    expect(checkFreeSpace(write, 2 ** 20)).toEqual(errorWith('POOL_FULL', '1 MiB free in storage pool fast'));
    expect(checkFreeSpace(write, null)).toBeNull();
  });
});

describe('placement rules', () => {
  const labels = { app: 'db' };
  const large = buildVm('large', 6);

  it('restrict a VM to the nodes that match a required selector, and favor those that match a preferred one', () => {
    const cluster = buildCluster([n1, buildNode('n2', { labels: { disk: 'ssd' } })], { n2: [large] });
    const required = { rules: { requiredNodeSelectors: ['disk=ssd'] } };
    const preferred = { rules: { preferredNodeSelectors: ['disk=ssd'] } };
    expect(placeVm(buildVm('web', 1, required), cluster)).toBe('n2');
    expect(() => placeVm(buildVm('web', 2, required), cluster)).toThrow('n1 does not match the host selector');
    expect(placeVm(buildVm('web', 1, preferred), cluster)).toBe('n2');
    expect(placeVm(buildVm('web', 2, preferred), cluster)).toBe('n1');
  });

  it.each([
    [{ requiredAntiAffinity: ['app=db'] }, true],
    [{ preferredAntiAffinity: ['app=db'] }, false],
    [{ spread: ['db'] }, false],
  ])('keep VMs apart in both directions with %j', (rules, isRequired) => {
    const owner = buildVm('web', 1, { rules });
    const db = buildVm('db', 1, { labels });
    for (const [vm, other] of [
      [owner, db],
      [db, owner],
    ] as const) {
      expect(placeVm(vm, buildCluster([n1, n2], { n1: [other], n2: [large] }))).toBe('n2');
      const placeTogether = () => placeVm(vm, buildCluster([n1], { n1: [other] }));
      if (isRequired) expect(placeTogether).toThrow('web has the anti-affinity rule "app=db"');
      else expect(placeTogether()).toBe('n1');
    }
  });

  it('do not keep a VM apart from itself, and let a required rule override a preferred one', () => {
    const strict = buildVm('db1', 1, { labels, rules: { requiredAntiAffinity: ['app=db'] } });
    const lenient = buildVm('db2', 1, { labels, rules: { preferredAntiAffinity: ['app=db'] } });
    const cluster = buildCluster([n1], { n1: [strict] });
    expect(placeVm(strict, cluster)).toBe('n1');
    expect(() => placeVm(lenient, cluster)).toThrow('db1 has the anti-affinity rule');
  });
});

describe('a VM whose spec was reported by its node', () => {
  const place = { name: 'shared', type: 'dir', path: '/srv/vms' } as const;
  const network = {
    name: 'lan',
    project: 'default',
    type: 'bridge',
    bridge: 'br0',
    cidr: null,
    gateway: null,
  } as const;
  const known = { pools: [{ place, nodes: ['n1'] }], networks: [network] };
  const specWith = (pool: object, other: object) =>
    ({
      name: 'web',
      ha: true,
      iso: null,
      seed: null,
      disks: [{ volume: { pool: { ...place, ...pool } } }],
      nics: [{ network: { ...network, ...other } }],
    }) as unknown as VmSpec;

  it('may leave the node only if its pools and networks are registered for that node', () => {
    expect(findPinReason({ spec: specWith({}, {}), node: 'n1' }, known)).toBeNull();
    expect(findPinReason({ spec: specWith({ path: '/srv/other' }, {}), node: 'n1' }, known)).toContain(
      'its storage pool shared',
    );
    expect(findPinReason({ spec: specWith({}, {}), node: 'n2' }, known)).toContain('its storage pool shared');
    expect(findPinReason({ spec: specWith({}, { bridge: 'br1' }), node: 'n1' }, known)).toContain('its network lan');
  });

  it('cannot pass QEMU options in a CIDR field', () => {
    expect(NetworkConfigSchema.safeParse({ ...network, cidr: '10.0.0.0/16,more' }).success).toBe(false);
  });
});

describe('a VM with a security group', () => {
  const spec = { selector: 'app=db', inbound: [], outbound: null };
  const securityGroups = [{ name: 'db', project: 'default', spec }];
  const nic = { network: DEFAULT_NETWORK, mac: '52:54:00:00:00:01', address: '10.92.0.3', forwards: [] };
  const db = buildVm('db', 1, { labels: { app: 'db' }, nics: [nic] });
  const nodes = [n1, buildNode('n2', { capabilities: ['firewall'] })];
  const cluster = { ...buildCluster(nodes, { n1: [db], n2: [web] }), securityGroups };

  it('runs only on a node that can enforce the group', () => {
    expect(placeVm(db, cluster)).toBe('n2');
    expect(() => placeVm(db, cluster, { node: 'n1' })).toThrow('n1 cannot enforce security groups');
    expect(placeVm({ ...db, labels: {} }, cluster)).toBe('n1');
    expect(placeVm({ ...db, memoryBytes: 0 }, cluster, { node: 'n1' })).toBe('n1');
  });

  it('needs such a node on a bridge only if a filter is turned on', () => {
    const bridged = { ...nic, network: { ...DEFAULT_NETWORK, type: 'bridge' as const } };
    expect(placeVm({ ...db, nics: [bridged] }, cluster)).toBe('n1');
    expect(placeVm({ ...db, nics: [{ ...bridged, antiSpoofing: true }] }, cluster)).toBe('n2');
  });
});

it('subtracts the memory of Ceph before it applies the overcommit ratio', () => {
  const node = buildNode('a', { storageMemoryBytes: 3.5 * GIB });
  const cluster = { ...buildCluster([node]), overcommit: { memory: 2, cpu: 0 } };
  const evaluate = (gib: number) => evaluateNodes({ vm: buildVm('web', gib) }, cluster);
  expect(evaluate(8)).toMatchObject([{ rejections: [], memoryShare: 8 / 4.5 }]);
  expect(evaluate(9)).toMatchObject([{ rejections: [{ message: expect.stringContaining('has 8192 MiB') }] }]);
});

describe('an isolated VM', () => {
  const nic = { network: DEFAULT_NETWORK, mac: '52:54:00:00:00:01', address: '10.92.0.3', forwards: [] };
  const copy = buildVm('copy', 1, { isolated: true, nics: [nic] });
  const nodes = [n1, buildNode('n2', { capabilities: ['isolation'] })];

  it('starts only on a node that enforces the isolation', () => {
    const cluster = buildCluster(nodes, { n1: [{ ...copy, memoryBytes: 0 }], n2: [web] });
    expect(placeVm(copy, cluster)).toBe('n2');
    expect(() => placeVm(copy, cluster, { node: 'n1' })).toThrow('n1 cannot isolate VMs');
    expect(placeVm({ ...copy, nics: [] }, cluster, { node: 'n1' })).toBe('n1');
  });

  it('stays on the node on which it already runs', () => {
    expect(placeVm(copy, buildCluster(nodes, { n1: [copy] }), { node: 'n1' })).toBe('n1');
  });
});
