import { NodeNetworkConfigSchema } from '@quorate/core/config/node-network-schema';
import { expect, it } from 'vitest';
import { getForwardingFacts } from './forward-ports';

it.each([
  ['0.0.0.0', '127.0.0.1'],
  ['127.0.5.1', '127.0.5.1'],
])('sends clients of user networking on %s to %s, which a guest can answer', async (address, forwardHost) => {
  const config = { forward_address: address, forward_ports: '22000', network: NodeNetworkConfigSchema.parse({}) };
  expect(await getForwardingFacts(config)).toMatchObject({ forwardHost });
});
