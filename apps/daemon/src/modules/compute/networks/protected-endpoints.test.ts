import { checkDestination, compileFilter } from '@quorate/core/compute/network-rules';
import { ConfigSchema } from '@quorate/core/config/schema';
import { toFullName } from '@quorate/core/resources/names';
import { expect, it } from 'vitest';
import type { PoolRecord } from '../definitions/pool';
import {
  planNfsEndpoints,
  planNodeEndpoints,
  planPoolEndpoints,
  planProtection,
  planStorageEndpoints,
} from './protected-endpoints';

it('protects the management ports on all hosts, the advertised URLs and the object store', () => {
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
    nodeAddresses: ['192.0.2.50/32'],
    objectStore: { endpoint: 'http://s3.test', bucket: 'acme', path_style: false },
  });
  const listed = (...services: string[]) =>
    endpoints
      .filter(({ service }) => services.includes(service))
      .flatMap(({ hosts, ports }) => hosts.flatMap((host) => ports.map((port) => `${host}:${port}`)));

  const hosts = ['172.17.0.1/32', '192.0.2.100', '192.0.2.50/32', '192.0.2.1', 'joining.test'];
  const management = hosts.flatMap((host) => [9_080, 8_443, 2_379, 2_390].map((port) => `${host}:${port}`));
  expect(new Set(listed('cluster'))).toEqual(new Set([...management, 'joining.test:2380']));
  expect(listed('api')).toEqual(['172.17.0.1/32:9080', '192.0.2.100:9080', 'quorate.test:443']);
  expect(listed('object-store')).toEqual(['s3.test:80', 'acme.s3.test:80']);
});

it('protects the transfer ports and the WireGuard port of each node', () => {
  const nodes = [
    { name: 'a', addresses: ['192.0.2.1/32'], transferPorts: '61000-61002' },
    { name: 'old', addresses: ['192.0.2.2/32'] },
  ];
  expect(planNodeEndpoints(nodes, new Map([['a', { host: '203.0.113.1', port: 61_820 }]]))).toEqual([
    { service: 'cluster', hosts: ['192.0.2.1/32', '203.0.113.1'], ports: [61_000, 61_001, 61_002, 61_820] },
  ]);
});

it.each(['default', 'shop'])('protects the Ceph ports of a pool from the guests of project %s', (project) => {
  const ceph = { fsid: '', user: 'quorate', monitors: ['192.0.2.1:4000', '192.0.2.2', '[2001:db8::1]:3300'] };
  const cephDaemons = { hosts: ['192.0.2.3'], ports: [9_000] };
  const pools = [{ place: { type: 'dir' } }, { place: { type: 'rbd' }, ceph, cephDaemons }];
  const filter = compileFilter(planPoolEndpoints(pools as PoolRecord[]), []);
  const listOpen = (address: string) =>
    [443, 3_300, 4_000, 6_789, 6_800, 7_568, 9_000].filter(
      (port) => checkDestination(filter, { network: toFullName('default', project), project, address, port }).isAllowed,
    );
  for (const address of ['192.0.2.1', '192.0.2.2', '192.0.2.3']) expect(listOpen(address)).toEqual([443]);
  expect(listOpen('192.0.2.4')).toHaveLength(7);
});

it("protects the NFS servers that nodes have mounted from the default project's guests", () => {
  const filter = compileFilter(planNfsEndpoints([{}, { nfsServers: ['192.0.2.1:2049'] }]), []);
  const isOpen = (address: string, port: number) =>
    checkDestination(filter, { network: 'default', project: 'default', address, port }).isAllowed;
  expect([isOpen('192.0.2.1', 2_049), isOpen('192.0.2.1', 443), isOpen('192.0.2.2', 2_049)]).toEqual([
    false,
    true,
    true,
  ]);
});

it('protects the ports of a node that runs Ceph, even without a storage pool', () => {
  const nodes = [
    { addresses: ['192.0.2.1/32'], storageMemoryBytes: 2 ** 30 },
    { addresses: ['192.0.2.2/32'], storageMemoryBytes: 0 },
  ];
  const filter = compileFilter(planStorageEndpoints(nodes), []);
  const listOpen = (address: string) =>
    [443, 3_300, 6_800, 7_568].filter(
      (port) => checkDestination(filter, { network: 'default', project: 'default', address, port }).isAllowed,
    );
  expect(listOpen('192.0.2.1')).toEqual([443]);
  expect(listOpen('192.0.2.2')).toHaveLength(4);
});
