/**
 * The admin socket: a Unix socket that gives administrator access without credentials. It serves the API router under
 * `/trpc`, and operations that concern only this host under `/local`.
 *
 * The socket has mode 0600, so only its owner and root can connect. Node.js cannot read a peer's uid (SO_PEERCRED), so
 * the file mode is the only access check. To enforce the mode from the start, the socket is bound in a new directory
 * with mode 0700, given its mode there, and then moved to its final path.
 */
import { chmod, mkdir, mkdtemp, rename, rm, stat } from 'node:fs/promises';
import net from 'node:net';
import path from 'node:path';
import { RELEASE_KEYS_HEADER } from '@quorate/core/api/idempotency-keys';
import { FindReplicasInputSchema } from '@quorate/core/cluster/replica-addresses';
import { AppError } from '@quorate/core/errors/app-error';
import type { Logger } from '@quorate/kit/logger';
import type { FastifyInstance, FastifyRequest } from 'fastify';
import { LOCAL_ADMINISTRATOR } from '../platform/rpc/actor';
import type { ApiContext, SessionCookie } from '../platform/rpc/init';
import type { ApiServices } from '../platform/rpc/services';
import { createApp } from './http/app';
import { requestSignal } from './http/request-signal';
import { parseIdempotencyKey, parseProjectHeader, registerTrpc, releaseIdempotencyKeys } from './http/trpc-plugin';
import { registerUpgrades } from './http/upgrades';
import type { LocalPort } from './ports';
import { registerAuditExport } from './rest/audit-export';
import { registerConsoleSocket } from './rest/console-socket';
import { registerSnapshotFiles } from './rest/snapshot-files';

/** The admin socket has no sessions, because the file mode authenticates the caller. */
const NO_COOKIE: SessionCookie = { actor: () => null, set: () => undefined, clear: () => undefined };
/** How long to wait for a connection to an existing socket. */
const PROBE_TIMEOUT_MS = 1_000;

export type AdminSocketDeps = {
  /** Returns the API services, or null until the replica is serving. */
  readonly services: () => ApiServices | null;
  readonly local: LocalPort;
  /** The error that explains why the services are unavailable, if the reason is known. */
  readonly unavailableError?: AppError;
  readonly logger: Logger;
};

export type AdminSocket = {
  /**
   * Listens on an absolute path of at most 107 bytes, and creates its directory (mode 0700) if necessary.
   *
   * @throws AppError `LISTEN_FAILED` if another daemon is using the path or the socket cannot be created.
   */
  readonly listen: (socketPath: string) => Promise<void>;
  /** Closes all connections and removes the socket file. This function is idempotent. */
  readonly close: (options?: { readonly graceMs?: number }) => Promise<void>;
};

/** Creates the admin socket's server. Call `listen` to start it. */
export const createAdminSocket = async (deps: AdminSocketDeps): Promise<AdminSocket> => {
  const app = createApp({ logger: deps.logger, tls: null, acceptsWebSockets: true });
  const toContext = (request: FastifyRequest): ApiContext => ({
    services: deps.services(),
    actor: LOCAL_ADMINISTRATOR,
    authError: deps.unavailableError ?? null,
    recheck: () => null,
    cookie: NO_COOKIE,
    isLocal: true,
    ownAddress: 'http://localhost',
    agent: request.headers['user-agent'] ?? '',
    requestId: request.id,
    idempotencyKey: parseIdempotencyKey(request.headers['idempotency-key']),
    project: parseProjectHeader(request),
    from: LOCAL_ADMINISTRATOR.from,
    closing: app.closing,
  });
  const context = async (request: FastifyRequest): Promise<ApiContext> => {
    const created = toContext(request);
    releaseIdempotencyKeys(request.headers[RELEASE_KEYS_HEADER], created);
    return created;
  };
  await registerTrpc(app.fastify, { context, logger: deps.logger });
  registerAuditExport(app.fastify, { context });
  await registerSnapshotFiles(app.fastify, { context });
  registerConsoleSocket(app, { context, upgrades: registerUpgrades(app.fastify), isForeign: () => false });
  app.fastify.get('/local/state', async (_request, reply) => reply.send(deps.local.state()));
  app.fastify.post('/local/restart', async (_request, reply) => {
    await deps.local.checkCanRestart?.();
    // Restart only after the response is sent, because the restart closes this socket.
    reply.raw.once('finish', () => deps.local.restart());
    return reply.code(202).send({ restarting: true });
  });
  app.fastify.post('/local/addresses', async (request, reply) => {
    const addresses = deps.local.addresses?.() ?? null;
    if (addresses === null)
      throw new AppError('STARTING', {
        message: 'this replica is still starting and has not opened its listeners yet',
      });
    const { replicas } = FindReplicasInputSchema.parse(request.body);
    return reply.send({ replicas: await addresses.find(replicas, requestSignal(reply)) });
  });
  app.fastify.setNotFoundHandler(async () => {
    throw new AppError('NOT_FOUND', { message: 'the requested path does not exist' });
  });
  let boundPath: string | null = null;
  return Object.freeze({
    listen: async (socketPath: string) => {
      await listenAt(app.fastify, socketPath);
      boundPath = socketPath;
    },
    close: async (options: { readonly graceMs?: number } = {}) => {
      await app.close(options);
      if (boundPath !== null) await rm(boundPath, { force: true });
    },
  });
};

const listenAt = async (fastify: FastifyInstance, socketPath: string): Promise<void> => {
  const listenError = (message: string, options: { cause?: unknown; hint?: string } = {}) =>
    new AppError('LISTEN_FAILED', { message, data: { path: socketPath }, ...options });
  if (await isSocketInUse(socketPath))
    throw listenError(`another daemon is already listening on ${socketPath}`, {
      hint: 'Stop the other daemon, or change listeners.admin_socket.path.',
    });
  // A stale socket is replaced below, and has no content.
  if (((await stat(socketPath).catch(() => null))?.size ?? 0) > 0)
    throw listenError(`${socketPath} exists and is not a socket`, { hint: 'Change listeners.admin_socket.path.' });
  const directory = path.dirname(socketPath);
  let tempDir: string | null = null;
  try {
    await mkdir(directory, { recursive: true, mode: 0o700 });
    // A socket path is limited to 107 bytes, so the temporary name (".XXXXXX/s") must not be longer than the final one.
    // `path.join` would drop the dot, and the temporary directory would then be created next to `directory`.
    tempDir = await mkdtemp(`${directory}${path.sep}.`);
    const tempSocketPath = path.join(tempDir, 's');
    await fastify.listen({ path: tempSocketPath });
    await chmod(tempSocketPath, 0o600);
    await rename(tempSocketPath, socketPath);
  } catch (cause) {
    throw listenError(`cannot listen on ${socketPath}`, {
      cause,
      hint: 'Make sure that the daemon can create or write to the directory, and that the socket path is at most 107 bytes long.',
    });
  } finally {
    if (tempDir !== null) await rm(tempDir, { recursive: true, force: true });
  }
};

/** Returns true if a process is listening on the socket, which means that the file is not stale. */
const isSocketInUse = (socketPath: string): Promise<boolean> =>
  new Promise((resolve) => {
    const socket = net.connect(socketPath);
    const settle = (isInUse: boolean) => {
      socket.destroy();
      resolve(isInUse);
    };
    socket.setTimeout(PROBE_TIMEOUT_MS, () => settle(true));
    socket.once('connect', () => settle(true));
    socket.once('error', () => settle(false));
  });
