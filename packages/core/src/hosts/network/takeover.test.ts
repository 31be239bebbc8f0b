import { expect, it } from 'vitest';
import { HostNetworkConfigSchema } from './config';
import { exampleLink } from './example-report';
import { describeInterfaces, mapTakeover, planTakeover } from './takeover';

const config = HostNetworkConfigSchema.parse({
  interfaces: [
    { type: 'ethernet', name: 'eno1' },
    { type: 'ethernet', name: 'eno2' },
    {
      type: 'bond',
      name: 'bond0',
      ports: ['eno1', 'eno2'],
      addresses: ['10.0.0.5/24'],
      macAddress: '52:54:00:00:00:01',
    },
  ],
});
const newLinks = [exampleLink('eth0', { state: 'no-carrier' }), exampleLink('eno2'), exampleLink('eth1')];
const takeover = planTakeover({ config, links: [] }, newLinks);

it('suggests the NIC with the same name, and otherwise one with a link', () => {
  expect(takeover.oldNics.map(({ suggestion }) => suggestion)).toEqual(['eth1', 'eno2']);
});

it('keeps the addresses, and drops the MAC address of the old hardware', () => {
  const mapped = mapTakeover(takeover, { eno1: 'eno2', eno2: 'eth0' });
  expect(describeInterfaces(mapped)).toEqual(['bond0: bond on eno2 and eth0, 10.0.0.5/24']);
  expect(JSON.stringify(mapped)).not.toContain('52:54');
});

it.each([
  [{ eno1: 'eth0' }, 'the old NIC eno2 has no new NIC'],
  [{ eno1: 'eth0', eno2: 'eth0' }, 'the new NIC eth0 is used twice'],
  [{ eno1: 'eth0', eno2: 'eth9' }, 'the new host has no NIC eth9'],
  [{ eno1: 'eth0', eno2: 'eth1', bond0: 'eno2' }, 'the old host has no NIC bond0'],
])('rejects the mapping %o', (nics, message) => {
  expect(() => mapTakeover(takeover, nics)).toThrow(message);
});
