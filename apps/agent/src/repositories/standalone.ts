/**
 * Runs the repository service without the rest of the agent. A replica uses it in a thread, so that it can maintain and
 * serve repositories even if it is not a node.
 */
import { lookup } from 'node:dns/promises';
import { setMaxListeners } from 'node:events';
import type { Duplex } from 'node:stream';
import { AppError } from '@quorate/core/errors/app-error';
import { systemClock as clock } from '@quorate/kit/clock';
import { silentLogger as logger } from '@quorate/kit/logger';
import type { ProxySettings } from '@quorate/kit/proxy-settings';
import { openWire } from '@quorate/kit/wire';
import { createChannelService } from '../channels/service';
import { createDispatcher } from '../dispatcher';
import { createRepositoryService } from './service';

export type StandaloneSettings = {
  readonly dir: string;
  /** The PATH in which to find restic. */
  readonly searchPath: string;
  /** The name or address at which nodes reach this host. */
  readonly host: string;
  /** The setting `node.transfer_ports`. */
  readonly transferPorts: string;
};

/** Handles the calls that arrive on `socket`. When the socket closes, all work is canceled. Errors go to the caller. */
export const serveRepositories = (
  socket: Duplex,
  { dir, searchPath, host, transferPorts: ports }: StandaloneSettings,
  proxySettings: ProxySettings,
): void => {
  const controller = new AbortController();
  const { signal } = controller;
  setMaxListeners(0, signal);
  let address: string | undefined;
  // Without an address, the replica relays the data.
  const resolving = lookup(host).then(
    (found) => {
      address = found.address;
    },
    () => undefined,
  );
  const { handle, serve, dispatch } = createDispatcher({ clock, logger, signal });
  const channels = createChannelService({ handle, serve, dispatch }, { getHost: () => address, ports });
  const getDriver = (): never => {
    throw new AppError('POOL_UNUSABLE', {
      message: 'a storage pool can be accessed only through a host that runs VMs',
    });
  };
  const context = { channels, clock, dir, handle, searchPath, serve, signal };
  createRepositoryService(context, { pools: { getDriver }, proxySettings });
  const wire = openWire(socket, {
    isInitiator: true,
    serve: (request, caller) => resolving.then(() => dispatch(request, caller)),
    toConnectionError: () => new AppError('STOPPING', { message: 'the replica has closed the connection' }),
  });
  void wire.closed.then((error) => controller.abort(error));
};
