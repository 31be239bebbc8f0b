// Sends the values of a tRPC subscription to a REST client as server-sent events.

import { Readable } from 'node:stream';
import { toProblem } from '@quorate/core/errors/problem';
import { delayUntilAlignedTick } from '@quorate/kit/aligned-tick';
import { lazyPerKey } from '@quorate/kit/lazy';
import { isTrackedEnvelope } from '@trpc/server';
import type { FastifyReply } from 'fastify';
import { SSE_PING_MS } from '../../platform/rpc/init';
import { fromTrpcError } from '../../platform/rpc/trpc-error';

type StreamOptions = {
  /** Identifies the request in the `problem` event that reports a failure. */
  readonly requestId: string;
  /** Aborts when the client disconnects. */
  readonly signal: AbortSignal;
  /** The maximum idle time before a keepalive comment is sent. The default is 10,000. */
  readonly pingMs?: number;
};

/** The keepalives of all streams are aligned to multiples of this interval, so that their timers fire together. */
const PING_ALIGNMENT_MS = 2_000;

// These lines do not end with a blank line, because many clients report a block without data as an empty event.
const RETRY_LINE = 'retry: 1000\n';
const KEEPALIVE = ': keepalive\n';

const problemEvent = (error: unknown, requestId: string): string =>
  `event: problem\ndata: ${JSON.stringify(toProblem(fromTrpcError(error), requestId))}\n\n`;

/** Responds with an event stream. `events` is the async iterable that a subscription returned. */
export const sendEvents = (reply: FastifyReply, events: unknown, options: StreamOptions): FastifyReply => {
  reply
    .header('content-type', 'text/event-stream')
    .header('cache-control', 'no-store, no-transform')
    .header('x-accel-buffering', 'no');
  return reply.send(createEventStream(events as AsyncIterable<unknown>, options));
};

/**
 * Encodes values as server-sent events (WHATWG HTML standard), with one `message` event per value. Tracked values
 * include their ID, and an error becomes a final `problem` event. A slow client applies backpressure to the source.
 */
export const createEventStream = (
  events: AsyncIterable<unknown>,
  { requestId, signal, pingMs = SSE_PING_MS }: StreamOptions,
): Readable => {
  let isStarted = false;
  let isFull = false;
  let resume = (): void => undefined;
  let pingTimer: NodeJS.Timeout | undefined;
  const write = (text: string | Buffer): void => {
    clearTimeout(pingTimer);
    if (stream.destroyed) return;
    isFull = false;
    if (!stream.push(text)) isFull = true;
    pingTimer = setTimeout(ping, delayUntilAlignedTick(pingMs, Math.min(PING_ALIGNMENT_MS, pingMs), performance.now()));
  };
  const ping = (): void => void (isFull ? pingTimer?.refresh() : write(KEEPALIVE));
  const writeEvents = async (): Promise<void> => {
    write(RETRY_LINE);
    for await (const value of events) {
      write(encodeEvent(value));
      if (isFull && !stream.destroyed) await new Promise<void>((resolve) => (resume = resolve));
      if (stream.destroyed || signal.aborted) break;
    }
  };
  const end = (): void => {
    clearTimeout(pingTimer);
    stream.push(null);
  };
  const stream: Readable = new Readable({
    read: () => {
      isFull = false;
      resume();
      if (isStarted) return;
      isStarted = true;
      writeEvents()
        .catch((error: unknown) => {
          if (!signal.aborted) write(problemEvent(error, requestId));
        })
        .then(end, () => stream.destroy());
    },
    destroy: (error, done) => {
      clearTimeout(pingTimer);
      resume();
      done(error);
    },
  });
  return stream;
};

const encodeEvent = (value: unknown): string | Buffer =>
  isTrackedEnvelope(value) ? encodeTrackedEvent(value) : `data: ${JSON.stringify(value)}\n\n`;

/** Encodes a tracked value. The result is cached per envelope, so that streams that send the same envelope share it. */
const encodeTrackedEvent = lazyPerKey(([id, data]: readonly [string, unknown, unknown]) =>
  Buffer.from(`id: ${id}\ndata: ${JSON.stringify(data)}\n\n`),
);
