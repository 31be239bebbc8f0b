import { once } from 'node:events';
import { type AddressInfo, createServer } from 'node:net';
import { text } from 'node:stream/consumers';
import { errorChain } from '@quorate/core/errors/app-error';
import { systemClock } from '@quorate/kit/clock';
import { describe, expect, it, onTestFinished } from 'vitest';
import { createGuestDialer } from './dial';

const MAC = '52:54:00:00:00:01';
const ADDRESS = '127.0.0.1';

/** Dials a guest on a bridge whose guest agent reports `ADDRESS`, which the host resolves to `lladdr`. */
const dial = async ({ assigned = null as string | null, lladdr = MAC, route = {} }) => {
  const server = createServer((socket) => socket.end('hello')).listen(0, ADDRESS);
  onTestFinished(() => void server.close());
  await once(server, 'listening');
  const nics = [{ network: { name: 'office', type: 'bridge' }, mac: MAC, address: assigned }];
  const vm = { spec: { id: 'id', name: 'web', nics }, guestAgent: { nics: [{ mac: MAC, addresses: [ADDRESS] }] } };
  const runTool = async (_: string, args: readonly string[]) =>
    JSON.stringify([{ dst: ADDRESS, dev: 'br0', ...(args.includes('route') ? route : { lladdr }) }]);
  const dialer = createGuestDialer({ clock: systemClock, runTool, listRunningVms: () => [vm] } as never);
  const { port } = server.address() as AddressInfo;
  return text(await dialer({ vmId: 'id', port }, new AbortController().signal));
};

describe('a tunnel to a guest on a bridge', () => {
  it.for([
    ['that Quorate assigned', { assigned: ADDRESS, lladdr: '' }],
    ["that has the NIC's MAC address", {}],
  ] as const)('connects to an address %s', async ([, options]) => {
    expect(await dial(options)).toBe('hello');
  });

  it.for([
    ['of another host', { lladdr: '52:54:00:00:00:02' }],
    ['that the node routes elsewhere', { route: { dev: 'eth1' } }],
    ['of the node', { assigned: ADDRESS, route: { type: 'local' } }],
  ] as const)('rejects an address %s', async ([, options]) => {
    await expect(dial(options)).rejects.toMatchObject({ code: 'VM_UNREACHABLE' });
  });

  it('reports the cause of a failure once', async () => {
    expect(await dial({ assigned: ADDRESS, route: { type: 'local' } }).catch(errorChain)).toEqual([
      expect.stringMatching(/^cannot connect to port \d+ of VM web$/),
      `${ADDRESS} is an address of the host`,
    ]);
  });
});
