import { ConfigSchema } from '@quorate/core/config/schema';
import { checkDestination, compileFilter, type Endpoints } from '@quorate/core/networks/network-rules';
import type { NodeFacts } from '@quorate/core/nodes/node';
import { toFullName } from '@quorate/core/resources/names';
import { expect, it } from 'vitest';
import { toNodeInfo } from '../nodes/info';
import { buildNodeRecord } from '../resources/definitions/node';
import type { PoolRecord } from '../resources/definitions/pool';
import { mergeReported, planNodeEndpoints, planPoolEndpoints, planProtection } from './protected-endpoints';

it('protects the management ports of the replicas, the advertised URLs and the object store', () => {
  const { endpoints } = planProtection({
    config: ConfigSchema.parse({
      listeners: { public: { address: '[::]:9080' } },
      virtual_ip: { address: '192.0.2.100,2001:db8::1', interface: 'eth0' },
    }),
    selfName: 'a',
    members: [
      {
        name: 'a',
        peerUrls: ['https://192.0.2.1:2390'],
        replicaUrl: 'https://192.0.2.1:8443',
        publicUrl: 'https://quorate.test/path',
      },
      {
        name: '',
        peerUrls: ['https://joining.test:2380', 'https://[2001:db8::2]:2380'],
        replicaUrl: null,
        publicUrl: null,
      },
    ],
    ownAddresses: ['172.17.0.1/32'],
    objectStore: { endpoint: 'http://s3.test', bucket: 'acme', path_style: false },
  });
  const listed = (...services: string[]) =>
    endpoints
      .filter(({ service }) => services.includes(service))
      .flatMap(({ hosts, ports }) => hosts.flatMap((host) => ports.map((port) => `${host}:${port}`)));

  const hosts = ['172.17.0.1/32', '192.0.2.100', '192.0.2.1', 'joining.test'];
  const management = hosts.flatMap((host) => [9_080, 8_443, 2_379, 2_390].map((port) => `${host}:${port}`));
  expect(new Set(listed('cluster'))).toEqual(new Set([...management, 'joining.test:2380']));
  expect(listed('api')).toEqual(['172.17.0.1/32:9080', '192.0.2.100:9080', 'quorate.test:443']);
  expect(listed('object-store')).toEqual(['s3.test:80', 'acme.s3.test:80']);
});

const OWN = '192.0.2.1';
const OUTSIDE = '203.0.113.9';
const NAS = { place: { type: 'dir', path: '/srv/nas' }, nodes: ['b'] } as PoolRecord;

/** Plans the endpoints of a stored node that connects from `OWN`. */
const planNode = (facts: Partial<NodeFacts>, { isTrusted = false, pools = [NAS], host = OWN, port = 51_820 } = {}) => {
  const info = toNodeInfo(buildNodeRecord({ name: 'b', publicKeyPem: 'key', facts: facts as NodeFacts }, 0));
  const node = { ...info, isTrusted, linkAddress: OWN, tunnel: { host, port } };
  return planNodeEndpoints(node, { config: ConfigSchema.parse({}), managementPorts: [8_080], pools });
};
const check = (endpoints: Endpoints[], address: string, port: number) =>
  checkDestination(compileFilter(endpoints, []), { network: 'default', project: 'default', address, port });
const listBlocked = (endpoints: Endpoints[], address: string) =>
  [53, 443, 2_049, 3_300, 5_432, 8_080, 51_820, 61_000].filter(
    (port) => !check(mergeReported(endpoints), address, port).isAllowed,
  );

it("protects a node's own ports only on the address from which it connects, unless it is trusted", () => {
  const facts = { addresses: [`${OWN}/32`, `${OUTSIDE}/32`], transferPorts: '5432-5433', storageMemoryBytes: 1 };
  expect(listBlocked(planNode(facts), OWN)).toEqual([3_300, 5_432, 8_080, 51_820, 61_000]);
  expect(listBlocked(planNode(facts), OUTSIDE)).toEqual([61_000]);
  expect(listBlocked(planNode(facts, { isTrusted: true }), OUTSIDE)).toEqual([3_300, 5_432, 8_080, 51_820]);
  expect(check(planNode(facts), OWN, 5_432).message).toContain('reported by host b.');
});

it.each([
  ['0.0.0.0/0', true],
  ['128.0.0.0/1', true],
  ['unknown.test', true],
  ['203.0.113.0/24', false],
])('ignores the stored address %s (trusted: %s)', (address, isTrusted) => {
  const endpoints = planNode({ addresses: [address], nfsServers: [`${address}:2049`] }, { isTrusted });
  expect(new Set(endpoints.flatMap(({ hosts }) => hosts))).toEqual(new Set([OWN]));
});

it('bounds the ports and the WireGuard endpoint of an untrusted node', () => {
  expect(listBlocked(planNode({ transferPorts: '1-65535' }), OWN)).toEqual([8_080, 51_820, 61_000]);
  expect(listBlocked(planNode({}, { host: OUTSIDE, port: 5_432 }), OUTSIDE)).toEqual([61_000]);
});

it('protects only the standard NFS port for an untrusted node, and only if the node has a pool', () => {
  const facts = { nfsServers: [`${OUTSIDE}:2049`, `${OUTSIDE}:443`, `${OUTSIDE}:1-65535`] };
  expect(listBlocked(planNode(facts, { isTrusted: true }), OUTSIDE)).toEqual([443, 2_049]);
  expect(listBlocked(planNode(facts), OUTSIDE)).toEqual([2_049]);
  expect(listBlocked(planNode(facts, { pools: [] }), OUTSIDE)).toEqual([]);
});

it('sends one entry for nodes with the same ports', () => {
  const endpoints = [OWN, OUTSIDE].flatMap((host) => planNode({}, { isTrusted: true, host }));
  expect(mergeReported(endpoints)).toEqual([{ service: 'cluster', hosts: [OWN, OUTSIDE], ports: [8_080, 51_820] }]);
});

it.each(['default', 'shop'])('protects the Ceph ports of a pool from the guests of project %s', (project) => {
  const ceph = { fsid: '', user: 'quorate', monitors: ['192.0.2.1:4000', '192.0.2.2', '[2001:db8::1]:3300'] };
  const cephDaemons = { hosts: ['192.0.2.3'], ports: [9_000] };
  const pools = [
    { place: { type: 'dir' }, nodes: [] },
    { place: { type: 'rbd' }, nodes: ['a'], ceph, cephDaemons },
  ];
  const filter = compileFilter(planPoolEndpoints(pools as PoolRecord[], [{ name: 'a', isReplica: true }]), []);
  const listOpen = (address: string) =>
    [443, 3_300, 4_000, 6_789, 6_800, 7_568, 9_000].filter(
      (port) => checkDestination(filter, { network: toFullName('default', project), project, address, port }).isAllowed,
    );
  for (const address of ['192.0.2.1', '192.0.2.2', '192.0.2.3']) expect(listOpen(address)).toEqual([443]);
  expect(listOpen('192.0.2.4')).toHaveLength(7);
});

it('accepts no ports from a pool without a trusted node, and names its nodes', () => {
  const pool = { place: { type: 'rbd' }, nodes: ['b'], cephDaemons: { hosts: [OUTSIDE], ports: [443] } };
  const endpoints = planPoolEndpoints([pool as PoolRecord], [{ name: 'a', isReplica: true }, { name: 'b' }]);
  expect(listBlocked(endpoints, OUTSIDE)).toEqual([3_300]);
  expect(check(endpoints, OUTSIDE, 3_300).message).toContain('reported by host b.');
});
