/** Lets root on this host list, open and stop its VMs without a replica. The socket speaks the protocol of the links. */
import { mkdir } from 'node:fs/promises';
import type { Socket } from 'node:net';
import { dirname, join } from 'node:path';
import { addAbortSignal } from 'node:stream';
import { AppError } from '@quorate/core/errors/app-error';
import { AGENT_SOCKET_PATH, localVmCalls } from '@quorate/core/vms/local-calls';
import { vmStreams } from '@quorate/core/vms/vm-calls';
import { openWire } from '@quorate/kit/wire';
import { listenSocket } from '@quorate/qemu/sockets';
import type { AgentContext } from './context';
import type { createDispatcher } from './dispatcher';

type Dispatch = ReturnType<typeof createDispatcher>['dispatch'];

/** Every other call needs a decision of the cluster. */
const ALLOWED_NAMES: readonly string[] = [...Object.values(localVmCalls), vmStreams.serial].map(({ name }) => name);

/** Listens with mode 0600 until the agent stops. A failure, such as a full disk, is only logged. */
export const serveLocalSocket = async (
  { closer, dataDir, logger, signal }: Pick<AgentContext, 'closer' | 'dataDir' | 'logger' | 'signal'>,
  dispatch: Dispatch,
): Promise<void> => {
  if (dataDir === undefined) return;
  const path = join(dataDir, AGENT_SOCKET_PATH);
  const serve: Dispatch = async (request, caller) => {
    if (ALLOWED_NAMES.includes(request.name)) return dispatch(request, caller);
    throw new AppError('FORBIDDEN', { message: `only a replica can call ${request.name}` });
  };
  const toConnectionError = () => new AppError('CANCELLED', { message: 'the local command has disconnected' });
  const accept = (socket: Socket): void =>
    void openWire(addAbortSignal(signal, socket), { isInitiator: false, serve, toConnectionError });
  try {
    await mkdir(dirname(path), { recursive: true, mode: 0o700 });
    const close = await listenSocket(path, accept, 0o600);
    closer.push('local socket', async () => close());
  } catch (err) {
    logger.warn({ err, path }, 'failed to open the socket for local commands');
  }
};
