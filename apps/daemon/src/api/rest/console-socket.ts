/**
 * The WebSocket routes for VM consoles and TCP tunnels, which relay bytes between a client and the VM without
 * interpreting them. A client presents a ticket from `vms.console` or `vms.tunnel`, or credentials, in which case the
 * route calls that procedure itself. The WebSocket closes when the session or API token behind the ticket loses access.
 */

import type { Duplex } from 'node:stream';
import {
  CONSOLE_ERROR_CLOSE_CODE,
  CONSOLE_MESSAGE_BYTES,
  CONSOLE_PING_MS,
  CONSOLE_PROTOCOL,
} from '@quorate/client/console-socket';
import {
  createSameVmCheck,
  type VmConsole,
  VmConsoleInputSchema,
  VmTunnelInputSchema,
} from '@quorate/core/api/vm-console';
import { AppError, toAppError } from '@quorate/core/errors/app-error';
import { parseFullName } from '@quorate/core/resources/names';
import { advice, step } from '@quorate/core/steps/advice';
import { systemClock } from '@quorate/kit/clock';
import type { FastifyReply, FastifyRequest } from 'fastify';
import type { ServerOptions, WebSocket } from 'ws';
import {
  CONSOLE_SOCKET_PATH,
  consolePurpose,
  TUNNEL_SOCKET_PATH,
  tunnelPurpose,
} from '../../modules/vms/consoles/router';
import type { StreamType } from '../../modules/vms/consoles/service';
import type { Actor } from '../../platform/rpc/actor';
import { checkAccess } from '../../platform/rpc/procedures';
import { checkProjectRole } from '../../platform/rpc/project-access';
import type { App } from '../http/app';
import { getRequestOrigin } from '../http/authenticate';
import type { Upgrades } from '../http/upgrades';
import { callTicketProcedure, type FileRouteDeps, toFastifyPath } from './file-transfer';

/** A viewer is disconnected after this many unanswered pings. */
const MAX_UNANSWERED_PINGS = 3;
/** The maximum length of a close reason in RFC 6455. */
const MAX_CLOSE_REASON_BYTES = 123;

type ConsoleDeps = FileRouteDeps & {
  readonly upgrades: Upgrades;
  /** Returns true for a request from another site. Browsers do not apply CORS to WebSockets. */
  readonly isForeign: (request: FastifyRequest) => boolean;
};

/** Registers the console and tunnel routes. */
export const registerConsoleSocket = (app: App, deps: ConsoleDeps): void => {
  const { fastify } = app;
  const createHandler = (type: StreamType) => async (request: FastifyRequest, reply: FastifyReply) => {
    const { services, vm, target, recheck, holder, project } = await authorize(deps, reply, type);
    if (!deps.upgrades.isUpgrade(request))
      throw new AppError('INVALID_INPUT', {
        message: 'this endpoint requires a WebSocket connection',
        hint: advice`Use ${step('open-console')} or "quorate vm port-forward".`,
      });
    app.markAuthenticated(request);
    const { socket } = request.raw;
    const closed = new AbortController();
    socket.once('close', () => closed.abort(new AppError('CANCELLED', { message: 'the console client disconnected' })));
    if (socket.destroyed) throw new AppError('CANCELLED', { message: 'the console client disconnected' });
    const admission = holder && services.budgets.enter(holder, `${type}s`);
    socket.once('close', () => admission?.leave());
    admission?.enterProject(project);
    const guest = await ('port' in target
      ? services.consoles.openTunnel(vm, target.port, closed.signal)
      : services.consoles.open(vm, target.kind, closed.signal));
    // `relay` notices a stream that has failed during the handshake.
    guest.on('error', () => undefined);
    const options: ServerOptions = {
      maxPayload: CONSOLE_MESSAGE_BYTES,
      handleProtocols: (offered) => offered.has(CONSOLE_PROTOCOL) && CONSOLE_PROTOCOL,
    };
    await deps.upgrades.accept(reply, options, (viewer) => {
      const closeIfRevoked = relay(viewer, guest, { recheck, isTunnel: type === 'tunnel' });
      // These two loops reject only when the console has closed.
      keepAlive(viewer, closeIfRevoked, closed.signal).catch(() => undefined);
      (async () => {
        for await (const _ of services.authenticate.changes(closed.signal)) closeIfRevoked();
      })().catch(() => undefined);
    });
  };
  fastify.get(toFastifyPath(CONSOLE_SOCKET_PATH), createHandler('console'));
  fastify.get(toFastifyPath(TUNNEL_SOCKET_PATH), createHandler('tunnel'));
};

/**
 * Authorizes a request and consumes its ticket, or throws. In the result, `recheck` returns an error once the
 * ticket's holder has lost access.
 */
