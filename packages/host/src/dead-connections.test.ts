import { expect, it } from 'vitest';
import { createDeadConnections, localAddresses } from './dead-connections';

const HEAD = '  sl  local_address rem_address   st tx_queue rx_queue tr tm->when retrnsmt   uid  timeout inode\n';

it('reads the local ends of established connections at a port, IPv4 also where the socket takes both', () => {
  const v4 = `${HEAD}   0: 0218630A:B1AE 0118630A:094C 01 00000000:00000000\n   1: 0218630A:094C 00000000:0000 0A 00000000:00000000\n   2: 0218630A:1F90 0118630A:9999 01 00000000:00000000\n`;
  const v6 = `${HEAD}   0: 0000000000000000FFFF00000418630A:094C 0000000000000000FFFF00000118630A:D2EA 01 0:0\n   1: 000077FD000000000000000021000000:094C 000077FD000000000000000022000000:D2EA 01 0:0\n`;
  expect([localAddresses(v4, 2380), localAddresses(v6, 2380)]).toEqual([['10.99.24.2'], ['10.99.24.4', 'fd77::21']]);
});

it('finds nothing where nobody is connected', async () => {
  expect(await createDeadConnections()(1)).toBe(false);
});
