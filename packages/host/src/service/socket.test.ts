import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { connect, createServer, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { callHostService, serveHostCalls } from './socket';

let dir: string;

beforeEach(() => {
  dir = mkdtempSync(join(tmpdir(), 'host-socket-'));
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
});
afterEach(() => {
  vi.useRealTimers();
  rmSync(dir, { recursive: true });
});

/** Sends a call to a service that accepts the connection, and then sends nothing. */
const callSilentService = async (name: string) => {
  const server = createServer().listen(join(dir, 'service.sock'));
  onTestFinished(() => void server.close());
  await once(server, 'listening');
  const accepted = once(server, 'connection');
  const onError = vi.fn();
  callHostService(dir, { name, input: {} }, new AbortController().signal).catch(onError);
  const [socket] = (await accepted) as [Socket];
  socket.on('error', () => undefined);
  await once(socket, 'data');
  return { socket, onError };
};

const UNREACHABLE = expect.objectContaining({ code: 'HOST_SERVICE_UNREACHABLE' });

describe("the host service's socket", () => {
  it('waits through a stall of the service during a long operation, but not until its timeout', async () => {
    const { onError } = await callSilentService('replaceMirrorDisk');
    await vi.advanceTimersByTimeAsync(60_000);
    expect(onError).not.toHaveBeenCalled();
    await vi.advanceTimersByTimeAsync(130_000);
    expect(onError).toHaveBeenCalledWith(UNREACHABLE);
  });

  it.each(['confirmNetwork', 'unknown'])(
    'reports a silent service within ten seconds for the operation %s',
    async (name) => {
      const { onError } = await callSilentService(name);
      await vi.advanceTimersByTimeAsync(10_000);
      expect(onError).toHaveBeenCalledWith(UNREACHABLE);
    },
  );

  it('reports a crash during a long operation without waiting', async () => {
    const { socket, onError } = await callSilentService('replaceMirrorDisk');
    socket.destroy();
    await vi.waitFor(() => expect(onError).toHaveBeenCalledWith(UNREACHABLE));
  });

  it('keeps the connection of a caller that stalls', async () => {
    const stop = await serveHostCalls(dir, {});
    const caller = connect(join(dir, 'service.sock'));
    onTestFinished(() => stop().then(() => void caller.destroy()));
    await vi.waitFor(() => expect(vi.getTimerCount()).toBe(1));
    await vi.advanceTimersByTimeAsync(600_000);
    // The timer of the pings runs only while the connection is open.
    expect(vi.getTimerCount()).toBe(1);
  });
});
