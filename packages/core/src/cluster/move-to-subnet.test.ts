import { expect, it } from 'vitest';
import { moveToSubnet } from './move-to-subnet';

it.each([
  ['10.77.0.22', '10.78.0.21', 24, '10.78.0.22'],
  ['10.77.3.22', '192.168.7.21', 16, '192.168.3.22'],
  ['10.77.0.22', '10.77.0.21', 24, null],
  ['fd77::22', 'fd78:0:0:1::21', 64, 'fd78:0:0:1:0:0:0:22'],
  ['2001:db8:0:1:a:b:c:d', '2001:db8:0:2::1', 64, '2001:db8:0:2:a:b:c:d'],
  ['fd77::22', '10.78.0.21', 24, null],
  ['n1.example', '10.78.0.21', 24, null],
  ['n1.example', 'fd78::1', 64, null],
])('maps %s into the subnet of %s/%i as %s', (address, neighbor, prefix, expected) => {
  expect(moveToSubnet(address, { address: neighbor, prefix })).toBe(expected);
});
