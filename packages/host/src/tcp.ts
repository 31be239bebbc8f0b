// The TCP probe on which the reachability check and the round-trip measurement are built.

import net from 'node:net';
import { withTimeout } from '@quorate/kit/abort';
import { classifySocketError, type SocketFailure } from '@quorate/kit/socket-failure';

export type TcpOutcome =
  | { readonly ok: true; readonly rttMs: number; readonly text: string }
  | { readonly ok: false; readonly reason: SocketFailure };

export type TcpProbe = {
  readonly host: string;
  readonly port: number;
  readonly timeoutMs: number;
  /** The number of bytes to read, unless the stream ends first. With 0, the probe only connects. */
  readonly readBytes: number;
  readonly signal?: AbortSignal;
};

/**
 * Opens a TCP connection, measures the handshake, reads up to `readBytes` and closes the connection. It sends no data.
 * A connection failure is a result, not an error. Rejects only with the abort reason of the signal.
 */
export const probeTcp = (probe: TcpProbe): Promise<TcpOutcome> => {
  probe.signal?.throwIfAborted();
  const deadline = withTimeout(probe.signal, probe.timeoutMs);
  return new Promise((resolve, reject) => {
    let startedAt = performance.now();
    let rttMs = 0;
    let text = '';
    const socket = net.connect({ host: probe.host, port: probe.port });
    const settle = (finish: () => void) => {
      deadline.removeEventListener('abort', onAbort);
      socket.destroy();
      finish();
    };
    const succeed = () => settle(() => resolve({ ok: true, rttMs, text: text.slice(0, probe.readBytes) }));
    const onAbort = () =>
      settle(() => (probe.signal?.aborted ? reject(probe.signal.reason) : resolve({ ok: false, reason: 'timeout' })));
    deadline.addEventListener('abort', onAbort, { once: true });
    // Exclude the DNS lookup from the round-trip time.
    socket.once('lookup', () => {
      startedAt = performance.now();
    });
    socket.once('connect', () => {
      rttMs = performance.now() - startedAt;
      if (probe.readBytes === 0) succeed();
    });
    socket.on('data', (chunk) => {
      text += chunk.toString('latin1');
      if (text.length >= probe.readBytes) succeed();
    });
    socket.once('end', succeed);
    socket.on('error', (error) => settle(() => resolve({ ok: false, reason: classifySocketError(error) })));
  });
};
