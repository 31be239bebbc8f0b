import { createServer } from 'node:net';

/** What to listen on for "every address of this host": "::" takes IPv4 as well, but a kernel without IPv6 knows only 0.0.0.0. Any other host is itself. */
export const bindableHost = async (host: string): Promise<string> =>
  host === '::' && !(await isOwnAddress('::')) ? '0.0.0.0' : host;

/** Whether this host has the address; also while its cable is out, when the list of the system's interfaces lacks it. */
export const isOwnAddress = (host: string): Promise<boolean> => canListen({ host, port: 0 });

/** Whether this process could listen there at this moment. */
export const canListen = ({ host, port }: { readonly host: string; readonly port: number }): Promise<boolean> =>
  new Promise((resolve) => {
    const server = createServer();
    server.once('error', () => resolve(false));
    server.listen({ host, port, exclusive: true }, () => server.close(() => resolve(true)));
  });
