/**
 * Helpers for the routes that download and upload files: tickets from procedures, Range requests and streamed request
 * bodies.
 */
import { once } from 'node:events';
import type { IncomingMessage } from 'node:http';
import type { Readable } from 'node:stream';
import { AppError } from '@quorate/core/errors/app-error';
import type { ByteRange } from '@quorate/kit/transfer-tickets';
import type { FastifyReply, FastifyRequest } from 'fastify';
import type { ApiContext } from '../../platform/rpc/init';
import { callProcedure } from '../call-procedure';
import { suspendRequestTimeout } from '../http/request-timeout';

export const MEDIA_TYPE = 'application/octet-stream';
const DRAIN_MS = 10_000;

export type FileRouteDeps = { readonly context: (request: FastifyRequest) => Promise<ApiContext> };

/** Converts an OpenAPI path such as `/v1/files/{name}` to Fastify's syntax, `/v1/files/:name`. */
export const toFastifyPath = (path: string): string => path.replaceAll(/\{(\w+)\}/g, ':$1');

type Call = { readonly ctx: ApiContext; readonly path: string; readonly input: object };

/**
 * Calls a procedure that issues a ticket. The procedure checks the caller's role and scope, and is audited if it is a
 * mutation.
 */
export const callTicketProcedure = ({ input, ...call }: Call, reply: FastifyReply): Promise<unknown> =>
  callProcedure({ ...call, getRawInput: async () => input }, reply).result;

/** Returns the `ticket` query parameter of a URL, or "" if there is none. */
export const parseTicket = (url: string): string => new URL(url, 'http://localhost').searchParams.get('ticket') ?? '';

type OpenedFile = { readonly stream: Readable; readonly sizeBytes: number; readonly sha256: string };

/** Sends a file as a download, or the part of it that the `Range` header requests. */
export const sendDownload = async (
  reply: FastifyReply,
  name: string,
  open: (range: ByteRange | null) => Promise<OpenedFile>,
): Promise<FastifyReply> => {
  const range = parseRange(reply.request.headers.range);
  const { stream, sizeBytes, sha256 } = await open(range);
  reply
    .type(MEDIA_TYPE)
    .header('content-disposition', `attachment; filename="${name}"`)
    .header('accept-ranges', 'bytes');
  // The ETag lets a client that resumes a download verify that the file has not changed.
  if (sha256 !== '') reply.header('etag', `"${sha256}"`);
  if (range === null) return reply.header('content-length', sizeBytes).send(stream);
  const last = Math.min(range.last, sizeBytes - 1);
  return reply
    .code(206)
    .header('content-range', `bytes ${range.first}-${last}/${sizeBytes}`)
    .header('content-length', last - range.first + 1)
    .send(stream);
};

/**
 * Handles a streamed upload without a request timeout.
 *
 * @param authorize - Checks the request, and resolves to the function that reads the body and sends the response.
 * @throws AppError `INVALID_INPUT` if the body is not `application/octet-stream`.
 */
export const receiveUpload = async (
  reply: FastifyReply,
  authorize: () => Promise<(body: IncomingMessage) => Promise<FastifyReply>>,
): Promise<FastifyReply> => {
  const { body, raw } = reply.request;
  let restoreTimeout = (): void => undefined;
  try {
    const consume = await authorize();
    restoreTimeout = suspendRequestTimeout(raw);
    if (!isStream(body))
      throw new AppError('INVALID_INPUT', {
        message: `the Content-Type of the request body must be ${MEDIA_TYPE}`,
        hint: 'For example, use curl -T FILE -H "content-type: application/octet-stream".',
      });
    return await consume(body);
  } finally {
    // Restore the timeout before draining. `consume` verifies the ticket, so a request with an invalid ticket must lift
    // the timeout only briefly.
    restoreTimeout();
    await drain(raw);
    if (!raw.complete) reply.header('connection', 'close');
  }
};

/** Returns the request's Content-Length, or null if it has none. */
export const getContentLength = ({ headers }: FastifyRequest): number | null => {
  const length = Number(headers['content-length']);
  return Number.isSafeInteger(length) ? length : null;
};

/**
 * Discards the rest of a rejected body for a limited time, because most clients read the response only after they have
 * sent the complete request.
 */
const drain = async (incoming: IncomingMessage): Promise<void> => {
  if (incoming.complete || incoming.destroyed) return;
  incoming.resume();
  await once(incoming, 'close', { signal: AbortSignal.timeout(DRAIN_MS) }).catch(() => undefined);
};

/**
 * Parses a `Range` header with a single range and a start offset, which is what resumed downloads send. Returns null
 * for any other header. The complete file is then sent, as HTTP allows.
 */
const parseRange = (header: string | undefined): ByteRange | null => {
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
