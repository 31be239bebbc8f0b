// Checks which addresses and ports this process can bind, by briefly listening on them.

import { createServer } from 'node:net';

/**
 * Returns the address to bind for a configured host. `::` also accepts IPv4, but a kernel without IPv6 needs `0.0.0.0`
 * instead. Any other host is returned unchanged.
 */
export const bindableHost = async (host: string): Promise<string> =>
  host === '::' && !(await isAssignedAddress('::')) ? '0.0.0.0' : host;

/** Returns true if this host has the address. Unlike `networkInterfaces()`, this also works while the link is down. */
export const isAssignedAddress = (host: string): Promise<boolean> => canListen({ host, port: 0 });

/** Returns true if this process can currently listen on the address and port. */
export const canListen = ({ host, port }: { readonly host: string; readonly port: number }): Promise<boolean> =>
  new Promise((resolve) => {
    const server = createServer();
    server.once('error', () => resolve(false));
    server.listen({ host, port, exclusive: true }, () => server.close(() => resolve(true)));
  });
