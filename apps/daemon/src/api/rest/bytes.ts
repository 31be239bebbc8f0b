/** What routes share that carry whole files: a ticket from the procedure that pages ask, answers to Range, bodies that are read piece by piece. */
import { once } from 'node:events';
import type { IncomingMessage } from 'node:http';
import type { Readable } from 'node:stream';
import { AppError } from '@quorate/core/errors/app-error';
import type { ByteRange } from '@quorate/kit/transfer-tickets';
import type { FastifyReply, FastifyRequest } from 'fastify';
import type { ApiContext } from '../../platform/rpc/init';
import { callProcedure } from '../call';

export const MEDIA_TYPE = 'application/octet-stream';
const DRAIN_MS = 10_000;

export type BytesDeps = { readonly context: (request: FastifyRequest) => Promise<ApiContext> };

/** A path of the documents as the router takes it. */
export const routeOf = (path: string): string => path.replaceAll(/\{(\w+)\}/g, ':$1');

type Call = { readonly ctx: ApiContext; readonly path: string; readonly input: object };

/** Calls the procedure that gives tickets: it checks role and scope, and a mutation leaves an audit entry. */
export const askProcedure = ({ input, ...call }: Call, reply: FastifyReply): Promise<unknown> =>
  callProcedure({ ...call, getRawInput: async () => input }, reply).answer;

/** The ticket in an address that was given. */
export const ticketIn = (address: string): string =>
  new URL(address, 'http://localhost').searchParams.get('ticket') ?? '';

type Opened = { readonly stream: Readable; readonly sizeBytes: number; readonly sha256: string };

/** Answers with a file, or with the part of it that is asked for. */
export const sendBytes = async (
  reply: FastifyReply,
  name: string,
  open: (range: ByteRange | null) => Promise<Opened>,
): Promise<FastifyReply> => {
  const range = rangeOf(reply.request.headers.range);
  const { stream, sizeBytes, sha256 } = await open(range);
  reply
    .type(MEDIA_TYPE)
    .header('content-disposition', `attachment; filename="${name}"`)
    .header('accept-ranges', 'bytes');
  // Whoever goes on with a part must know that it is a part of the same file.
  if (sha256 !== '') reply.header('etag', `"${sha256}"`);
  if (range === null) return reply.header('content-length', sizeBytes).send(stream);
  const last = Math.min(range.last, sizeBytes - 1);
  return reply
    .code(206)
    .header('content-range', `bytes ${range.first}-${last}/${sizeBytes}`)
    .header('content-length', last - range.first + 1)
    .send(stream);
};

/** Gives the body to what `admit` resolves to, which answers; however long that takes. */
export const takeBytes = async (
  reply: FastifyReply,
  admit: () => Promise<(body: IncomingMessage) => Promise<FastifyReply>>,
): Promise<FastifyReply> => {
  const { body, raw } = reply.request;
  let release = (): void => undefined;
  try {
    const take = await admit();
    release = allowLongRequests(raw);
    if (!isStream(body))
      throw new AppError('INVALID_INPUT', {
        message: `the Content-Type of the request body must be ${MEDIA_TYPE}`,
        hint: 'For example, use curl -T FILE -H "content-type: application/octet-stream".',
      });
    return await take(body);
  } finally {
    // First: a ticket is looked at by who takes the body, and one that was refused has lifted the limit for a moment only.
    release();
    await drain(raw);
    if (!raw.complete) reply.header('connection', 'close');
  }
};

/** Null: it is not said. */
export const lengthOf = ({ headers }: FastifyRequest): number | null => {
  const length = Number(headers['content-length']);
  return Number.isSafeInteger(length) ? length : null;
};

/** Most clients look for the answer only when they have sent everything: what was refused is read all the same, for a moment. */
const drain = async (incoming: IncomingMessage): Promise<void> => {
  if (incoming.complete || incoming.destroyed) return;
  incoming.resume();
  await once(incoming, 'close', { signal: AbortSignal.timeout(DRAIN_MS) }).catch(() => undefined);
};

/** One range of bytes with a beginning, as everybody asks who goes on with a download; others are answered with all of it, as HTTP allows. */
const rangeOf = (header: string | undefined): ByteRange | null => {
  const [, first, last] = /^bytes=(\d{1,15})-(\d{0,15})$/.exec(header ?? '') ?? [];
  if (first === undefined) return null;
  const range = {
    first: Number(first),
    last: last === undefined || last === '' ? Number.MAX_SAFE_INTEGER : Number(last),
  };
  return range.last < range.first ? null : range;
};

const isStream = (body: unknown): body is IncomingMessage =>
  typeof body === 'object' && body !== null && Symbol.asyncIterator in body;

const patience = new WeakMap<object, { readonly timeoutMs: number; count: number }>();

/**
 * A large file takes longer than any other request may. Node has one limit for a whole server, so it is lifted while such a request is under way, which
 * only who may upload can cause; connections that fall silent are cut off all the same.
 */
const allowLongRequests = ({ socket }: IncomingMessage): (() => void) => {
  const server: unknown = 'server' in socket ? socket.server : null;
  if (
    typeof server !== 'object' ||
    server === null ||
    !('requestTimeout' in server) ||
    typeof server.requestTimeout !== 'number'
  )
    return () => undefined;
  const limited = server as { requestTimeout: number };
  const held = patience.get(server) ?? { timeoutMs: limited.requestTimeout, count: 0 };
  patience.set(server, held);
  held.count += 1;
  limited.requestTimeout = 0;
  return () => {
    held.count -= 1;
    if (held.count > 0) return;
    limited.requestTimeout = held.timeoutMs;
    patience.delete(server);
  };
};
