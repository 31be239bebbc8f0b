import { once } from 'node:events';
import http from 'node:http';
import { text } from 'node:stream/consumers';
import { CONSOLE_MESSAGE_BYTES, readClose } from '@quorate/client/console-socket';
import { VmConsoleSchema } from '@quorate/core/api/vm-console';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { WebSocket } from 'ws';
import { VIEWERS_OF_ONE } from '../../modules/compute/consoles/service';
import { ACCESS_TOKEN, OPERATOR_TOKEN, SCOPED_TOKEN, VIEWER_TOKEN } from '../testing/fake-access';
import { fakeConsoles } from '../testing/fake-consoles';
import { fakeServices } from '../testing/fake-services';
import { asAdmin, servePublic } from '../testing/serve-public';

const SIBLING = 'https://n2.example:8080';
const PATH = '/v1/vms/web/console/socket';
const bearer = (token: string) => ({ authorization: `Bearer ${token}` });

const serve = async () => {
  const consoles = fakeConsoles();
  const served = await servePublic({ fake: fakeServices({ consoles }), publicUrls: () => [SIBLING] });
  onTestFinished(served.close);
  const ask = (name: string, token = OPERATOR_TOKEN) =>
    fetch(`${served.url}/v1/vms/${name}/console`, {
      method: 'POST',
      headers: { ...bearer(token), 'content-type': 'application/json' },
      body: '{}',
    });
  const dial = (path: string, protocols: readonly string[], headers: Record<string, string>) => {
    const socket = new WebSocket(served.url + path, [...protocols], { headers }).on('error', () => undefined);
    onTestFinished(() => socket.terminate());
    return socket;
  };
  return {
    ...served,
    guests: consoles.opened,
    ask,
    ticket: async (token?: string) => VmConsoleSchema.parse(await (await ask('web', token)).json()).protocols,
    open: async (protocols: readonly string[], headers: Record<string, string> = {}) => {
      const socket = dial(PATH, protocols, headers);
      const heard: Buffer[] = [];
      socket.on('message', (bytes: Buffer) => heard.push(bytes));
      const closed = new Promise((resolve) =>
        socket.once('close', (status, reason) => resolve(readClose(status, String(reason))?.code ?? status)),
      );
      await once(socket, 'open');
      return { socket, closed, heard: () => Buffer.concat(heard) };
    },
    refusal: async (path: string, protocols: readonly string[], headers: Record<string, string> = {}) => {
      const [, answer] = await once(dial(path, protocols, headers), 'unexpected-response');
      return JSON.parse(await text(answer)).code;
    },
  };
};

