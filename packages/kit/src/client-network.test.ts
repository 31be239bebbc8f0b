import { expect, it } from 'vitest';
import { toClientNetworkKey } from './client-network';

it.each([
  ['192.0.2.7', ['192.0.2.7', '::ffff:192.0.2.7', '::FFFF:c000:207', '0:0:0:0:0:ffff:192.0.2.7', '192.0.2.7:50123']],
  [
    '2001:db8:0:1',
    ['2001:db8:0:1::7', '2001:0DB8:0000:0001:a:b:c:d', '[2001:db8:0:1::8]:50123', '2001:db8::1:0:0:0:9'],
  ],
  ['fe80:0:0:0', ['fe80::1%eth0']],
  ['0:0:0:0', ['::1']],
  ['admin-socket', ['admin-socket']],
])('maps all notations of a client address to the key %s', (key, clients) => {
  expect(clients.map(toClientNetworkKey)).toEqual(clients.map(() => key));
});
