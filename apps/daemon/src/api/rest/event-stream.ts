import { Readable } from 'node:stream';
import { toProblem } from '@quorate/core/errors/problem';
import { isTrackedEnvelope } from '@trpc/server';
import type { FastifyReply } from 'fastify';
import { untilBeat } from '../../kit/beat';
import { lazyFor } from '../../kit/lazy';
import { SSE_PING_MS } from '../trpc/init';
import { appErrorOf } from '../trpc/trpc-error';

/** What a stream says beside its events, which REST and tRPC put differently. */
export type Dialect = { readonly opening: string; readonly ping: string; readonly ending: string; readonly failure: (error: unknown) => string };

type StreamOptions = {
  readonly dialect: Dialect;
  /** Aborts when the client is gone. */
  readonly signal: AbortSignal;
  /** Longest silence. Default 10,000. */
  readonly pingMs?: number;
};

/** The pings of all streams lie on one beat. */
const BEAT_MS = 2_000;

/** Comments in long silences, and at a failure one `problem` event. What is no event ends no block: many clients hand out an empty event for one without data. */
export const restDialect = (requestId: string): Dialect => ({
  opening: 'retry: 1000\n',
  ping: ': keepalive\n',
  ending: '',
  failure: (error) => `event: problem\ndata: ${JSON.stringify(toProblem(appErrorOf(error), requestId))}\n\n`,
});

/** Answers with the values of a subscription. */
export const sendEvents = (reply: FastifyReply, events: unknown, options: StreamOptions): FastifyReply => {
  reply.header('content-type', 'text/event-stream').header('cache-control', 'no-store, no-transform').header('x-accel-buffering', 'no');
  return reply.send(eventStream(events as AsyncIterable<unknown>, options));
};

/** The text of an event stream (WHATWG server-sent events): one `message` event per value with its id. A slow reader slows the source down; nothing piles up here. */
export const eventStream = (events: AsyncIterable<unknown>, { dialect, signal, pingMs = SSE_PING_MS }: StreamOptions): Readable => {
  let [isBegun, isFull] = [false, false];
  let goOn = (): void => undefined;
  let silence: NodeJS.Timeout | undefined;
  const say = (text: string | Buffer): void => {
    clearTimeout(silence);
    if (stream.destroyed) return;
    isFull = false;
    if (!stream.push(text)) isFull = true;
    silence = setTimeout(ping, untilBeat(pingMs, Math.min(BEAT_MS, pingMs), performance.now()));
  };
  const ping = (): void => void (isFull ? silence?.refresh() : say(dialect.ping));
  const pour = async (): Promise<string> => {
    say(dialect.opening);
    for await (const value of events) {
      say(eventText(value));
      if (isFull && !stream.destroyed) await new Promise<void>((resolve) => (goOn = resolve));
      if (stream.destroyed || signal.aborted) break;
    }
    return dialect.ending;
  };
  const end = (last: string): void => {
    if (last !== '' && !signal.aborted) say(last);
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
        .catch((error: unknown) => (signal.aborted ? '' : dialect.failure(error)))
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

const eventText = (value: unknown): string | Buffer => (isTrackedEnvelope(value) ? trackedText(value) : `data: ${JSON.stringify(value)}\n\n`);

/** Streams that are given the very same envelope share its bytes. */
const trackedText = lazyFor(([id, data]: readonly [string, unknown, unknown]) => Buffer.from(`id: ${id}\ndata: ${JSON.stringify(data)}\n\n`));
