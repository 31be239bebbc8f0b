import { expect, it } from 'vitest';
import { planNetwork, planNetworkSettings } from './plan-network';

const NETWORK = { name: 'lan', project: 'default', dns: [], searchDomains: [] };

it.each([
  [{ type: 'bridge', bridge: 'br0' }, '1.1.1.1', 'DHCP server of the LAN'],
  [{ type: 'overlay' }, '127.0.0.53', '--dns none'],
] as const)('says what to do if the network %o cannot get the DNS server %s', (fields, server, hint) => {
  const network = planNetwork({ ...NETWORK, ...fields }, []);
  expect(() => planNetworkSettings(network, { dns: [server] })).toThrow(
    expect.objectContaining({ code: 'INVALID_INPUT', hint: expect.stringContaining(hint) }),
  );
});
