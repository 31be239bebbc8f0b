// Tests the console WebSocket on a real replica, with guests that echo their input.

import { once } from 'node:events';
import http from 'node:http';
import { text } from 'node:stream/consumers';
import { CONSOLE_MESSAGE_BYTES, parseCloseError } from '@quorate/client/console-socket';
import { VmConsoleSchema } from '@quorate/core/api/vm-console';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { WebSocket } from 'ws';
import { useRealApi } from '../../main/testing/real-api';
import { MAX_VIEWERS_PER_VM } from '../../modules/vms/consoles/service';
import { createEchoConsoles } from '../testing/echo-consoles';

const OTHER_REPLICA = 'https://n2.example:8080';
const PATH = '/v1/vms/web/console/socket';
const api = useRealApi('127.0.60.4');

const serve = async () => {
  const consoles = createEchoConsoles();
  const served = await api.serve({
    services: () => ({ ...api.services, consoles }),
    publicUrls: () => [OTHER_REPLICA],
  });
  const requestTicket = (name: string, caller = api.as.operator) =>
    fetch(`${served.url}/v1/vms/${name}/console`, {
      method: 'POST',
      headers: { ...caller, 'content-type': 'application/json' },
      body: '{}',
    });
  const dial = (path: string, protocols: readonly string[], headers: Record<string, string>) => {
    const socket = new WebSocket(served.url + path, [...protocols], { headers }).on('error', () => undefined);
    onTestFinished(() => socket.terminate());
    return socket;
  };
  return {
    ...served,
    consoles,
    guests: consoles.opened,
    requestTicket,
    ticket: async (caller?: typeof api.as.admin) =>
      VmConsoleSchema.parse(await (await requestTicket('web', caller)).json()).protocols,
    open: async (protocols: readonly string[], headers: Record<string, string> = {}) => {
      const socket = dial(PATH, protocols, headers);
      const received: Buffer[] = [];
      socket.on('message', (bytes: Buffer) => received.push(bytes));
      const closed = new Promise((resolve) =>
        socket.once('close', (status, reason) => resolve(parseCloseError(status, String(reason))?.code ?? status)),
      );
      await once(socket, 'open');
      return { socket, closed, received: () => Buffer.concat(received) };
    },
    getRejectionCode: async (path: string, protocols: readonly string[], headers: Record<string, string> = {}) => {
      const [, response] = await once(dial(path, protocols, headers), 'unexpected-response');
      return JSON.parse(await text(response)).code;
    },
  };
};

