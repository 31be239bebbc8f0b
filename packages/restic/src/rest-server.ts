/**
 * Serves a backend with version 2 of restic's REST protocol, to a local restic process or to another host. Without the
 * permission `admin`, the configuration and the keys are read-only, and side files are not served.
 */
import { createServer, type IncomingMessage, type OutgoingHttpHeaders, type ServerResponse } from 'node:http';
import { type Duplex, duplexPair } from 'node:stream';
import { AppError, errorChain, toAppError } from '@quorate/core/errors/app-error';
import { type Backend, CONFIG_FILE, DIRECTORIES, type FileHandle, isId, MAX_FILE_BYTES, readAll } from './backend';
import { computeId } from './crypto';
import type { DirectoryBackend } from './directory-backend';

/**
 * `read` allows reading and locking. `append` also allows new files, and `full` also allows removing files. `admin`
 * also allows creating the repository, and changing its keys and side files.
 */
export type Permission = 'read' | 'append' | 'full' | 'admin';

type RestOptions = {
  readonly backend: Backend & Partial<DirectoryBackend>;
  readonly permission: Permission;
  readonly signal: AbortSignal;
  /** Called if a complete request fails. */
  readonly onError?: (error: unknown) => void;
};
type Reply = { readonly status: number; readonly body?: Buffer; readonly headers?: OutgoingHttpHeaders };

/** Limits pipelining on one connection, because each request holds a file in memory. */
const MAX_PENDING_REQUESTS = 2;

/** Creates the request handler. The caller authenticates the client. An error response contains the AppError as JSON. */
export const createRestHandler =
  (options: RestOptions) =>
  (request: IncomingMessage, response: ServerResponse): void =>
    void route(options, request)
      .catch((thrown: unknown): Reply => {
        if (request.errored === null) options.onError?.(thrown);
        const error = toAppError(thrown);
        const problem = { code: error.code, message: errorChain(error).join(': '), hint: error.hint };
        return { status: error.code === 'FORBIDDEN' ? 403 : 500, body: Buffer.from(JSON.stringify(problem)) };
      })
      .then(({ status, body, headers }) =>
        response.writeHead(status, { ...headers, 'content-length': body?.length ?? 0 }).end(body),
      );

/**
 * Returns the client's end of one HTTP connection to the backend. Destroying it cancels the current request.
 *
 * @param admit - Delays a request until it may be handled.
 */
export const openRestConnection = (
  backend: RestOptions['backend'],
  permission: Permission,
  admit: (request: IncomingMessage, response: ServerResponse) => Promise<void>,
): Duplex => {
  const [clientEnd, serverEnd] = duplexPair();
  const controller = new AbortController();
  const close = (): void => {
    controller.abort();
    clientEnd.destroy();
    serverEnd.destroy();
  };
  for (const end of [clientEnd, serverEnd]) end.on('error', close).on('close', close);
  const handle = createRestHandler({ backend, permission, signal: controller.signal });
  let pendingRequests = 0;
  const server = createServer({ keepAliveTimeout: 0 }, (request, response) => {
    pendingRequests += 1;
    response.once('close', () => (pendingRequests -= 1));
    if (pendingRequests > MAX_PENDING_REQUESTS) close();
    else void admit(request, response).then(() => controller.signal.aborted || handle(request, response));
  });
  server.emit('connection', serverEnd);
  return clientEnd;
};

const route = async (options: RestOptions, request: IncomingMessage): Promise<Reply> => {
  const { backend, permission, signal } = options;
  const isRead = request.method === 'GET' || request.method === 'HEAD';
  if (isRead && request.url === '/config') return read(options, CONFIG_FILE, request);
  const adminReply = permission === 'admin' ? await routeAdmin(options, request) : null;
  if (adminReply !== null) return adminReply;
  const [, directory, name = ''] = /^\/([a-z]+)\/([0-9a-f]{64})?$/.exec(request.url ?? '') ?? [];
  const type = DIRECTORIES.find((known) => known === directory && known !== 'quorate');
  if (type === undefined) throw forbiddenError(request);
  if (isRead && name === '') {
    const files = (await backend.list(type, signal)).filter((file) => isId(file.name));
    const headers = { 'content-type': 'application/vnd.x.restic.rest.v2' };
    return { status: 200, headers, body: Buffer.from(JSON.stringify(files)) };
  }
  if (isRead) return read(options, { type, name }, request);
  if (name === '' || (type === 'keys' && permission !== 'admin')) throw forbiddenError(request);
  if (request.method === 'POST' && (type === 'locks' || permission !== 'read')) {
    const content = await readAll(request);
    // This check also prevents a client from replacing a file with other content.
    if (computeId(content) !== name)
      throw new AppError('FORBIDDEN', { message: 'the name of the uploaded file is not the hash of its content' });
    await backend.save({ type, name }, content, signal);
  } else if (request.method === 'DELETE' && (type === 'locks' || permission === 'full' || permission === 'admin'))
    await backend.remove({ type, name }, signal);
  else throw forbiddenError(request);
  return { status: 200 };
};

/** Handles the requests for files whose names are not hashes. Returns null for any other request. */
const routeAdmin = async (options: RestOptions, request: IncomingMessage): Promise<Reply | null> => {
  const { backend, signal } = options;
  const { method, url = '' } = request;
  const name = /^\/quorate\/(\.?\w[\w.-]{0,199})$/.exec(url)?.[1];
  const sideFile = name === undefined ? null : ({ type: 'quorate', name } as const);
  if (method === 'GET' && url.slice(1) === 'quorate/')
    return { status: 200, body: Buffer.from(JSON.stringify(await backend.list('quorate', signal))) };
  if (method === 'GET' && sideFile !== null) return read(options, sideFile, request);
  if (method === 'POST' && url === '/?create=true') await backend.createDirectories?.(signal);
  else if (method === 'DELETE' && url === '/tmp/') await backend.removeIncompletePacks?.(signal);
  else if (method === 'POST' && url === '/config') await backend.save(CONFIG_FILE, await readAll(request), signal);
  else if (method === 'POST' && sideFile !== null) await backend.save(sideFile, await readAll(request), signal);
  else if (method === 'DELETE' && sideFile !== null) await backend.remove(sideFile, signal);
  else return null;
  return { status: 200 };
};

const read = async ({ backend, signal }: RestOptions, file: FileHandle, request: IncomingMessage): Promise<Reply> => {
  const [, first = '0', last] = /^bytes=(\d{1,15})-(\d{1,15})?$/.exec(request.headers.range ?? '') ?? [];
  const offset = Number(first);
  const isComplete = offset === 0 && last === undefined;
  const length = last === undefined ? MAX_FILE_BYTES : Number(last) - offset + 1;
  const body = await backend.load(file, signal, isComplete ? undefined : { offset, length });
  if (body === null) return { status: 404 };
  if (isComplete) return { status: 200, body };
  if (body.length === 0) return { status: 416 };
  return { status: 206, body, headers: { 'content-range': `bytes ${offset}-${offset + body.length - 1}/*` } };
};

const forbiddenError = ({ method, url = '' }: IncomingMessage): AppError =>
  new AppError('FORBIDDEN', { message: `the backup repository does not allow ${method} ${url.slice(0, 80)}` });
