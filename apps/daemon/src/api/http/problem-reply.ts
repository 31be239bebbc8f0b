// Converts errors to HTTP responses in the problem details format (RFC 9457) for all listeners.

import { randomBytes } from 'node:crypto';
import { STATUS_CODES } from 'node:http';
import type { Socket } from 'node:net';
import { AppError, errorChain } from '@quorate/core/errors/app-error';
import { toProblem } from '@quorate/core/errors/problem';
import type { Logger } from '@quorate/kit/logger';
import type { FastifyReply, FastifyRequest } from 'fastify';
import { isZodError, toInputError } from '../../platform/rpc/input-error';
import { fromTrpcError } from '../../platform/rpc/trpc-error';

export const PROBLEM_TYPE = 'application/problem+json';

type FailedRequest = {
  readonly error: unknown;
  readonly request: FastifyRequest;
  readonly reply: FastifyReply;
  readonly logger: Logger;
};

/** Sends an error as a problem details response, and logs the failure with `logFailure`. */
export const sendProblem = ({ error, request, reply, logger }: FailedRequest): FastifyReply => {
  const appError = toRequestError(error);
  logFailure(logger, appError, {
    requestId: request.id,
    method: request.method,
    route: request.routeOptions.url ?? null,
  });
  for (const [name, value] of Object.entries(getErrorHeaders(appError))) reply.header(name, value);
  const problem = toProblem(appError, request.id);
  // Send a Buffer, because Fastify adds a charset to JSON strings and this media type has no charset parameter.
  return reply
    .code(problem.status)
    .type(PROBLEM_TYPE)
    .header('cache-control', 'no-store')
    .header('x-request-id', request.id)
    .send(Buffer.from(JSON.stringify(problem)));
};

/** Handles an error that occurs before a request is parsed. Sends problem details and closes the connection. */
export const rejectConnection = (error: Error & { readonly code?: string }, socket: Socket): void => {
  if (error.code === 'ECONNRESET' || !socket.writable) return void socket.destroy();
  const problem = toProblem(
    CLIENT_ERRORS_BY_CODE.get(error.code ?? '') ?? INVALID_HTTP_ERROR,
    randomBytes(8).toString('hex'),
  );
  const { status } = problem;
  const body = JSON.stringify(problem);
  const head = [
    `HTTP/1.1 ${status} ${STATUS_CODES[status] ?? ''}`,
    `content-type: ${PROBLEM_TYPE}`,
    `content-length: ${Buffer.byteLength(body)}`,
    'connection: close',
  ];
  socket.end(`${head.join('\r\n')}\r\n\r\n${body}`, () => socket.destroy());
};
const INVALID_HTTP_ERROR = new AppError('INVALID_INPUT', { message: 'the request is not valid HTTP' });
const CLIENT_ERRORS_BY_CODE: ReadonlyMap<string, AppError> = new Map([
  ['HPE_HEADER_OVERFLOW', new AppError('HEADERS_TOO_LARGE', { message: 'the request headers are larger than 16 KiB' })],
  ['ERR_HTTP_REQUEST_TIMEOUT', new AppError('REQUEST_TOO_SLOW', { message: 'timed out while reading the request' })],
]);

/** Returns the `WWW-Authenticate` or `Retry-After` header for an error. Both REST and tRPC send these headers. */
export const getErrorHeaders = (error: AppError): Readonly<Record<string, string>> => {
  if (error.code === 'UNAUTHENTICATED' || error.code === 'SESSION_EXPIRED')
    return { 'www-authenticate': 'Bearer realm="quorate"' };
  const { retryAfterSeconds } = error.data;
  return typeof retryAfterSeconds === 'number'
    ? { 'retry-after': String(Math.max(1, Math.ceil(retryAfterSeconds))) }
    : {};
};

/** Logs a failed request. Internal errors are logged at error level with their causes, and others at debug level. */
export const logFailure = (logger: Logger, error: AppError, fields: Readonly<Record<string, unknown>>): void => {
  if (error.code === 'INTERNAL' || error.code === 'RECORD_UNREADABLE')
    logger.error({ ...fields, err: error }, 'request failed');
  else logger.debug({ ...fields, code: error.code, reason: errorChain(error).join(': ') }, 'request rejected');
};

/** Converts an error from Fastify, zod or tRPC to an `AppError`. */
export const toRequestError = (error: unknown): AppError => {
  if (error instanceof AppError) return error;
  if (isZodError(error)) return toInputError(error);
  const { code, statusCode } = readFastifyError(error);
  if (code === 'FST_ERR_CTP_BODY_TOO_LARGE')
    return new AppError('PAYLOAD_TOO_LARGE', { message: 'the request body exceeds the size limit of this endpoint' });
  if (code === 'FST_ERR_CTP_INVALID_MEDIA_TYPE')
    return new AppError('UNSUPPORTED_MEDIA_TYPE', {
      message: 'the Content-Type of the request body must be application/json',
    });
  if (code === 'FST_ERR_BAD_URL' || code === 'FST_ERR_MAX_PARAM_LENGTH')
    return new AppError('INVALID_INPUT', { message: 'the request path is invalid' });
  if (code.startsWith('FST_ERR_CTP_') || statusCode === 400)
    return new AppError('INVALID_INPUT', { message: 'the request body is not valid JSON' });
  return fromTrpcError(error);
};

const readFastifyError = (error: unknown): { code: string; statusCode: number } => {
  if (typeof error !== 'object' || error === null) return { code: '', statusCode: 0 };
  const code = 'code' in error && typeof error.code === 'string' ? error.code : '';
  const statusCode = 'statusCode' in error && typeof error.statusCode === 'number' ? error.statusCode : 0;
  return { code, statusCode };
};
