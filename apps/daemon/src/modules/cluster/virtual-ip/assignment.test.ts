import { expect, it } from 'vitest';
import { resolveInterface } from './assignment';

const resolve = (address: string) =>
  resolveInterface({ address, interface: 'auto', load_balanced: false }, () => ({
    eth0: [{ address: '10.0.0.100', cidr: '10.0.0.100/32' }],
    br0: [{ address: '10.0.0.10', cidr: '10.0.0.10/24' }],
  }))?.interface;

it('selects the interface whose own subnet contains the virtual IP', () => {
  expect([resolve('10.0.0.100'), resolve('10.0.1.100'), resolve('fd00::100')]).toEqual(['br0', 'auto', 'auto']);
});
