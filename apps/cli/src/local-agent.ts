/** Connects to the node agent of this host, which lists, opens and stops the host's VMs without a quorum. */
import { once } from 'node:events';
import { constants } from 'node:fs';
import { access } from 'node:fs/promises';
import { connect } from 'node:net';
import path from 'node:path';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import { succeeds } from '@quorate/core/errors/attempt';
import { AGENT_SOCKET_PATH } from '@quorate/core/vms/local-calls';
import { withTimeout } from '@quorate/kit/abort';
import { openWire, type Wire } from '@quorate/kit/wire';
import { chooseDestination } from './context/connection';
import { createSession, type Session } from './session';
import { DEFAULT_SOCKETS } from './transport/target';

/** A replica reports its status from memory, so one that needs longer is frozen or overloaded. */
const STATUS_TIMEOUT_MS = 5_000;

/** Returns the agent's socket, or null if this user cannot access one. An admin socket shows the data directory. */
const findAgentSocket = async ({ options, defaultSockets = DEFAULT_SOCKETS }: Session): Promise<string | null> => {
  const { socket } = options;
  for (const adminSocket of socket === undefined || defaultSockets.includes(socket) ? defaultSockets : [socket]) {
    const file = path.join(path.dirname(adminSocket), AGENT_SOCKET_PATH);
    const isAccessible = await succeeds(access(file, constants.W_OK));
    if (isAccessible) return file;
  }
  return null;
};

/**
 * Returns why a command must use this host's agent instead of the cluster, or null if it should use the cluster. A
 * command with an endpoint or a context always uses the cluster, which may be another one than this host's.
 */
export const findReasonForLocalAgent = async (session: Session): Promise<AppError | null> => {
  if ((await findAgentSocket(session)) === null) return null;
  const noReplica = new AppError('DAEMON_UNREACHABLE', { message: 'no replica responds on this host' });
  try {
    const { targets } = await chooseDestination(
      { ...session, contexts: await session.contexts.read() },
      session.options,
    );
    if (targets.some(({ kind }) => kind === 'endpoint')) return null;
  } catch (error) {
    if (isAppError(error, 'DAEMON_UNREACHABLE')) return noReplica;
    throw error;
  }
  const probe = createSession({ ...session, signal: withTimeout(session.signal, STATUS_TIMEOUT_MS) }, session.options);
  const status = await (await probe.connect()).status().catch(() => null);
  session.signal.throwIfAborted();
  if (status === null) return noReplica;
  return status.quorum.hasQuorum ? null : new AppError('NO_QUORUM', { message: 'this host has no quorum' });
};

/**
 * Runs `use` with a connection to the agent.
 *
 * @throws AppError `NODE_UNREACHABLE` if the agent is not running, or this user cannot access its socket.
 */
export const withLocalAgent = async <T>(session: Session, use: (wire: Wire) => Promise<T>): Promise<T> => {
  const toConnectionError = (cause?: unknown) =>
    new AppError('NODE_UNREACHABLE', {
      message: 'cannot reach the node agent of this host',
      hint: 'Run the command as root on a node, and check the agent with "systemctl status quorate-agent".',
      cause,
    });
  const file = await findAgentSocket(session);
  if (file === null) throw toConnectionError();
  const socket = connect(file);
  await once(socket, 'connect').catch((cause: unknown) => Promise.reject(toConnectionError(cause)));
  const serve = () => Promise.reject(new AppError('UNSUPPORTED', { message: 'the CLI handles no requests' }));
  const wire = openWire(socket, { isInitiator: true, serve, toConnectionError });
  try {
    return await use(wire);
  } finally {
    wire.close();
  }
};
