import { join } from 'node:path';
import { ConfigSchema } from '@quorate/core/config/schema';
import { AppError } from '@quorate/core/errors/app-error';
import { networkCalls } from '@quorate/core/networks/network-calls';
import { PEERS_ID, StateUpdateSchema } from '@quorate/core/networks/network-state';
import { openWire, type WireRequest } from '@quorate/kit/wire';
import { createStateCopy } from '@quorate/network/state/copy';
import { listenSocket } from '@quorate/qemu/sockets';
import { expect, it, onTestFinished } from 'vitest';
import { linkInMemory } from '../testing/link-in-memory';
import { startServiceSync } from './service-sync';

it('sends the reversal of a change that the service has applied without confirming it', async () => {
  const { context, links, node, close } = linkInMemory();
  onTestFinished(close);
  const applied = createStateCopy();
  const serve = async ({ name, input }: WireRequest): Promise<unknown> => {
    if (name === 'configure') return null;
    const update = StateUpdateSchema.parse(input);
    const { digest } = update.version;
    const isBaseKnown = update.network === PEERS_ID || applied.receive(update);
    if (isBaseKnown && digest === 'open') throw new Error('the response was lost');
    return { isBaseKnown, status: isBaseKnown ? { network: update.network, digest, failures: [] } : null };
  };
  const socketPath = join(context.dir, 'service.sock');
  const toConnectionError = () => new AppError('STOPPING', { message: 'the agent disconnected' });
  const accept: Parameters<typeof listenSocket>[1] = (socket) =>
    openWire(socket, { isInitiator: true, serve, toConnectionError });
  onTestFinished(await listenSocket(socketPath, accept, 0o600));
  await startServiceSync(context, {
    dir: context.dir,
    config: ConfigSchema.parse({}).node,
    socketPath,
    listPorts: () => [],
  });
  const send = (network: string, digest: string, revision: string) => {
    const version = { clusterId: 'c', generation: 1, revision, digest, nodeIndex: 1 };
    const inbound = digest === 'open' ? null : [];
    const put = [{ type: 'group' as const, id: 'web', inbound, outbound: null, selector: 'a' }];
    const update = { network, sender: 'a', base: null, version, put, remove: [], isLast: true };
    return links.call({ node, call: networkCalls.state }, update, { signal: context.signal });
  };
  await send(PEERS_ID, 'peers', '1');

  expect(await send('default', 'closed', '1')).toMatchObject({ isEnforced: true });
  expect(await send('default', 'open', '2')).toMatchObject({ problem: { reason: 'ServiceUnavailable' } });
  expect(await send('default', 'closed', '3')).toMatchObject({ isEnforced: true });
  expect([...applied.entries.values()]).toMatchObject([{ inbound: [] }]);
});
