/**
 * The route that becomes a WebSocket to a console of a machine. It passes bytes and understands none of them. Whoever shows credentials is given a ticket by the
 * very procedure that pages ask; it ends when the session or token behind that ticket may no longer have it.
 */
import { ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import {
  CONSOLE_MESSAGE_BYTES,
  CONSOLE_PING_MS,
  CONSOLE_PROTOCOL,
  CONSOLE_REFUSED,
} from '@quorate/client/console-socket';
import { type VmConsole, VmConsoleInputSchema } from '@quorate/core/api/vm-console';
import { AppError, toAppError } from '@quorate/core/errors/app-error';
import { systemClock } from '@quorate/kit/clock';
import type { FastifyReply, FastifyRequest } from 'fastify';
import type { WebSocket } from 'ws';
import { CONSOLE_SOCKET_PATH, consolePurpose } from '../../modules/compute/consoles/router';
import type { Actor } from '../../platform/rpc/actor';
import { refusalOf } from '../../platform/rpc/procedures';
import type { App } from '../http/app';
import { originOf } from '../http/authenticate';
import { askProcedure, type BytesDeps, routeOf } from './bytes';

/** A viewer that has answered none of so many pings is gone. */
const PINGS_UNANSWERED = 3;
/** All that RFC 6455 has room for. */
const REASON_BYTES = 123;

type ConsoleDeps = BytesDeps & {
  /** A page of another site asks: browsers let those open WebSockets. */ readonly isForeign: (
    request: FastifyRequest,
  ) => boolean;
};

export const registerConsoleSocket = (app: App, deps: ConsoleDeps): void => {
  const { fastify } = app;
  const heads = new WeakMap<object, Buffer>();
  // Node keeps these requests from Fastify. They pass its hooks like any other.
  fastify.server.on('upgrade', (request, socket, head) => {
    socket.on('error', () => undefined);
    const response = new ServerResponse(request);
    try {
      response.assignSocket(socket as Socket);
    } catch {
      // The answer to a request before it is still on its way.
      return void socket.destroy();
    }
    response.shouldKeepAlive = false;
    response.once('finish', () => socket.end(() => socket.destroy()));
    // Node has let go of it: nobody else would end one that falls silent, or whose client has left.
    for (const event of ['timeout', 'end']) socket.once(event, () => heads.has(request) && socket.destroy());
    heads.set(request, head);
    fastify.routing(request, response);
  });
  fastify.get(routeOf(CONSOLE_SOCKET_PATH), async (request, reply) => {
    const { services, machine, kind, refusal } = await admit(deps, reply);
    const head = heads.get(request.raw);
    if (head === undefined)
      throw new AppError('INVALID_INPUT', {
        message: 'this endpoint requires a WebSocket connection',
        hint: 'Open the console with "quorate vm console" or in the dashboard.',
      });
    app.signedIn(request);
    const { socket } = request.raw;
    const over = new AbortController();
    socket.once('close', () => over.abort(new AppError('CANCELLED', { message: 'the console client disconnected' })));
    if (socket.destroyed) throw new AppError('CANCELLED', { message: 'the console client disconnected' });
    const { WebSocketServer } = await import('ws');
    const guest = await services.consoles.open(machine, kind, over.signal);
    reply.hijack();
    heads.delete(request.raw);
    const options = { noServer: true, clientTracking: false, autoPong: false, maxPayload: CONSOLE_MESSAGE_BYTES };
    const server = new WebSocketServer({
      ...options,
      handleProtocols: (offered) => offered.has(CONSOLE_PROTOCOL) && CONSOLE_PROTOCOL,
    });
    server.handleUpgrade(request.raw, socket, head, (viewer) => {
      const end = pass(viewer, guest, refusal);
      // Their only failure is that the console is over.
      keepAlive(viewer, end, over.signal).catch(() => undefined);
      (async () => {
        for await (const _ of services.authenticate.changes(over.signal)) end();
      })().catch(() => undefined);
    });
  });
};

/** Throws why not. `refusal` tells later why no longer. */
const admit = async (deps: ConsoleDeps, reply: FastifyReply) => {
  const { request } = reply;
  if (deps.isForeign(request))
    throw new AppError('CROSS_SITE', { message: 'cross-site requests cannot open a console' });
  const ctx = await deps.context(request);
  const input = { ...(request.query as object), ...(request.params as object) };
  const offered = (request.headers['sec-websocket-protocol'] ?? '').split(/ *, */);
  const ticket =
    ticketAmong(offered) ??
    ticketAmong(((await askProcedure({ ctx, path: 'vms.console', input }, reply)) as VmConsole).protocols);
  const { services } = ctx;
  if (services === null) throw new AppError('STARTING', { message: 'this replica is still starting' });
  const asked = VmConsoleInputSchema.parse(input);
  // Before anything is read: strangers get this far.
  const holder = services.authenticate.byTicket(ticket ?? '', consolePurpose(asked), originOf(request));
  if (holder === null)
    throw new AppError('FORBIDDEN', {
      message: 'the ticket is not valid for this console',
      hint: `Request a ticket with POST /v1/vms/${asked.name}/console.`,
    });
  const refusal = (): AppError | null => whyNot(holder());
  const refused = refusal();
  if (refused !== null) throw refused;
  const machine = await services.consoles.find(asked.name, ctx.closing);
  if (!(await services.authenticate.spendTicket(ticket ?? '', ctx.closing)))
    throw new AppError('FORBIDDEN', {
      message: 'this console ticket was already used',
      hint: `Request a new ticket with POST /v1/vms/${asked.name}/console.`,
    });
  return { services, machine, kind: asked.kind, refusal };
};

const ticketAmong = (protocols: readonly string[]): string | undefined => protocols.find((one) => one.includes('.'));

const whyNot = (actor: Actor | null): AppError | null =>
  actor === null
    ? new AppError('SESSION_EXPIRED', {
        message: 'the session or API token that opened this console has expired or was revoked',
      })
    : refusalOf(actor, { access: 'operator', scope: 'vms' });

/** Bytes both ways, each no faster than the other end takes them. Gives what looks whether it may go on, and ends it if not. */
const pass = (viewer: WebSocket, guest: Duplex, refusal: () => AppError | null): (() => boolean) => {
  const close = (error: AppError | null): void => {
    guest.destroy();
    // Its answer to the close must be read.
    viewer.resume();
    if (error === null) viewer.close(1_000);
    else
      viewer.close(CONSOLE_REFUSED, `${error.code} ${error.message}`.replaceAll(/[^ -~]/g, '?').slice(0, REASON_BYTES));
  };
  const end = (): boolean => {
    const error = refusal();
    if (error !== null) close(error);
    return error !== null;
  };
  guest.on('data', (bytes: Buffer) => {
    guest.pause();
    if (!end()) viewer.send(bytes, () => guest.resume());
  });
  guest.on('drain', () => viewer.resume());
  guest.on('error', (error) => close(toAppError(error)));
  for (const event of ['end', 'close']) guest.once(event, () => close(null));
  if (guest.destroyed) close(null);
  viewer.on('message', (bytes) => {
    if (guest.writable && !end() && !guest.write(bytes)) viewer.pause();
  });
  // Answers to one that does not read would pile up without a bound.
  viewer.on('ping', (bytes) => viewer.bufferedAmount === 0 && viewer.pong(bytes));
  // It closes itself, and says why.
  viewer.on('error', () => guest.destroy());
  viewer.once('close', () => guest.destroy());
  return end;
};

/** Keeps proxies from ending a silent console, and finds viewers that have gone and credentials that have run out. */
const keepAlive = async (viewer: WebSocket, end: () => boolean, over: AbortSignal): Promise<void> => {
  let unanswered = 0;
  viewer.on('pong', () => {
    unanswered = 0;
  });
  // While it is paused its answers are not read.
  for (; unanswered < PINGS_UNANSWERED; unanswered += viewer.isPaused ? 0 : 1) {
    await systemClock.sleep(CONSOLE_PING_MS, over);
    if (!end()) viewer.ping();
  }
  viewer.terminate();
};
