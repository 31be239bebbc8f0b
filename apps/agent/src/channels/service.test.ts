import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { connect } from 'node:net';
import { type Duplex, PassThrough } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { finished } from 'node:stream/promises';
import { AppError } from '@quorate/core/errors/app-error';
import { channelCalls, channelStreams } from '@quorate/core/nodes/channel-calls';
import { nodeStream } from '@quorate/core/nodes/link';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import * as z from 'zod';
import { withLastingChannel, withNodeChannel } from '../client/node-channel';
import { linkInMemory } from '../testing/link-in-memory';

const { signal } = new AbortController();
const echo = nodeStream('test.echo', z.object({ isMissing: z.boolean() }));
const GRANT = { client: 'a', server: 'b', stream: echo, input: { isMissing: false }, signal };
const DATA = randomBytes(3 * 2 ** 20);

const startNodes = (transferPorts?: string) => {
  const client = linkInMemory({ node: 'a' });
  const server = linkInMemory({ node: 'b', replica: client.replica, transferPorts });
  onTestFinished(async () => void (await Promise.all([client.close(), server.close()])));
  server.context.serve(echo, async ({ isMissing }) => {
    if (isMissing) throw new AppError('NOT_FOUND', { message: 'the file does not exist' });
    return new PassThrough();
  });
  return { client, server, links: client.links, open: (id: string) => client.context.channels.connect(id, signal) };
};
const isEchoed = async (stream: Duplex) => (await buffer(stream.end(DATA))).equals(DATA);

describe('a channel between two nodes', () => {
  it('carries several streams without sending their data to the replica', async () => {
    const { client, links, open } = startNodes();
    await withNodeChannel(links, GRANT, async ({ id, relayReason }) => {
      expect(relayReason).toBeNull();
      expect(await Promise.all([open(id).then(isEchoed), open(id).then(isEchoed)])).toEqual([true, true]);
    });
    expect(client.getLinkBytes()).toBeLessThan(4_096);
  });

  it('falls back to the replica and reports why', async () => {
    const { client, links, open } = startNodes('');
    const log = vi.fn();
    expect(await withNodeChannel(links, { ...GRANT, log }, ({ id }) => open(id).then(isEchoed))).toBe(true);
    expect(client.getLinkBytes()).toBeGreaterThan(DATA.length);
    expect(log.mock.lastCall?.[0]).toContain('host a cannot connect to host b: node.transfer_ports is empty');
  });

  it("passes the server's error to the client", async () => {
    const { links, open } = startNodes();
    const opening = withNodeChannel(links, { ...GRANT, input: { isMissing: true } }, ({ id }) => open(id));
    await expect(opening).rejects.toMatchObject({ code: 'NOT_FOUND' });
  });

  it('closes its streams when the replica has finished or disconnects', async () => {
    const { server, links, open } = startNodes();
    const stream = await withNodeChannel(links, GRANT, ({ id }) => open(id));
    await expect(finished(stream)).rejects.toMatchObject({ code: 'NODE_UNREACHABLE' });
    await withNodeChannel(links, GRANT, async ({ id }) => {
      const interrupted = await open(id);
      await server.disconnect();
      await expect(finished(interrupted)).rejects.toMatchObject({ code: 'NODE_UNREACHABLE' });
    });
  });

  it('is opened again under the same ID after the server has reconnected, if it is a lasting channel', async () => {
    const { server, links, open } = startNodes();
    await withLastingChannel(links, GRANT, async (id) => {
      const interrupted = await open(id);
      await server.disconnect();
      await expect(finished(interrupted)).rejects.toMatchObject({ code: 'NODE_UNREACHABLE' });
      server.reconnect();
      const tryEcho = () => open(id).then(isEchoed, () => false);
      await expect.poll(tryEcho, { timeout: 20_000 }).toBe(true);
    });
  });

  it('rejects a wrong key, accepts the right key afterward, and then closes its port', async () => {
    const { links } = startNodes('61900-61909');
    const id = '0'.repeat(16);
    const key = 'a'.repeat(64);
    await links.open({ node: 'b', stream: channelStreams.server }, { id, stream: echo.name, input: {} }, signal);
    await links.open({ node: 'a', stream: channelStreams.client }, { id }, signal);
    const address = await links.call({ node: 'b', call: channelCalls.listen }, { id, key }, { signal });
    const dial = (clientKey: string) =>
      links.call({ node: 'a', call: channelCalls.dial }, { id, key: clientKey, address }, { signal });

    await expect(dial('b'.repeat(64))).rejects.toMatchObject({ code: 'NODE_PEER_UNREACHABLE' });
    await dial(key);
    await expect.poll(() => once(connect(address).end(), 'connect').catch(({ code }) => code)).toBe('ECONNREFUSED');
  });
});