describe('the console of a machine', () => {
  it("passes bytes both ways for a ticket, also from another replica's page, and lets go of the node when the viewer leaves", async () => {
    const { open, ticket, guests } = await serve();
    const { socket, heard } = await open(await ticket(), { origin: SIBLING });
    expect(socket.protocol).toBe('binary');
    socket.send(Buffer.from('ada\u00ff', 'latin1'));
    await vi.waitFor(() => expect(heard().toString('latin1')).toMatch(/web login: ada\u00ff$/));
    socket.terminate();
    await vi.waitFor(() => expect(guests[0]?.destroyed).toBe(true));
  });

  it('is refused to strangers, viewers, other scopes, other sites and the ticket of another console, before any node is asked', async () => {
    const { refusal, ticket, guests } = await serve();
    expect(await refusal(PATH, [])).toBe('UNAUTHENTICATED');
    expect(await refusal(PATH, [], bearer(VIEWER_TOKEN))).toBe('FORBIDDEN');
    expect(await refusal(PATH, [], bearer(SCOPED_TOKEN))).toBe('FORBIDDEN');
    expect(await refusal(PATH, ['binary', 'made.up'])).toBe('FORBIDDEN');
    expect(await refusal(PATH, await ticket(), { origin: 'https://evil.example' })).toBe('CROSS_SITE');
    expect(await refusal(`${PATH}?kind=vnc`, await ticket())).toBe('FORBIDDEN');
    expect(await refusal('/v1/vms/db/console/socket', await ticket())).toBe('FORBIDDEN');
    expect(guests).toEqual([]);
  });

  it('says why it cannot be had', async () => {
    const { ask, refusal, url } = await serve();
    expect(await (await ask('nobody')).json()).toMatchObject({ code: 'NOT_FOUND' });
    expect(await (await ask('far')).json()).toMatchObject({ code: 'NODE_UNREACHABLE' });
    expect(await refusal('/v1/vms/firmware/console/socket?kind=vnc', [], asAdmin)).toBe('VM_STATE');
    expect(await (await fetch(url + PATH, { headers: asAdmin })).json()).toMatchObject({ code: 'INVALID_INPUT' });
  });

  it('ends with the session that opened it, and no other does', async () => {
    const { open, ticket, services, guests } = await serve();
    const own = await open(await ticket(ACCESS_TOKEN));
    const other = await open([], asAdmin);
    services.endSession();
    expect(await own.closed).toBe('SESSION_EXPIRED');
    expect(guests.map(({ destroyed }) => destroyed)).toEqual([true, false]);
    guests[1]?.push(null);
    expect(await other.closed).toBe(1_000);
  });

  it('takes no message beyond its bound, and only so many viewers', async () => {
    const { open, ask, refusal, ticket } = await serve();
    const protocols = await ticket();
    const [first] = await Promise.all(Array.from({ length: VIEWERS_OF_ONE }, async () => open(await ticket())));
    expect(await refusal(PATH, protocols)).toBe('RATE_LIMITED');
    expect((await ask('web')).status).toBe(429);
    first?.socket.send(Buffer.alloc(CONSOLE_MESSAGE_BYTES + 1));
    expect(await first?.closed).toBe(1_009);
    await vi.waitFor(async () => expect((await ask('web')).status).toBe(200));
  });

  it('reads from the node no faster than the viewer does, and loses nothing', async () => {
    const { open, guests } = await serve();
    const { socket, heard } = await open([], asAdmin);
    await vi.waitFor(() => expect(heard().length).toBeGreaterThan(0));
    const before = heard().length;
    const piece = Buffer.alloc(2 ** 20);
    const count = 48;
    socket.pause();
    for (let sent = 0; sent < count; sent += 1) guests[0]?.push(piece);
    await open([], asAdmin);
    expect(guests[0]?.readableLength).toBeGreaterThan((count / 2) * piece.length);
    socket.resume();
    await vi.waitFor(() => expect(heard().length).toBe(before + count * piece.length), {
      timeout: 20_000,
      interval: 200,
    });
  });

  it('answers pings, but keeps no answers for a viewer that does not read', async () => {
    const { open, guests } = await serve();
    const { socket, heard } = await open([], asAdmin);
    socket.ping();
    await once(socket, 'pong');
    const before = heard().length;
    const piece = Buffer.alloc(32 * 2 ** 20);
    const pongs = vi.fn();
    socket.on('pong', pongs).pause();
    guests[0]?.push(piece);
    for (let sent = 0; sent < 100; sent += 1) socket.ping();
    socket.send('!');
    await vi.waitFor(() => expect(guests[0]?.readableLength).toBe(1));
    socket.resume();
    await vi.waitFor(() => expect(heard().length).toBe(before + piece.length + 1), { timeout: 20_000, interval: 200 });
    expect(pongs).not.toHaveBeenCalled();
  });

  it('leaves a request that offers another upgrade as it is, body and all', async () => {
    const { url } = await serve();
    const headers = { ...asAdmin, connection: 'upgrade', upgrade: 'h2c', 'content-type': 'application/json' };
    const [answer] = await once(
      http.request(`${url}/v1/vms/web/console`, { method: 'POST', headers }).end('{"kind":"vnc"}'),
      'response',
    );
    expect(JSON.parse(await text(answer))).toMatchObject({ path: `${PATH}?kind=vnc` });
  });
});
