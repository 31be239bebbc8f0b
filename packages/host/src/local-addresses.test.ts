import { expect, it } from 'vitest';
import { parseLocalRoutes } from './local-addresses';

it('finds local addresses and locally routed networks outside custom routing tables', () => {
  const trie = `Id 100:
  |-- 0.0.0.0
     /0 host LOCAL
Local:
  +-- 0.0.0.0/0 3 0 4
     |-- 0.0.0.0
        /0 universe UNICAST
     +-- 172.17.0.0/31 1 0 0
        |-- 172.17.0.0
           /16 link UNICAST
        |-- 172.17.0.1
           /32 host LOCAL
     |-- 172.17.255.255
        /32 link BROADCAST
     |-- 192.0.2.0
        /25 link UNICAST
        /24 host LOCAL
Id 7:
  |-- 203.0.113.0
     /24 host LOCAL
`;
  expect(parseLocalRoutes(trie)).toEqual(['172.17.0.1/32', '192.0.2.0/24']);
});