const authorize = async (deps: ConsoleDeps, reply: FastifyReply, type: StreamType) => {
  const { request } = reply;
  if (deps.isForeign(request))
    throw new AppError('CROSS_SITE', { message: `cross-site requests cannot open a ${type}` });
  const ctx = await deps.context(request);
  const query = request.query as { readonly port?: string };
  const input = { ...query, ...(type === 'tunnel' && { port: Number(query.port) }), ...(request.params as object) };
  const offered = (request.headers['sec-websocket-protocol'] ?? '').split(',').map((name) => name.trim());
  const issued =
    findTicket(offered) === undefined
      ? ((await callTicketProcedure({ ctx, path: `vms.${type}`, input }, reply)) as VmConsole)
      : null;
  const [vmId = '', ticket = ''] = findTicket(issued?.protocols ?? offered)?.split('~') ?? [];
  // A ticket is bound to the VM's ID and to its full name, which the procedure has resolved and returned in the path.
  const resolved = issued === null ? input : { ...input, name: issued.path.split('/')[3] };
  const { services } = ctx;
  if (services === null) throw new AppError('STARTING', { message: 'this replica is still starting' });
  const target = (type === 'tunnel' ? VmTunnelInputSchema : VmConsoleInputSchema).parse(resolved);
  const purpose = 'port' in target ? tunnelPurpose(target, vmId) : consolePurpose(target, vmId);
  // Verify the ticket before reading from etcd, because unauthenticated clients can reach this point.
  const getHolder = services.authenticate.byTicket(ticket, purpose, getRequestOrigin(request));
  if (getHolder === null)
    throw new AppError('FORBIDDEN', {
      message: `the ticket is not valid for this ${type}`,
      hint: `Request a ticket with POST /v1/vms/${target.name}/${type}.`,
    });
  const { project } = parseFullName(target.name);
  const accessError = checkConsoleAccess(getHolder(), project);
  if (accessError !== null) throw accessError;
  const vm = await services.consoles.find(target.name, type, ctx.closing);
  createSameVmCheck(target.name, vmId)({ vmId: vm.id });
  if (!(await services.authenticate.markTicketUsed(ticket, ctx.closing)))
    throw new AppError('FORBIDDEN', {
      message: `this ${type} ticket was already used`,
      hint: `Request a new ticket with POST /v1/vms/${target.name}/${type}.`,
    });
  const recheck = (): AppError | null => checkConsoleAccess(getHolder(), vm.findProject?.() ?? project);
  // The VM may have moved to another project while this function waited for etcd.
  const recheckError = recheck();
  if (recheckError !== null) throw recheckError;
  return { services, vm, target, recheck, holder: getHolder(), project };
};

/** Finds the ticket among the offered WebSocket subprotocols. Only a ticket contains a dot. */
const findTicket = (protocols: readonly string[]): string | undefined =>
  protocols.find((protocol) => protocol.includes('.'));

const CONSOLE_ACCESS = { access: 'operator', scope: 'vms', project: {} } as const;

const checkConsoleAccess = (actor: Actor | null, project: string): AppError | null =>
  actor === null
    ? new AppError('SESSION_EXPIRED', {
        message: 'the session or API token that opened this connection has expired or was revoked',
      })
    : (checkAccess(actor, CONSOLE_ACCESS) ?? checkProjectRole(actor, CONSOLE_ACCESS, project));

/**
 * Relays data in both directions with backpressure. Returns a function that rechecks access, closes the console if
 * access was lost, and returns whether it did. In a tunnel, an empty message ends one direction, like TCP's FIN.
 */
const relay = (
  viewer: WebSocket,
  guest: Duplex,
  { recheck, isTunnel }: { readonly recheck: () => AppError | null; readonly isTunnel: boolean },
): (() => boolean) => {
  const close = (error: AppError | null): void => {
    guest.destroy();
    // Resume the socket, so that the viewer's reply to the close frame is read.
    viewer.resume();
    if (error === null) viewer.close(1_000);
    else
      viewer.close(
        CONSOLE_ERROR_CLOSE_CODE,
        `${error.code} ${error.message}`.replaceAll(/[^ -~]/g, '?').slice(0, MAX_CLOSE_REASON_BYTES),
      );
  };
  const closeIfRevoked = (): boolean => {
    const error = recheck();
    if (error !== null) close(error);
    return error !== null;
  };
  guest.on('data', (bytes: Buffer) => {
    guest.pause();
    if (!closeIfRevoked()) viewer.send(bytes, () => guest.resume());
  });
  guest.on('drain', () => viewer.resume());
  guest.on('error', (error) => close(toAppError(error)));
  guest.once('end', () => (isTunnel ? viewer.send(Buffer.alloc(0)) : close(null)));
  guest.once('close', () => close(null));
  if (guest.destroyed) close(null);
  viewer.on('message', (bytes: Buffer) => {
    if (!guest.writable || closeIfRevoked()) return;
    // An ended stream emits no `drain`, so the socket is resumed here.
    if (isTunnel && bytes.length === 0) guest.end(() => viewer.resume());
    else if (!guest.write(bytes)) viewer.pause();
  });
  // On an error, the WebSocket closes itself with a suitable status code.
  viewer.on('error', () => guest.destroy());
  viewer.once('close', () => guest.destroy());
  return closeIfRevoked;
};

/**
 * Pings the viewer periodically. This stops proxies from closing an idle console, and detects dead viewers and expired
 * credentials.
 */
const keepAlive = async (viewer: WebSocket, closeIfRevoked: () => boolean, closed: AbortSignal): Promise<void> => {
  let unanswered = 0;
  viewer.on('pong', () => {
    unanswered = 0;
  });
  // Pongs are not read while the socket is paused, so do not count those pings.
  for (; unanswered < MAX_UNANSWERED_PINGS; unanswered += viewer.isPaused ? 0 : 1) {
    await systemClock.sleep(CONSOLE_PING_MS, closed);
    if (!closeIfRevoked()) viewer.ping();
  }
  viewer.terminate();
};
