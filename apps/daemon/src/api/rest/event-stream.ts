import { Readable } from 'node:stream';
import { toProblem } from '@quorate/core/errors/problem';
import { untilBeat } from '@quorate/kit/beat';
import { lazyFor } from '@quorate/kit/lazy';
import { isTrackedEnvelope } from '@trpc/server';
import type { FastifyReply } from 'fastify';
import { SSE_PING_MS } from '../../platform/rpc/init';
import { appErrorOf } from '../../platform/rpc/trpc-error';

type StreamOptions = {
  /** Identifies the request in the `problem` event that reports a failure. */
  readonly requestId: string;
  /** Aborts when the client is gone. */
  readonly signal: AbortSignal;
  /** Longest silence. Default 10,000. */
  readonly pingMs?: number;
};

/** The pings of all streams lie on one beat. */
const BEAT_MS = 2_000;

// These lines do not end with a blank line, because many clients report a block without data as an empty event.
const OPENING = 'retry: 1000\n';
const KEEPALIVE = ': keepalive\n';

const problemEvent = (error: unknown, requestId: string): string =>
  `event: problem\ndata: ${JSON.stringify(toProblem(appErrorOf(error), requestId))}\n\n`;

/** Answers with the values of a subscription. */
export const sendEvents = (reply: FastifyReply, events: unknown, options: StreamOptions): FastifyReply => {
  reply
    .header('content-type', 'text/event-stream')
    .header('cache-control', 'no-store, no-transform')
    .header('x-accel-buffering', 'no');
  return reply.send(eventStream(events as AsyncIterable<unknown>, options));
};

/** The text of an event stream (WHATWG server-sent events): one `message` event per value with its id. A slow reader slows the source down; nothing piles up here. */
export const eventStream = (
  events: AsyncIterable<unknown>,
  { requestId, signal, pingMs = SSE_PING_MS }: StreamOptions,
): Readable => {
  let isBegun = false;
  let isFull = false;
  let goOn = (): void => undefined;
  let silence: NodeJS.Timeout | undefined;
  const say = (text: string | Buffer): void => {
    clearTimeout(silence);
    if (stream.destroyed) return;
    isFull = false;
    if (!stream.push(text)) isFull = true;
    silence = setTimeout(ping, untilBeat(pingMs, Math.min(BEAT_MS, pingMs), performance.now()));
  };
  const ping = (): void => void (isFull ? silence?.refresh() : say(KEEPALIVE));
  const pour = async (): Promise<void> => {
    say(OPENING);
    for await (const value of events) {
      say(eventText(value));
      if (isFull && !stream.destroyed) await new Promise<void>((resolve) => (goOn = resolve));
      if (stream.destroyed || signal.aborted) break;
    }
  };
  const end = (): void => {
    clearTimeout(silence);
    stream.push(null);
  };
  const stream: Readable = new Readable({
    read: () => {
      isFull = false;
      goOn();
      if (isBegun) return;
      isBegun = true;
      pour()
        .catch((error: unknown) => {
          if (!signal.aborted) say(problemEvent(error, requestId));
        })
        .then(end, () => stream.destroy());
    },
    destroy: (error, done) => {
      clearTimeout(silence);
      goOn();
      done(error);
    },
  });
  return stream;
};

const eventText = (value: unknown): string | Buffer =>
  isTrackedEnvelope(value) ? trackedText(value) : `data: ${JSON.stringify(value)}\n\n`;

/** Streams that are given the very same envelope share its bytes. */
const trackedText = lazyFor(([id, data]: readonly [string, unknown, unknown]) =>
  Buffer.from(`id: ${id}\ndata: ${JSON.stringify(data)}\n\n`),
);
