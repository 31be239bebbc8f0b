import { describe, expect, it } from 'vitest';
import { type ClientSocket, platformPorts } from './ports';
import { createTransport } from './socket';
import { okResponse } from './testing/fake-cluster';

/** The transport on a clock and on sockets that the test controls. Every HTTP request has the result "http". */
const setUp = () => {
  const time = { ms: 0 };
  const sockets: { sent: string[]; isClosed: boolean; emit: (type: string, message?: object) => void }[] = [];
  const openSocket = (): ClientSocket => {
    const listeners = new Map<string, (event: { data: unknown }) => void>();
    const emit = (type: string, message?: object) => listeners.get(type)?.({ data: JSON.stringify(message) });
    const socket = { sent: [] as string[], isClosed: false, emit };
    sockets.push(socket);
    return {
      send: (text) => void socket.sent.push(text),
      close: () => void Object.assign(socket, { isClosed: true }),
      addEventListener: (type: string, listener: (event: { data: unknown }) => void) =>
        void listeners.set(type, listener),
    };
  };
  const fetch = async () => okResponse('http');
  const { send } = createTransport({ ...platformPorts, monotonic: () => time.ms, openSocket, fetch }, true);
  const put = (value = '', signal = new AbortController().signal) =>
    send({ kind: 'mutation', path: 'kv.put', input: { value }, key: 'k' }, { url: 'http://r', token: 't', signal });
  return { time, sockets, put };
};

describe('calls on the WebSocket', () => {
  it('are repeated over HTTP only if the replica has not started them', async () => {
    const { sockets, put } = setUp();
    const started = put();
    const declined = put();
    sockets[0]?.emit('open');
    sockets[0]?.emit('message', { type: 'closing', lastId: 1 });
    expect(await declined).toBe('http');
    sockets[0]?.emit('close');
    await expect(started).rejects.toMatchObject({ code: 'DAEMON_UNREACHABLE', data: { reason: 'connection lost' } });
  });

  it('avoid a silent connection, which still delivers its results', async () => {
    const { time, sockets, put } = setUp();
    const first = put();
    sockets[0]?.emit('open');
    time.ms += 6_000;
    const second = put();
    sockets[1]?.emit('open');
    for (const [data, socket] of sockets.entries()) socket.emit('message', { type: 'result', id: 1, data });
    expect(await Promise.all([first, second])).toEqual([0, 1]);
    expect(sockets.map(({ isClosed }) => isClosed)).toEqual([true, false]);
  });

  it('are not sent if they are aborted during the handshake, or are too large', async () => {
    const { sockets, put } = setUp();
    const stop = new AbortController();
    const aborted = put('', stop.signal);
    stop.abort('stopped');
    await expect(aborted).rejects.toBe('stopped');
    sockets[0]?.emit('open');
    expect(await put('x'.repeat(2 ** 20))).toBe('http');
    expect(sockets[0]?.sent).toEqual([]);
  });

  it('try the handshake again a minute after it was blocked', async () => {
    const { time, sockets, put } = setUp();
    const first = put();
    sockets[0]?.emit('error');
    expect([await first, await put(), sockets.length]).toEqual(['http', 'http', 1]);
    time.ms += 60_000;
    const later = put();
    sockets[1]?.emit('open');
    sockets[1]?.emit('message', { type: 'result', id: 1, data: 'socket' });
    expect(await later).toBe('socket');
  });
});
