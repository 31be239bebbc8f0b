/** Accesses a repository that another node serves with `rest-server.ts`. */
import { Agent, type IncomingMessage, type RequestOptions, request } from 'node:http';
import type { Duplex } from 'node:stream';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import { isErrorCode } from '@quorate/core/errors/codes';
import { raceAbort } from '@quorate/kit/abort';
import * as z from 'zod';
import { type Backend, type FileHandle, readAll } from './backend';
import { parseJson } from './repository';

const ListingSchema = z.array(z.object({ name: z.string(), size: z.number() }));
const ProblemSchema = z.object({ code: z.string(), message: z.string().max(4_096), hint: z.string().max(4_096) });

const MAX_CONNECTIONS = 6;
const REQUEST_TIMEOUT_MS = 5 * 60_000;

/**
 * Creates the backend. Its methods throw the server's AppError, or `NODE_UNREACHABLE`. The caller must call `close`.
 *
 * @param connect - Opens an authenticated and encrypted connection to the server.
 */
export const createRestBackend = (location: string, connect: () => Promise<Duplex>) => {
  // A connection is not a TCP socket. It has no socket options, and lacks the `ref` that the agent calls on reuse.
  const agent = Object.assign(new Agent({ keepAlive: true, maxSockets: MAX_CONNECTIONS }), {
    createConnection: (_options: unknown, callback: (error: unknown, connection?: Duplex) => void): void =>
      void connect().then(
        (connection) => callback(null, Object.assign(connection, { ref: () => connection })),
        callback,
      ),
    keepSocketAlive: () => true,
  });
  const exchange = async (options: RequestOptions, content: Buffer | undefined): Promise<Buffer | null> => {
    const response = await new Promise<IncomingMessage>((resolve, reject) => {
      request({ ...options, agent }, resolve)
        .on('error', reject)
        .end(content);
    });
    const body = await readAll(response);
    if (response.statusCode === 404 && options.method === 'GET') return null;
    if ([200, 206, 416].includes(response.statusCode ?? 0)) return body;
    const problem = parseJson(body, ProblemSchema);
    if (problem === null || !isErrorCode(problem.code)) throw new Error(`HTTP status ${response.statusCode}`);
    throw new AppError(problem.code, problem);
  };
  const send = async (options: RequestOptions, signal: AbortSignal, content?: Buffer): Promise<Buffer | null> => {
    signal.throwIfAborted();
    const controller = new AbortController();
    const timer = setTimeout(() => controller.abort(new Error('the request timed out')), REQUEST_TIMEOUT_MS);
    try {
      return await raceAbort(exchange({ ...options, signal: controller.signal }, content), signal);
    } catch (cause) {
      if (signal.aborted) controller.abort();
      signal.throwIfAborted();
      if (isAppError(cause)) throw cause;
      throw new AppError('NODE_UNREACHABLE', { message: `cannot reach the backup repository ${location}`, cause });
    } finally {
      clearTimeout(timer);
    }
  };
  const backend: Backend = {
    location,
    save: async (file, content, signal) => void (await send({ method: 'POST', path: toPath(file) }, signal, content)),
    load: (file, signal, range) => {
      const headers = range === undefined ? {} : { range: `bytes=${range.offset}-${range.offset + range.length - 1}` };
      return send({ method: 'GET', path: toPath(file), headers }, signal);
    },
    list: async (type, signal) => {
      const files = parseJson(await send({ method: 'GET', path: `/${type}/` }, signal), ListingSchema);
      if (files !== null) return files;
      throw new AppError('REPOSITORY_UNUSABLE', { message: `the backup repository ${location} sent an invalid list` });
    },
    remove: async (file, signal) => void (await send({ method: 'DELETE', path: toPath(file) }, signal)),
  };
  return {
    ...backend,
    createDirectories: async (signal: AbortSignal): Promise<void> =>
      void (await send({ method: 'POST', path: '/?create=true' }, signal)),
    removeIncompletePacks: async (signal: AbortSignal): Promise<void> =>
      void (await send({ method: 'DELETE', path: '/tmp/' }, signal)),
    close: (): void => agent.destroy(),
  };
};

const toPath = ({ type, name }: FileHandle): string => (type === 'config' ? '/config' : `/${type}/${name}`);
