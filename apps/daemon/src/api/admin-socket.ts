/**
 * The admin socket: administration by whoever may write to this file, without a password. It serves the same router below /trpc, and
 * /local for what only concerns this host.
 *
 * Who may write: the socket has mode 0600, so its owner and root. Node cannot ask the kernel for the uid of a peer (SO_PEERCRED), so
 * the mode is the whole check. It holds from the first moment: the socket is bound inside a fresh directory of mode 0700, gets its
 * mode there and only then moves to its place.
 */
import { chmod, mkdir, mkdtemp, rename, rm } from 'node:fs/promises';
import net from 'node:net';
import path from 'node:path';
import { FindReplicasInputSchema } from '@quorate/core/cluster/whereabouts';
import { AppError } from '@quorate/core/errors/app-error';
import type { Logger } from '@quorate/kit/logger';
import type { FastifyInstance, FastifyRequest } from 'fastify';
import { LOCAL_ADMINISTRATOR } from '../platform/rpc/actor';
import type { ApiContext, SessionCookie } from '../platform/rpc/init';
import type { ApiServices } from '../platform/rpc/services';
import { createApp } from './http/app';
import { requestSignal } from './http/request-signal';
import { idempotencyKeyOf, registerTrpc } from './http/trpc-plugin';
import type { LocalPort } from './ports';
import { registerAuditExport } from './rest/audit-export';
import { registerConsoleSocket } from './rest/console-socket';
import { registerSnapshotFiles } from './rest/snapshot-files';

/** Whoever may write to this file is known by that. */
const NO_COOKIE: SessionCookie = { actor: () => null, set: () => undefined, clear: () => undefined };
/** How long somebody behind an existing socket may take to answer. */
const PROBE_MS = 1_000;

export type AdminSocketDeps = {
  /** Null until the replica serves. */
  readonly services: () => ApiServices | null;
  readonly local: LocalPort;
  /** Why there are none now, where it is known. */
  readonly obstacle?: AppError;
  readonly logger: Logger;
};

export type AdminSocket = {
  /** Listens at an absolute path of at most 107 bytes, creating its directory (0700) if need be. Throws LISTEN_FAILED. */
  readonly listen: (socketPath: string) => Promise<void>;
  /** Ends what runs and removes the socket. Idempotent. */
  readonly close: (options?: { readonly graceMs?: number }) => Promise<void>;
};

/** Builds the admin socket; nothing listens yet. */
export const createAdminSocket = async (deps: AdminSocketDeps): Promise<AdminSocket> => {
  const app = createApp({ logger: deps.logger, tls: null, takesWebSockets: true });
  const context = async (request: FastifyRequest): Promise<ApiContext> => ({
    services: deps.services(),
    actor: LOCAL_ADMINISTRATOR,
    refusal: deps.obstacle ?? null,
    recheck: () => null,
    cookie: NO_COOKIE,
    isLocal: true,
    ownAddress: 'http://localhost',
    agent: request.headers['user-agent'] ?? '',
    requestId: request.id,
    idempotencyKey: idempotencyKeyOf(request),
    from: LOCAL_ADMINISTRATOR.from,
    closing: app.closing,
  });
  await registerTrpc(app.fastify, { context, logger: deps.logger });
  registerAuditExport(app.fastify, { context });
  await registerSnapshotFiles(app.fastify, { context });
  registerConsoleSocket(app, { context, isForeign: () => false });
  app.fastify.get('/local/state', async (_request, reply) => reply.send(deps.local.state()));
  app.fastify.post('/local/restart', async (_request, reply) => {
    await deps.local.mayRestart?.();
    // After the answer is on its way: the restart closes this very socket.
    reply.raw.once('finish', () => deps.local.restart());
    return reply.code(202).send({ restarting: true });
  });
  app.fastify.post('/local/addresses', async (request, reply) => {
    const port = deps.local.addresses?.() ?? null;
    if (port === null)
      throw new AppError('STARTING', {
        message: 'this replica is still starting and has not opened its listeners yet',
      });
    const { replicas } = FindReplicasInputSchema.parse(request.body);
    return reply.send({ replicas: await port.find(replicas, requestSignal(reply)) });
  });
  app.fastify.setNotFoundHandler(async () => {
    throw new AppError('NOT_FOUND', { message: 'the requested path does not exist' });
  });
  let boundTo: string | null = null;
  return Object.freeze({
    listen: async (socketPath: string) => {
      await listenAt(app.fastify, socketPath);
      boundTo = socketPath;
    },
    close: async (options: { readonly graceMs?: number } = {}) => {
      await app.close(options);
      if (boundTo !== null) await rm(boundTo, { force: true });
    },
  });
};

const listenAt = async (fastify: FastifyInstance, socketPath: string): Promise<void> => {
  const failed = (message: string, options: { cause?: unknown; hint?: string } = {}) =>
    new AppError('LISTEN_FAILED', { message, data: { path: socketPath }, ...options });
  if (await isAnswered(socketPath))
    throw failed(`another daemon is already listening on ${socketPath}`, {
      hint: 'Stop the other daemon, or change listeners.admin_socket.path.',
    });
  const directory = path.dirname(socketPath);
  let nursery: string | null = null;
  try {
    await mkdir(directory, { recursive: true, mode: 0o700 });
    // Short names: the longest path of a socket is 107 bytes, and this one must not be longer than the final one (".XXXXXX/s").
    // Not `path.join`: it would drop the dot, and with it the step into the directory.
    nursery = await mkdtemp(`${directory}${path.sep}.`);
    const born = path.join(nursery, 's');
    await fastify.listen({ path: born });
    await chmod(born, 0o600);
    await rename(born, socketPath);
  } catch (cause) {
    throw failed(`cannot listen on ${socketPath}`, {
      cause,
      hint: 'Make sure that the daemon can create or write to the directory, and that the socket path is at most 107 bytes long.',
    });
  } finally {
    if (nursery !== null) await rm(nursery, { recursive: true, force: true });
  }
};

/** True when somebody accepts connections there: then the file is not stale. */
const isAnswered = (socketPath: string): Promise<boolean> =>
  new Promise((resolve) => {
    const socket = net.connect(socketPath);
    const settle = (answered: boolean) => {
      socket.destroy();
      resolve(answered);
    };
    socket.setTimeout(PROBE_MS, () => settle(true));
    socket.once('connect', () => settle(true));
    socket.once('error', () => settle(false));
  });
