/** One question to one endpoint over tRPC's HTTP form; every refusal becomes the AppError it describes. Knows nothing of other endpoints. */

import { AppError, isAppError } from '@quorate/core/errors/app-error';
import { isErrorCode } from '@quorate/core/errors/codes';
import type { Problem } from '@quorate/core/errors/problem';
import { currentErrorCode } from '@quorate/core/versions/legacy-names';
import { describeReason } from './failure-reason';
import type { ClientPorts, FetchInit } from './ports';
import { readJson, readRefusal, readResult, readShape } from './read-answer';
import { createSseParser, type ServerEvent } from './server-events';

const TRPC_PATH = '/trpc/';

export type Question = {
  readonly kind: 'query' | 'mutation';
  /** "joinTokens.create". */
  readonly path: string;
  readonly input: unknown;
  /** Sent as Idempotency-Key; null: none. */
  readonly key: string | null;
};
export type Exchange = {
  /** Origin. */
  readonly url: string;
  /** Sent as bearer token; null: none, a cookie of this origin may do. */
  readonly token: string | null;
  readonly signal: AbortSignal;
};

/** The answer, unparsed. Throws what the replica refused with, or DAEMON_UNREACHABLE (data.reason). */
export const ask = async (ports: Pick<ClientPorts, 'fetch'>, question: Question, to: Exchange): Promise<unknown> => {
  const isQuery = question.kind === 'query';
  const response = await request(ports, to, {
    path: question.path + (isQuery ? queryOf(question.input) : ''),
    method: isQuery ? 'GET' : 'POST',
    headers: {
      ...(isQuery ? {} : { 'content-type': 'application/json' }),
      ...(question.key === null ? {} : { 'idempotency-key': question.key }),
    },
    ...(isQuery ? {} : { body: JSON.stringify(question.input ?? {}) }),
  });
  const body = await readBody(response, to);
  const result = response.ok ? readResult(body) : null;
  if (result !== null) return result.data;
  throw refusalOf(response, body, to.url);
};

/** The events of a stream as they arrive. Throws as `ask`, also when the stream ends: a stream of ours has no end. `onOpen` once it is accepted. */
export async function* openStream(
  ports: Pick<ClientPorts, 'fetch'>,
  stream: { readonly path: string; readonly input: unknown; readonly onOpen: () => void; readonly onBytes: () => void },
  to: Exchange,
): AsyncGenerator<ServerEvent, never> {
  const query = queryOf(stream.input);
  // Every page has this one stream. With its pings the watchdog has nothing to ask; a replica that does not know the word is asked as ever.
  const pulse = stream.path === 'cluster.watch' ? `${query ? '&' : '?'}pulse` : '';
  const response = await request(ports, to, {
    path: stream.path + query + pulse,
    method: 'GET',
    headers: { accept: 'text/event-stream' },
  });
  const isStream = response.headers.get('content-type')?.startsWith('text/event-stream') ?? false;
  if (!response.ok || !isStream || response.body === null)
    throw refusalOf(response, await readBody(response, to), to.url);
  stream.onOpen();
  const parser = createSseParser();
  const reader = response.body.getReader();
  const decoder = new TextDecoder();
  try {
    for (let part = await readPart(reader, to); part !== null; part = await readPart(reader, to)) {
      stream.onBytes();
      for (const event of parser.push(decoder.decode(part, { stream: true }))) {
        if (event.type === 'serialized-error') throw streamedRefusal(event.data, to.url);
        yield event;
      }
    }
  } finally {
    // It may be broken already; there is nobody to tell.
    void reader.cancel().catch(() => undefined);
  }
  throw unreachable(to.url, 'ended');
}

/** The AppError for silence, a refused or broken connection, or an answer that comes from something in between. */
export const unreachable = (url: string, reason: string, cause?: unknown): AppError =>
  new AppError('DAEMON_UNREACHABLE', {
    message:
      reason === 'left'
        ? `the client switched to another replica before ${url} responded`
        : `cannot reach ${url} (${describeReason(reason)})`,
    cause,
    data: { url, reason },
  });

type Sent = Pick<FetchInit, 'method' | 'headers' | 'body'> & { readonly path: string };

const request = async (
  ports: Pick<ClientPorts, 'fetch'>,
  to: Exchange,
  { path, headers, ...rest }: Sent,
): Promise<Response> => {
  try {
    return await ports.fetch(to.url + TRPC_PATH + path, {
      ...rest,
      headers: { ...headers, ...(to.token === null ? {} : { authorization: `Bearer ${to.token}` }) },
      cache: 'no-store',
      credentials: 'same-origin',
      redirect: 'error',
      signal: to.signal,
    });
  } catch (cause) {
    to.signal.throwIfAborted();
    // A port that knows better what is wrong (another CA, refused, no such host) says it itself.
    if (isAppError(cause)) throw cause;
    throw unreachable(to.url, 'no connection', cause);
  }
};

/** The body as JSON; undefined when it is none. Throws DAEMON_UNREACHABLE when it breaks off. */
const readBody = async (response: Response, to: Exchange): Promise<unknown> => {
  try {
    return readJson(await response.text());
  } catch (cause) {
    to.signal.throwIfAborted();
    throw unreachable(to.url, 'connection lost', cause);
  }
};

const readPart = async (reader: ReadableStreamDefaultReader<Uint8Array>, to: Exchange): Promise<Uint8Array | null> => {
  try {
    const part = await reader.read();
    return part.done ? null : part.value;
  } catch (cause) {
    to.signal.throwIfAborted();
    throw unreachable(to.url, 'connection lost', cause);
  }
};

const queryOf = (input: unknown): string =>
  input === undefined ? '' : `?input=${encodeURIComponent(JSON.stringify(input))}`;

/** The AppError that an answer stands for which is not what was asked for. */
export const refusalOf = (response: Response, body: unknown, url: string): AppError => {
  const problem = readRefusal(body);
  if (problem !== null) return errorOfProblem(problem, response);
  // A gateway whose replica is gone answers in its own words.
  const isGateway = response.status >= 502 && response.status <= 504;
  return isGateway ? unreachable(url, `status ${response.status}`) : foreign(url, response.status);
};

const streamedRefusal = (text: string, url: string): AppError => {
  const problem = readShape(readJson(text));
  return problem === null ? foreign(url, 200) : errorOfProblem(problem, null);
};

/** Not of ours: a proxy, a login wall, another program on that port. Nothing to repeat. */
const foreign = (url: string, status: number): AppError =>
  new AppError('INTERNAL', {
    message: `${url} returned HTTP ${status} with a response that is not from the Quorate API`,
    hint: 'Check any proxy in front of the replica. If there is none, the client and server versions may differ. Reload the dashboard or update the client.',
    data: { url, status, reason: 'not-quorate' },
  });

const errorOfProblem = (problem: Problem, response: Response | null): AppError => {
  const retryAfter = response?.headers.get('retry-after') ?? null;
  const data = { ...problem.data, requestId: problem.requestId, ...(retryAfter === null ? {} : { retryAfter }) };
  const code = currentErrorCode(problem.code);
  // A newer daemon may know more codes; what it says is passed on as it is.
  if (!isErrorCode(code))
    return new AppError('INTERNAL', { message: `${problem.code}: ${problem.detail}`, hint: problem.hint, data });
  return new AppError(code, { message: problem.detail, hint: problem.hint, data });
};