describe('VM console socket', () => {
  it("relays data both ways for a valid ticket from another replica's origin, and closes the guest stream on disconnect", async () => {
    const { open, ticket, guests } = await serve();
    const { socket, received } = await open(await ticket(), { origin: OTHER_REPLICA });
    expect(socket.protocol).toBe('binary');
    socket.send(Buffer.from('ada\u00ff', 'latin1'));
    await vi.waitFor(() => expect(received().toString('latin1')).toMatch(/web login: ada\u00ff$/));
    socket.terminate();
    await vi.waitFor(() => expect(guests[0]?.destroyed).toBe(true));
  });

  it('rejects missing credentials, viewers, other scopes, other sites and wrong tickets before contacting the node', async () => {
    const { getRejectionCode, ticket, guests } = await serve();
    expect(await getRejectionCode(PATH, [])).toBe('UNAUTHENTICATED');
    expect(await getRejectionCode(PATH, [], api.as.viewer)).toBe('FORBIDDEN');
    expect(await getRejectionCode(PATH, [], api.as.scoped)).toBe('FORBIDDEN');
    expect(await getRejectionCode(PATH, ['binary', 'made.up'])).toBe('FORBIDDEN');
    expect(await getRejectionCode(PATH, await ticket(), { origin: 'https://evil.example' })).toBe('CROSS_SITE');
    expect(await getRejectionCode(`${PATH}?kind=vnc`, await ticket())).toBe('FORBIDDEN');
    expect(await getRejectionCode('/v1/vms/db/console/socket', await ticket())).toBe('FORBIDDEN');
    expect(guests).toEqual([]);
  });

  it('limits a tunnel to operators, and its ticket to one port of one VM', async () => {
    const { getRejectionCode, ticket, url } = await serve();
    const headers = { ...api.as.operator, 'content-type': 'application/json' };
    const response = await fetch(`${url}/v1/vms/web/tunnel`, { method: 'POST', headers, body: '{"port":22}' });
    const { path, protocols } = VmConsoleSchema.parse(await response.json());
    expect(await getRejectionCode(path, [], api.as.viewer)).toBe('FORBIDDEN');
    expect(await getRejectionCode(path, [], api.as.scoped)).toBe('FORBIDDEN');
    expect(await getRejectionCode(path, await ticket())).toBe('FORBIDDEN');
    for (const other of [path.replace('22', '23'), path.replace('web', 'db'), PATH])
      expect(await getRejectionCode(other, protocols)).toBe('FORBIDDEN');
  });

  it.each([
    ['console', '{}'],
    ['tunnel', '{"port":22}'],
  ])('does not open a %s of another VM that has taken the name since the ticket was issued', async (type, body) => {
    const { getRejectionCode, url, consoles } = await serve();
    const headers = { ...api.as.admin, 'content-type': 'application/json' };
    const response = await fetch(`${url}/v1/vms/web/${type}`, { method: 'POST', headers, body });
    const { path, protocols, vmId } = VmConsoleSchema.parse(await response.json());
    const vm = { id: vmId, name: 'web', node: 'n1' };
    const find = vi.spyOn(consoles, 'find').mockResolvedValue({ ...vm, id: 'other' });
    expect(await getRejectionCode(path, protocols)).toBe('NOT_FOUND');
    const forged = protocols.map((protocol) => protocol.replace(vmId, 'other'));
    expect(await getRejectionCode(path, forged)).toBe('FORBIDDEN');
    find.mockResolvedValueOnce(vm);
    expect(await getRejectionCode(path, [], api.as.admin)).toBe('NOT_FOUND');
  });

  it("checks the role in the VM's current project before contacting the node", async () => {
    const { getRejectionCode, open, ticket, consoles, guests } = await serve();
    const developer = await api.createToken('eve', { role: 'member', projectRoles: { default: 'developer' } });
    await open(await ticket(developer));
    vi.spyOn(consoles, 'find').mockResolvedValue({ id: 'web', name: 'web', node: 'n1', findProject: () => 'shop' });
    expect(await getRejectionCode(PATH, await ticket(developer))).toBe('FORBIDDEN');
    expect(guests).toHaveLength(1);
  });

  it('reports why a console is unavailable', async () => {
    const { requestTicket, getRejectionCode, url } = await serve();
    expect(await (await requestTicket('nobody')).json()).toMatchObject({ code: 'NOT_FOUND' });
    expect(await (await requestTicket('far')).json()).toMatchObject({ code: 'NODE_UNREACHABLE' });
    expect(await getRejectionCode('/v1/vms/stopped/console/socket?kind=vnc', [], api.as.admin)).toBe('VM_STATE');
    expect(await (await fetch(url + PATH, { headers: api.as.admin })).json()).toMatchObject({ code: 'INVALID_INPUT' });
  });

  it('closes when its session ends, and leaves other consoles open', async () => {
    const { open, ticket, guests } = await serve();
    const session = await api.signIn();
    const sessionConsole = await open(await ticket(session.headers));
    const tokenConsole = await open([], api.as.admin);
    await session.end();
    expect(await sessionConsole.closed).toBe('SESSION_EXPIRED');
    expect(guests.map(({ destroyed }) => destroyed)).toEqual([true, false]);
    guests[1]?.push(null);
    expect(await tokenConsole.closed).toBe(1_000);
  });

  it('limits the message size and the number of viewers', async () => {
    const { open, requestTicket, getRejectionCode, ticket } = await serve();
    const protocols = await ticket();
    const [first] = await Promise.all(Array.from({ length: MAX_VIEWERS_PER_VM }, async () => open(await ticket())));
    expect(await getRejectionCode(PATH, protocols)).toBe('RATE_LIMITED');
    expect((await requestTicket('web')).status).toBe(429);
    first?.socket.send(Buffer.alloc(CONSOLE_MESSAGE_BYTES + 1));
    expect(await first?.closed).toBe(1_009);
    await vi.waitFor(async () => expect((await requestTicket('web')).status).toBe(200));
  });

  it('applies backpressure to the node without losing data', async () => {
    const { open, guests } = await serve();
    const { socket, received } = await open([], api.as.admin);
    await vi.waitFor(() => expect(received().length).toBeGreaterThan(0));
    const before = received().length;
    const chunk = Buffer.alloc(2 ** 20);
    const count = 48;
    socket.pause();
    for (let sent = 0; sent < count; sent += 1) guests[0]?.push(chunk);
    await open([], api.as.admin);
    expect(guests[0]?.readableLength).toBeGreaterThan((count / 2) * chunk.length);
    socket.resume();
    await vi.waitFor(() => expect(received().length).toBe(before + count * chunk.length), {
      timeout: 20_000,
      interval: 200,
    });
  });

  it('answers pings, but does not buffer pongs for a viewer that is not reading', async () => {
    const { open, guests } = await serve();
    const { socket, received } = await open([], api.as.admin);
    socket.ping();
    await once(socket, 'pong');
    const before = received().length;
    const chunk = Buffer.alloc(32 * 2 ** 20);
    const pongs = vi.fn();
    socket.on('pong', pongs).pause();
    guests[0]?.push(chunk);
    for (let sent = 0; sent < 100; sent += 1) socket.ping();
    socket.send('!');
    await vi.waitFor(() => expect(guests[0]?.readableLength).toBe(1));
    socket.resume();
    await vi.waitFor(() => expect(received().length).toBe(before + chunk.length + 1), {
      timeout: 20_000,
      interval: 200,
    });
    expect(pongs).not.toHaveBeenCalled();
  });

  it('serves a request that offers a non-WebSocket upgrade normally, including its body', async () => {
    const { url } = await serve();
    const headers = { ...api.as.admin, connection: 'upgrade', upgrade: 'h2c', 'content-type': 'application/json' };
    const [response] = await once(
      http.request(`${url}/v1/vms/web/console`, { method: 'POST', headers }).end('{"kind":"vnc"}'),
      'response',
    );
    expect(JSON.parse(await text(response))).toMatchObject({ path: `${PATH}?kind=vnc` });
  });
});
