import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { connect, createServer, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { createNetworkClient, type Handlers, serveNetworkCalls } from './socket';

let path: string;

beforeEach(() => {
  path = join(mkdtempSync(join(tmpdir(), 'network-socket-')), 'service.sock');
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
});
afterEach(() => {
  vi.useRealTimers();
  rmSync(dirname(path), { recursive: true });
});

describe("the network service's socket", () => {
  it('waits through a stall of the service, and reports a service that stays silent', async () => {
    const server = createServer().listen(path);
    onTestFinished(() => void server.close());
    await once(server, 'listening');
    const accepted = once(server, 'connection');
    const onError = vi.fn();
    createNetworkClient(path).call('check', null, new AbortController().signal).catch(onError);
    const [socket] = (await accepted) as [Socket];
    await once(
      socket.on('error', () => undefined),
      'data',
    );
    await vi.advanceTimersByTimeAsync(50_000);
    expect(onError).not.toHaveBeenCalled();
    await vi.advanceTimersByTimeAsync(20_000);
    expect(onError).toHaveBeenCalledWith(expect.objectContaining({ code: 'DAEMON_UNREACHABLE' }));
  });

  it('keeps the connection of an agent that stalls', async () => {
    const stop = await serveNetworkCalls(path, {} as Handlers, new AbortController().signal);
    const agent = connect(path);
    onTestFinished(() => {
      agent.destroy();
      stop();
    });
    await vi.waitFor(() => expect(vi.getTimerCount()).toBe(1));
    await vi.advanceTimersByTimeAsync(600_000);
    // The timer of the pings runs only while the connection is open.
    expect(vi.getTimerCount()).toBe(1);
  });
});
