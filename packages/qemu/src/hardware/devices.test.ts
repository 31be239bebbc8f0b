import { expect, it } from 'vitest';
import { buildRootPorts } from './devices';

it('keeps the addresses of the root ports, and reserves I/O space only for NICs', () => {
  const ports = buildRootPorts();
  const addresses = Object.fromEntries(ports.map(({ id, addr }) => [id, addr]));
  expect(addresses).toMatchObject({
    'disk-port0': '10.0',
    'nic-port0': '12.0',
    'seed-port': '13.0',
    'spare-port0': '13.1',
    'spare-port6': '13.7',
  });
  expect(ports).toHaveLength(32);
  expect(ports.filter((port) => port['io-reserve'] !== 0)).toHaveLength(8);
});
