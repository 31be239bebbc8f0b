import { expect, it } from 'vitest';
import { createDeadConnectionDetector, parseLocalAddresses } from './dead-connections';

const TABLE_HEADER =
  '  sl  local_address rem_address   st tx_queue rx_queue tr tm->when retrnsmt   uid  timeout inode\n';

it('lists the local addresses of established connections on a port, including IPv4 on dual-stack sockets', () => {
  const v4 = `${TABLE_HEADER}   0: 0218630A:B1AE 0118630A:094C 01 00000000:00000000\n   1: 0218630A:094C 00000000:0000 0A 00000000:00000000\n   2: 0218630A:1F90 0118630A:9999 01 00000000:00000000\n`;
  const v6 = `${TABLE_HEADER}   0: 0000000000000000FFFF00000418630A:094C 0000000000000000FFFF00000118630A:D2EA 01 0:0\n   1: 000077FD000000000000000021000000:094C 000077FD000000000000000022000000:D2EA 01 0:0\n`;
  expect([parseLocalAddresses(v4, 2380), parseLocalAddresses(v6, 2380)]).toEqual([
    ['10.99.24.2'],
    ['10.99.24.4', 'fd77::21'],
  ]);
});

it('reports no dead connections on an unused port', async () => {
  expect(await createDeadConnectionDetector()(1)).toBe(false);
});
